/**
 * Runs the jobs of one encode as a group. Each job has the execution id `GROUP:UUID` and the name `TITLE / PART`. The
 * dashboard groups jobs by these, and a restarted caller uses the id to find what its predecessor left.
 */
import { randomUUID } from 'node:crypto';
import { Cancelled, GatewayAway, OpFailed, ProgramFailed, SessionLost, StoreFailed } from '../errors.js';
import type { FileStore } from '../files/file-store.js';
import { ignoreLastingRefusal } from '../files/places.js';
import type { GatewayApi, RetryOptions } from '../gateway/gateway-api.js';
import { JobAbandoned } from '../gateway/job.js';
import { ABANDON_AFTER_SEC } from '../gateway/keepalive.js';
import type { Route } from '../gateway/routing.js';
import type { MediaSession } from '../media/media-session.js';
import type { SessionEvent } from '../session/context.js';
import { LOCAL_JOB, type LocalJob, localJobIn } from '../session/local-job.js';
import type { WorkOptions } from '../work-options.js';
import { cancelStaleJobs, unfetchedResults, uploads } from './leftovers.js';

/** The parts of the engine client that an encode uses. */
export interface Fleet {
  readonly api: GatewayApi;
  readonly files: FileStore;
  warn(text: string): void;
  media<T>(work: (session: MediaSession) => Promise<T>, options: WorkOptions): Promise<T>;
  route(options: WorkOptions, retryOptions: RetryOptions): Promise<Route>;
}

/** The options of an encode's jobs. Limits apply to each job separately. */
export interface GroupOptions extends Omit<WorkOptions, 'executionId' | 'onRestart' | 'stepId' | 'onEvent'> {
  /**
   * A unique id of this encode. If an earlier call had the same id, its jobs are cancelled and its stored files are
   * removed.
   */
  readonly group?: string;
  /** Relative paths start here. Default: the working directory. */
  readonly cwd?: string;
  /** The events of every job. `part` is, for example, `chunk 3 of 12`. */
  readonly onEvent?: (event: SessionEvent, part: string) => void;
  /**
   * Receives, before any upload, the requirements that the connected runners do not meet, such as `encoders: libx256`.
   * `missing` has each required name that no runner offers, and its list in `requires`, such as `encoders`. The
   * callback may throw to give up.
   */
  readonly onUnmet?: (requirements: string, missing?: readonly { list: string; name: string }[]) => void;
}

export const FIRST_ANSWER_WITHIN_MS = 600_000;
const MAX_TITLE_LENGTH = 200;
const MAX_TRIES = 8;
const MAX_KILLS = 3;
/** The exit codes after a signal: SIGKILL and SIGTERM as a sandbox reports them, and ffmpeg's own code 255. */
const SIGNALLED = [137, 143, 255];

/**
 * Whether the error may result from this machine having been asleep. When it wakes, all deadlines have passed, the
 * gateway has ended its jobs as abandoned, and the network is still down.
 */
function maySleepExplain(error: unknown): error is Error {
  if (error instanceof SessionLost) return error.cause instanceof JobAbandoned;
  return error instanceof GatewayAway || (error instanceof StoreFailed && error.status === undefined);
}

/** Whether a signal ended the program on its runner. A runner reports a SIGKILL as `memory_limit`. */
function wasKilled(error: unknown): error is Error {
  if (error instanceof ProgramFailed) return SIGNALLED.includes(error.exitCode);
  return error instanceof OpFailed && error.reason === 'memory_limit';
}

/** Cancels the jobs of a group whose caller is gone, and removes their stored files. @throws EngineError */
export async function clearGroup(
  { api, files }: Pick<Fleet, 'api' | 'files'>,
  { group, projectId = group, signal }: Pick<GroupOptions, 'projectId' | 'signal'> & { readonly group: string },
  withinMs: number = FIRST_ANSWER_WITHIN_MS,
): Promise<void> {
  const prefix = `${group}:`;
  await cancelStaleJobs(api, prefix, { until: Date.now() + withinMs, signal });
  try {
    await files.remove([...(await unfetchedResults(api, files, prefix)), ...(await uploads(files, projectId, prefix))]);
  } catch (error) {
    ignoreLastingRefusal(error);
  }
}

export class JobGroup {
  readonly #id: string;
  readonly #localJob: LocalJob;
  #opened: Promise<void> | undefined;
  #wasInterrupted = false;
  /** The operator's cancel, which ends the whole group, even if a second copy of the cancelled chunk still runs. */
  #cancel: Cancelled | undefined;

  constructor(
    private readonly fleet: Fleet,
    private readonly title: string,
    private readonly requires: WorkOptions['requires'],
    private readonly options: GroupOptions,
  ) {
    this.#id = options.group ?? randomUUID();
    this.#localJob = localJobIn(options);
  }

  /**
   * Contacts the gateway, and clears what earlier calls with this group's id have left. It runs only once.
   * @throws GatewayAway, Refused, and Cancelled once the operator has cancelled any job of the group
   */
  async open(): Promise<void> {
    this.#opened ??= this.#open();
    await this.#opened;
    if (this.#cancel !== undefined) throw this.#cancel;
  }

  /**
   * Merges the options of one job with the caller's. Each list in the caller's `requires`, such as `encoders`, replaces
   * the list that was derived from the encode.
   */
  optionsFor(own: WorkOptions): WorkOptions {
    const { onEvent: _, ...given } = this.options;
    return {
      abandonAfterSec: ABANDON_AFTER_SEC,
      projectId: this.#id,
      ...given,
      ...own,
      requires: { ...this.requires, ...given.requires },
    };
  }

  /**
   * Runs `work` in a session of its own. `part` names the job, and is undefined for a job that does the whole encode.
   */
  async run<T>(part: string | undefined, work: (session: MediaSession) => Promise<T>, own: WorkOptions): Promise<T> {
    await this.open();
    const title = (this.options.name ?? this.title).slice(0, MAX_TITLE_LENGTH);
    const withPart = (text: string): string =>
      part === undefined ? text : `${text.slice(0, MAX_TITLE_LENGTH)} / ${part}`;
    const { title: typed } = this.#localJob;
    const names = { name: withPart(title), [LOCAL_JOB]: { ...this.#localJob, title: typed && withPart(typed) } };
    const onEvent = (event: SessionEvent): void => {
      own.onEvent?.(event);
      this.#wasInterrupted ||= event.type === 'lost';
      this.options.onEvent?.(event, part ?? title);
    };
    for (let tries = 1, kills = 0; ; tries += 1) {
      const executionId = `${this.#id}:${randomUUID()}`;
      try {
        return await this.fleet.media(work, this.optionsFor({ ...own, ...names, executionId, onEvent }));
      } catch (error) {
        this.#wasInterrupted = true;
        if (error instanceof Cancelled && error.byOperator) this.#cancel = error;
        if (wasKilled(error)) kills += 1;
        else if (!maySleepExplain(error)) throw error;
        if (tries === MAX_TRIES || kills === MAX_KILLS) throw error;
        onEvent({ type: 'lost', why: error.message });
      }
    }
  }

  /** Removes the group's files from the store. Call it only while none of the group's jobs runs. */
  async sweep(): Promise<void> {
    const { api, files } = this.fleet;
    if (this.#opened === undefined || api.outage !== undefined) return;
    const prefix = `${this.#id}:`;
    try {
      const keys = await uploads(files, this.options.projectId ?? this.#id, prefix);
      if (keys.length > 0 || this.#wasInterrupted)
        await files.remove([...(await unfetchedResults(api, files, prefix)), ...keys]);
    } catch {
      // The store's own expiry removes the files that stay behind.
    }
  }

  async #open(): Promise<void> {
    const { signal, onUnmet } = this.options;
    const retryOptions = { until: Date.now() + FIRST_ANSWER_WITHIN_MS, signal };
    this.#wasInterrupted = this.#localJob.openJobs.hasLeftovers;
    await this.#localJob.openJobs.settle(this.fleet.api, retryOptions);
    if (await cancelStaleJobs(this.fleet.api, `${this.#id}:`, retryOptions)) this.#wasInterrupted = true;
    await this.sweep();
    const { unmet } = await this.fleet.route(this.optionsFor({}), retryOptions);
    if (typeof unmet === 'string') onUnmet?.(unmet, await this.#missing(retryOptions));
  }

  /**
   * Lists the required names, such as encoders, that no runner offers. It asks the gateway about each name separately,
   * because the gateway lists unmet requirements only in a text for people.
   */
  async #missing(retryOptions: RetryOptions): Promise<{ list: string; name: string }[]> {
    const options = this.optionsFor({});
    const isUnmet = async (requires: NonNullable<WorkOptions['requires']>): Promise<boolean> =>
      (await this.fleet.route({ ...options, requires }, retryOptions)).reason === 'unmet';
    const missing: { list: string; name: string }[] = [];
    if (await isUnmet({})) return missing;
    for (const [list, names] of Object.entries(options.requires ?? {}))
      for (const name of Array.isArray(names) ? names : [])
        if (await isUnmet({ [list]: [name] })) missing.push({ list, name });
    // Ask about the full requirements last, because waits.ts explains a wait with the gateway's latest routing answer.
    await isUnmet(options.requires ?? {});
    return missing;
  }
}
