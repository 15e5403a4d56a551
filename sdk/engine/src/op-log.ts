/**
 * Gives each op its id, a hash of the op and of all before it in the job. Work with an `executionId` also writes the ids to
 * the store, each before its op is sent.
 *
 * A restarted program may use the session of its earlier run only while it repeats that log. Ids alone are not enough: the
 * session's files are those of the last op that ran, whichever results the runner still remembers.
 */
import { createHash } from 'node:crypto';
import { Cancelled, GatewayAway, StoreFailed } from './errors.js';
import type { FileStore } from './file-store.js';
import type { Json } from './gateway-api.js';
import { readSmall, writeSmall } from './transfer.js';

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
  readonly signal: AbortSignal | undefined;
  readonly warn: (text: string) => void;
}

interface JobLog {
  readonly jobId: string;
  readonly isRebuilt: boolean;
  /** The steps that finished in earlier jobs. This job's runner does not know their answers. */
  readonly inherited: readonly Outcome[];
  readonly opIds: string[];
}

/** The whole log is uploaded for each op. A runner that keeps fewer results answers `op_expired`. */
const MAX_LOGGED_OPS = 10_000;
const MAX_INHERITED_BYTES = 1024 ** 2;

export class OpLog {
  /** Whether every step so far was a repetition of an earlier run. */
  isRepeating = false;
  /** Whether the gateway took the previous job from this run, which was silent but alive. */
  wasEvicted = false;
  /** The earlier job that answered the latest step, if the current one did not. */
  inheritedFrom: string | undefined;
  #job: JobLog = { jobId: '', isRebuilt: false, inherited: [], opIds: [] };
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

  /** Starts or reads the log of a job. @returns false for an existing job that this run must not use */
  async claim(jobId: string, isNew: boolean): Promise<boolean> {
    if (!isNew && this.location !== undefined)
      return this.#job.jobId === '' && (await this.#load(this.location, jobId));
    this.#job = { jobId, isRebuilt: this.isRepeating || this.wasEvicted, inherited: [...this.#outcomes], opIds: [] };
    this.#expected = { inherited: [], opIds: [] };
    this.inheritedFrom = undefined;
    this.#opCount = 0;
    this.#lastId = '';
    await (this.#outcomeBytes > MAX_INHERITED_BYTES ? this.remove() : this.#save());
    return true;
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
    const opId = `${this.#opCount + 1}-${hashOf([this.#lastId, digest])}`;
    const expected = this.#expected.opIds.shift();
    if (expected !== undefined && expected !== opId) throw new Diverged();
    this.inheritedFrom = undefined;
    this.#opCount += 1;
    this.#lastId = opId;
    if (expected !== undefined) return opId;
    this.#hasNewOps = true;
    if (!this.#mayBeStored) return opId;
    this.#job.opIds.push(opId);
    await (this.#opCount > MAX_LOGGED_OPS ? this.remove() : this.#save());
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

  /** Work that ends removes its log, so one that is there before the first `claim` is that of an interrupted run. */
  async isInStore(): Promise<boolean> {
    const found = await this.location?.store.list(this.location.key).catch(throwIfFinal);
    return found !== undefined && found.length > 0;
  }

  warnOfFreshStart(why: string): void {
    this.location?.warn(`the work starts over without its earlier run's files: ${why}`);
  }

  /** From now on a restarted program does not use the current job. */
  async remove(store?: FileStore): Promise<void> {
    if (this.location === undefined || !this.#mayBeStored) return;
    await (store ?? this.location.store).remove([this.location.key]);
    this.#mayBeStored = false;
  }

  async #load({ store, key, request, signal }: LogLocation, jobId: string): Promise<boolean> {
    const stored = await readSmall(() => store.presign({ method: 'GET', key }), signal)
      .then((text) => JSON.parse(text) as JobLog & { readonly request: string })
      .catch(throwIfFinal);
    if (stored?.jobId !== jobId || stored.request !== request) return false;
    this.#job = stored;
    this.#expected = structuredClone({ inherited: [...stored.inherited], opIds: stored.opIds });
    this.#mayBeStored = true;
    this.isRepeating = true;
    return true;
  }

  async #save(): Promise<void> {
    if (this.location === undefined) return;
    const { store, key, request, signal, warn } = this.location;
    const content = Buffer.from(JSON.stringify({ ...this.#job, request }));
    const url = async (): Promise<string> => {
      const signed = await store.presign({ method: 'PUT', key, maxBytes: content.length });
      this.#mayBeStored = true;
      return signed;
    };
    try {
      await writeSmall(url, content, signal);
    } catch (error) {
      throwIfFinal(error);
      // A store that has refused a job's first log holds none, and may refuse the removal too.
      if (this.#opCount === 0 && error instanceof StoreFailed && (error.status ?? 500) < 500) this.#mayBeStored = false;
      // The work can go on without a log, but not with one that lacks an op.
      await this.remove();
      warn(`after a restart this work would start over, because its log cannot be stored: ${(error as Error).message}`);
    }
  }
}

export function hashOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}

function throwIfFinal(error: unknown): undefined {
  if (error instanceof Cancelled || error instanceof GatewayAway) throw error;
}
