/** Implements the handle through which a producer follows a job's outcome and progress, and cancels it. */
import type { ProgressReport } from '@reelhost/protocol';
import type { OutputOptions, OutputPart } from './client-output.js';
import type { JobInfo, JobOutcome } from './client-views.js';
import { Deferred } from './deferred.js';
import { LatestValues } from './latest-values.js';

/** The reply to a cancel. */
export interface CancelReply {
  readonly job: JobInfo | undefined;
  /**
   * Whether the executor had reported the end of the job before the reply. Undefined if the broker lacks the extension
   * `reelhost.1`.
   */
  readonly stopped: boolean | undefined;
  /** Set if the job is a step, and the attempt of the client's job `withinJob` is being ended too. */
  readonly parentEnding?: boolean;
}

/** A producer's handle to one job. */
export interface JobHandle {
  /** The job's id. For a replayed step, it is the id that the step had in an earlier attempt of its parent job. */
  readonly jobId: string;
  /** The job as it was when the broker accepted it. Undefined for a handle from `attach`. */
  readonly job: JobInfo | undefined;
  /** True if the session already had a job with this id but another definition. The handle then follows that job. */
  readonly conflict: boolean;
  /**
   * Resolves when the job has ended. Rejects with `BrokerError` only when the outcome cannot be known: `not_found`,
   * `client_closed`.
   */
  readonly outcome: Promise<JobOutcome>;
  /** Yields the job's progress, starting with the latest report, until the job ends. A slow reader skips reports. */
  progress(): AsyncIterable<ProgressReport>;
  /**
   * Yields what the job prints, from its first run on, until it has ended and stopped. The job never waits for a reader.
   * @throws BrokerError `output_rejected` with a reason, `not_found`, `job_expired`, `not_supported`
   */
  output(options?: OutputOptions): AsyncIterable<OutputPart>;
  /** Cancels the job; with `waitMs` (at most 20,000) the reply waits for the executor to end it. */
  cancel(options?: { readonly waitMs?: number | undefined }): Promise<CancelReply>;
}

/**
 * The key under which a handle stores its `WatchedJob`. A private field would not work, because the getter of `outcome`
 * could not read it if a program wraps the handle in a `Proxy`.
 */
const WATCHED = Symbol('watched');

/**
 * A handle that records whether its outcome has been read. All members are own properties, so a program may copy it.
 */
export class Handle implements JobHandle {
  /** The getter of `outcome`. All handles share it, because creating one per handle slows quick jobs down. */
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
    readonly output: JobHandle['output'],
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
  /**
   * The number of unanswered `enqueue` requests for this id. Until a reply arrives, the broker may not know the job.
   */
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
