/** One job as its producer sees it: its outcome, its progress, and how to cancel it. */
import type { ProgressReport } from '@reelhost/protocol';
import type { JobInfo, JobOutcome } from './client-views.js';
import { Deferred } from './deferred.js';
import { LatestValues } from './latest-values.js';

/** The reply to a cancel. */
export interface CancelReply {
  readonly job: JobInfo | undefined;
  /** Whether the executor had reported the end of the job before the reply. Undefined without the extension. */
  readonly stopped: boolean | undefined;
}

/** One job. */
export interface JobHandle {
  /** For a replayed step, the id of the job that an earlier attempt made. */
  readonly jobId: string;
  /** The job as it was when it was accepted; undefined for an attached one. */
  readonly job: JobInfo | undefined;
  /** The id already belonged to a job of the session with another definition. This handle follows that job. */
  readonly conflict: boolean;
  /**
   * Resolves when the job has ended. Rejects with `BrokerError` only when the outcome cannot be known: `not_found`,
   * `client_closed`.
   */
  readonly outcome: Promise<JobOutcome>;
  /** The job's progress, the latest first; ends with the job. A slow reader skips. */
  progress(): AsyncIterable<ProgressReport>;
  /** Cancels the job; with `waitMs` (at most 20,000) the reply waits for the executor to end it. */
  cancel(options?: { readonly waitMs?: number | undefined }): Promise<CancelReply>;
}

/** Not a private field, which a getter cannot read through a `Proxy`. */
const WATCHED = Symbol('watched');

/** A handle that notes whether its outcome is asked for. All members are its own, so a program may copy them. */
export class Handle implements JobHandle {
  /** Shared, because a getter for each handle slows quick jobs down. */
  static readonly #OUTCOME: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: { readonly [WATCHED]: WatchedJob }): Promise<JobOutcome> {
      this[WATCHED].isAwaited = true;
      return this[WATCHED].outcome.promise;
    },
  };
  declare readonly outcome: Promise<JobOutcome>;
  readonly jobId: string;
  readonly progress: JobHandle['progress'];

  constructor(
    watched: WatchedJob,
    readonly job: JobInfo | undefined,
    readonly conflict: boolean,
    readonly cancel: JobHandle['cancel'],
  ) {
    Object.defineProperty(this, WATCHED, { value: watched, configurable: true });
    this.jobId = watched.jobId;
    this.progress = () => watched.progress;
    Object.defineProperty(this, 'outcome', Handle.#OUTCOME);
  }
}

/** A watched job. All handles of one client for one id share it. */
export class WatchedJob {
  readonly outcome = new Deferred<JobOutcome>();
  readonly progress = new LatestValues<ProgressReport>();
  settled = false;
  /** Whether the program has asked a handle for the outcome. */
  isAwaited = false;
  /** Whether the client already polls for the outcome, because the broker pushes none. */
  polled = false;
  /** Enqueue requests for this id without a reply. Until the reply, the broker may not know the job. */
  enqueuing = 0;

  constructor(readonly jobId: string) {}

  settle(outcome: JobOutcome): void {
    if (this.settled) return;
    this.settled = true;
    this.outcome.resolve(outcome);
    this.progress.end();
  }

  fail(error: unknown): void {
    if (this.settled) return;
    this.settled = true;
    this.outcome.reject(error);
    this.progress.end(error);
  }
}
