/**
 * Gives each op its id, a hash of the op and of all before it in the job. Work with an `executionId` also writes the ids to
 * the store, each before its op is sent.
 *
 * A restarted program gets either remembered results or the files as they are, never both. One that repeats its calls may
 * use the earlier session only while it follows the log: that session's files are those of the last op that ran, whichever
 * results the runner still remembers. One that continues (first-calls.ts) takes those files, and all its ops run.
 */
import { createHash, randomUUID } from 'node:crypto';
import { Cancelled, GatewayAway, StoreFailed } from '../errors.js';
import type { FileStore } from '../files/file-store.js';
import { readSmall, writeSmall } from '../files/transfer.js';
import type { Json } from '../gateway/gateway-api.js';
import type { WorkOptions } from '../work-options.js';
import { FirstCalls } from './first-calls.js';

/** The program does not repeat its earlier run, so it cannot use that run's session. */
export class Diverged extends Error {}

/** A finished step. `answer` has the runner's `ok`, and `result` or `error`. */
export interface Outcome {
  readonly jobId: string;
  readonly digest: string;
  readonly answer: Json;
}

export interface LogLocation {
  readonly store: FileStore;
  readonly key: string;
  /** The digest of the options that decide what a new session is, such as its template. */
  readonly request: string;
  readonly onRestart: WorkOptions['onRestart'];
  /** Whether a new session can get the files that an earlier run wrote. */
  readonly hasJournal: boolean;
  readonly signal: AbortSignal | undefined;
  readonly warn: (text: string) => void;
}

interface JobLog {
  readonly jobId: string;
  readonly isRebuilt: boolean;
  /** The steps that finished in earlier jobs. This job's runner does not know their answers. */
  readonly inherited: readonly Outcome[];
  readonly opIds: string[];
  /** Whether the two lists are whole. */
  readonly isRepeatable: boolean;
  /** Whether the session has been brought to where the program is. */
  readonly isRestored: boolean;
}

interface StoredLog extends JobLog {
  readonly request: string;
  /** Those of the last run from the top, and of later ones that found nothing to continue with. */
  readonly firstCalls: readonly string[];
}

/** The whole log is uploaded for each op. A runner that keeps fewer results answers `op_expired`. */
const MAX_LOGGED_OPS = 10_000;
const MAX_INHERITED_BYTES = 1024 ** 2;

export class OpLog {
  /** Whether every step so far was a repetition of an earlier run. */
  isRepeating = false;
  /** Whether this run goes on with the files of an earlier one, instead of repeating its calls. */
  continues = false;
  /** Whether it began to do so in the earlier run's own session. */
  hasTakenSession = false;
  /** Whether this run has had a session. */
  hasOpened = false;
  /** Whether the gateway took the previous job from this run, which was silent but alive. */
  wasEvicted = false;
  /** The earlier job that answered the latest step, if the current one did not. */
  inheritedFrom: string | undefined;
  readonly firstCalls = new FirstCalls();
  #job: JobLog = { jobId: '', isRebuilt: false, inherited: [], opIds: [], isRepeatable: true, isRestored: false };
  /** The log that this run found. Work that ends removes its log, so this is one of an interrupted run. */
  #earlier: StoredLog | undefined;
  #isLoaded = false;
  #keptFirstCalls: readonly string[] = [];
  #opCount = 0;
  #lastId = '';
  #hasNewOps = false;
  /** What the earlier run did, and this one has not reached. */
  #expected: { inherited: Outcome[]; opIds: string[] } = { inherited: [], opIds: [] };
  readonly #outcomes: Outcome[] = [];
  #outcomeBytes = 0;
  #mayBeStored = false;

  /** Without a `location` nothing is stored, and no later run can resume. */
  constructor(private readonly location?: LogLocation) {}

  get isResumable(): boolean {
    return this.location !== undefined;
  }

  /** Whether the session has seen ops that this run has not reached. */
  get isAhead(): boolean {
    return this.hasInherited || this.#expected.opIds.length > 0;
  }

  get hasInherited(): boolean {
    return this.#expected.inherited.length > 0;
  }

  /** Whether the current job replaces the session of an earlier run, or an evicted one. */
  get isRebuilt(): boolean {
    return this.#job.isRebuilt;
  }

  get isRestart(): boolean {
    return this.#earlier !== undefined;
  }

  /** Whether the current session is one in which an earlier run has worked. */
  get hasEarlierFiles(): boolean {
    return this.#job.jobId === this.#earlier?.jobId && this.#earlier.isRestored;
  }

  /** Starts or reads the log of a job. @returns false for an existing job that this run must not use */
  async claim(jobId: string, isNew: boolean): Promise<boolean> {
    const isFirst = !this.#isLoaded;
    if (isFirst) await this.#load(isNew);
    if (!isNew && this.isResumable) return this.#job.jobId === '' && this.#resume(jobId);
    // Video work has nothing to continue with in a new session.
    if (this.location?.hasJournal === false && !this.hasTakenSession) this.continues = false;
    if (isFirst && this.isRestart) this.warnOfFreshStart('its session has ended');
    const isRebuilt = this.isRepeating || this.wasEvicted;
    this.#job = { jobId, isRebuilt, inherited: [...this.#outcomes], opIds: [], isRepeatable: true, isRestored: false };
    this.#expected = { inherited: [], opIds: [] };
    this.inheritedFrom = undefined;
    this.#opCount = 0;
    this.#lastId = '';
    await (this.continues || this.#outcomeBytes > MAX_INHERITED_BYTES ? this.#stopLogging() : this.#save());
    return true;
  }

  /** From now on a later run may continue in this session. It may not repeat the log of one that has continued. */
  async markRestored(): Promise<void> {
    this.#job = { ...this.#job, isRestored: true };
    // Otherwise the next op saves it.
    if (this.#mayBeStored && (this.continues || !this.#job.isRepeatable)) await this.#stopLogging();
  }

  /** From now on no later run uses this session. */
  async markClosing(): Promise<void> {
    this.#job = { ...this.#job, isRestored: false };
    if (this.#mayBeStored) await this.#stopLogging();
  }

  /** The outcome of the next step, while `hasInherited`. @throws Diverged */
  inherit(digest: string): Outcome {
    const outcome = this.#expected.inherited.shift();
    if (outcome?.digest !== digest) throw new Diverged();
    this.inheritedFrom = outcome.jobId;
    return outcome;
  }

  /** The id of the next op, which may then be sent. @throws Diverged */
  async next(digest: string): Promise<string> {
    if (this.continues) return randomUUID();
    const opId = `${this.#opCount + 1}-${hashOf([this.#lastId, digest])}`;
    const expected = this.#expected.opIds.shift();
    if (expected !== undefined && expected !== opId) throw new Diverged();
    this.inheritedFrom = undefined;
    this.#opCount += 1;
    this.#lastId = opId;
    if (expected !== undefined) return opId;
    this.#hasNewOps = true;
    if (!this.#mayBeStored || !this.#job.isRepeatable) return opId;
    this.#job.opIds.push(opId);
    await (this.#opCount > MAX_LOGGED_OPS ? this.#stopLogging() : this.#save());
    return opId;
  }

  /** Keeps the outcome of one of the program's steps for the log of the next job. */
  finished(outcome: Outcome): void {
    this.isRepeating &&= !this.#hasNewOps;
    if (!this.isResumable || this.#outcomeBytes > MAX_INHERITED_BYTES) return;
    this.#outcomeBytes += Buffer.byteLength(JSON.stringify(outcome));
    // The program may change the result that it gets.
    this.#outcomes.push(structuredClone(outcome));
  }

  warnOfFreshStart(why: string): void {
    const isUndeclared = this.location?.onRestart === undefined && !this.continues;
    const advice = isUndeclared
      ? ". If it skips finished calls, run it from its start and set onRestart to 'continue'"
      : '';
    this.location?.warn(
      this.continues && this.location.hasJournal
        ? `the work gets back what its earlier run wrote and staged, but not what commands made: ${why}`
        : `the work starts over without its earlier run's files: ${why}${advice}`,
    );
  }

  /** From now on a restarted program does not use the current job. */
  async remove(store?: FileStore): Promise<void> {
    if (this.location === undefined || !this.#mayBeStored) return;
    await (store ?? this.location.store).remove([this.location.key]);
    this.#mayBeStored = false;
  }

  async #load(isNewJob: boolean): Promise<void> {
    if (this.location === undefined) return;
    const { onRestart, hasJournal, warn } = this.location;
    this.#earlier = await readLog(this.location, isNewJob);
    this.#isLoaded = true;
    const beginsElsewhere = this.#earlier !== undefined && !this.firstCalls.beginsWithOneOf(this.#earlier.firstCalls);
    this.continues = onRestart === undefined ? beginsElsewhere : onRestart === 'continue';
    if (this.continues) this.#keptFirstCalls = this.#earlier?.firstCalls ?? [];
    if (onRestart === undefined && beginsElsewhere && (hasJournal || !isNewJob))
      warn(
        'the work begins with another call than its earlier run, so it continues that run. ' +
          "Set onRestart to 'continue' if it needs that run's files, or to 'repeat' if it must not see them",
      );
  }

  #resume(jobId: string): boolean {
    const stored = this.#earlier;
    if (stored?.jobId !== jobId || stored.request !== this.location?.request) return false;
    if (!(this.continues ? stored.isRestored : stored.isRepeatable)) return false;
    this.#job = stored;
    this.#mayBeStored = true;
    this.hasTakenSession = this.continues;
    this.isRepeating = !this.continues;
    if (this.isRepeating) this.#expected = structuredClone({ inherited: [...stored.inherited], opIds: stored.opIds });
    return true;
  }

  /** A later run can then continue in this job, but not repeat it. */
  #stopLogging(): Promise<void> {
    this.#job = { ...this.#job, inherited: [], opIds: [], isRepeatable: false };
    return this.#save();
  }

  async #save(): Promise<void> {
    if (this.location === undefined) return;
    const { store, key, request, signal, warn } = this.location;
    const ownCalls = this.continues && this.isRestart ? [] : this.firstCalls.list();
    const firstCalls = [...new Set([...this.#keptFirstCalls, ...ownCalls])];
    const stored: StoredLog = { ...this.#job, request, firstCalls };
    const content = Buffer.from(JSON.stringify(stored));
    const url = async (): Promise<string> => {
      const signed = await store.presign({ method: 'PUT', key, maxBytes: content.length });
      this.#mayBeStored = true;
      return signed;
    };
    try {
      await writeSmall(url, content, signal);
    } catch (error) {
      if (error instanceof Cancelled || error instanceof GatewayAway) throw error;
      // A store that has refused a job's first log holds none, and may refuse the removal too.
      if (this.#opCount === 0 && !this.hasEarlierFiles && isRefusal(error)) this.#mayBeStored = false;
      // The work can go on without a log, but not with one that lacks an op.
      await this.remove();
      warn(`after a restart this work would start over, because its log cannot be stored: ${(error as Error).message}`);
    }
  }
}

export function hashOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}

/** Undefined if the store has no usable one, or allows none. @throws at an outage, or if a listed log cannot be signed */
async function readLog(
  { store, key, signal, hasJournal }: LogLocation,
  isNewJob: boolean,
): Promise<StoredLog | undefined> {
  const isListed = (): Promise<boolean | undefined> =>
    store.list(key).then(
      (found) => found.length > 0,
      () => undefined,
    );
  // A bucket may answer 403 for an absent object, which a download would try again.
  if (isNewJob && !((await isListed()) ?? hasJournal)) return undefined;
  try {
    const log = JSON.parse(await readSmall(() => store.presign({ method: 'GET', key }), signal)) as StoredLog | null;
    return Array.isArray(log?.firstCalls) ? log : undefined;
  } catch (error) {
    if (error instanceof SyntaxError || isRefusal(error)) return undefined;
    const isOutage = error instanceof StoreFailed || error instanceof GatewayAway;
    // Any other error comes from the caller's own store, which may just refuse this key.
    if (isOutage || error instanceof Cancelled || (await isListed())) throw error;
    return undefined;
  }
}

function isRefusal(error: unknown): boolean {
  return error instanceof StoreFailed && (error.status ?? 500) < 500;
}
