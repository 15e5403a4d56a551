/** Declares the effects that an upstream sends to the broker, and the events that come back. Effects are idempotent. */

/**
 * The reason recorded for a session that is closed because its lease was lost. It does not imply that the job will run
 * again on another host.
 */
export const LEASE_LOST = 'lease_lost';

/** A session at the broker. `jobId` and `epoch` identify the gateway's job and its lease. Events echo them. */
export type SessionRef = { readonly jobId: string; readonly epoch: number; readonly localId: string };

/** The name and organisation of a remote job, for display only. */
export type JobNames = { readonly name?: string; readonly org?: string };

/** Identifies an op of a session. The same op of the same session always maps to the same job at the broker. */
export type OpRef = SessionRef & { readonly opId: string };

/** How an op ended. `resultText` is the executor's result, byte for byte. */
export type OpOutcome =
  | { readonly ok: true; readonly resultText: string }
  | {
      readonly ok: false;
      readonly code: string;
      readonly message: string;
      readonly retryable: boolean;
      /** This host could not start the op's program. */
      readonly notStarted?: true;
    };

export type Progress = { readonly stage: string; readonly percent?: number; readonly detail?: string };

/**
 * An executor that is connected to the broker. `tasks` maps the name of each of its tasks to the attributes and ops
 * that the executor has declared for it.
 */
export type RegisteredRuntime = {
  readonly name?: string | undefined;
  /** Set while the executor is on standby. */
  readonly standby?: string | undefined;
  /** Set if the owner has paused the executor by name. It takes no new work, but finishes what the bridge holds. */
  readonly paused?: boolean | undefined;
  readonly tasks: Readonly<
    Record<string, { readonly attributes?: Readonly<Record<string, unknown>>; readonly ops?: readonly string[] }>
  >;
};

/** A job outside any session. Its `secrets` stay in memory. An `exclusive` job has the whole host. */
export type TaskRequest = {
  readonly task: string;
  readonly argsText: string;
  readonly secrets: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly exclusive: boolean;
};

/** A request to hold resources at the broker without a job. A job that waits for them shows `name` as its blocker. */
export type HoldRequest = {
  readonly name: string;
  readonly uses: Readonly<Record<string, number>>;
  /** The named units that the hold needs, by resource. */
  readonly units: Readonly<Record<string, readonly string[]>>;
  readonly timeoutMs: number;
  /**
   * The sequence numbers of the model requests that wait for the hold, oldest first. The broker queues each request
   * ahead of jobs that arrive later. If it grants the hold, only the first request may start.
   */
  readonly waiters: readonly number[];
};

/**
 * The result of a hold request:
 *
 * - `held`, `refused`: the broker has granted or denied the hold.
 * - `wanted`: the bridge has the hold, but a job waits for it.
 * - `unknown`: no reply came.
 */
export type HoldState = 'held' | 'wanted' | 'refused' | 'unknown';

export type WorkEffect =
  /** Takes or extends the bridge's only hold on resources. The event `holdAnswered` echoes `ticket`. */
  | { readonly kind: 'takeHold'; readonly ticket: number; readonly request: HoldRequest }
  | { readonly kind: 'releaseHold' }
  /**
   * Runs the broker job `id` and reports its outcome. If `request` is null, the effect only waits for an existing job,
   * and fails with `not_found` if there is none.
   */
  | { readonly kind: 'followTask'; readonly id: string; readonly request: TaskRequest | null }
  | { readonly kind: 'cancelTask'; readonly id: string }
  /** Asks whether the whole host is free. */
  | { readonly kind: 'probeHost' }
  /** Checks that the broker responds, before the bridge accepts this job from the gateway. */
  | { readonly kind: 'probeBroker'; readonly jobId: string; readonly epoch: number }
  | { readonly kind: 'openSession'; readonly ref: SessionRef; readonly task: string; readonly names: JobNames }
  | {
      readonly kind: 'closeSession';
      readonly localId: string;
      readonly graceMs: number;
      readonly reason?: string | undefined;
    }
  | {
      readonly kind: 'enqueueOp';
      readonly ref: OpRef;
      readonly task: string;
      readonly argsText: string;
      /** Secret values that the arguments refer to. They are kept only in memory. */
      readonly secrets: Readonly<Record<string, string>>;
      readonly timeoutMs: number;
    }
  | { readonly kind: 'cancelOp'; readonly ref: OpRef }
  /**
   * Looks up the outcome of an earlier op without running it. If the broker has not yet confirmed an `enqueueOp` of the
   * same session, the lookup waits for that.
   */
  | { readonly kind: 'recallOp'; readonly ref: OpRef };

export type WorkEvent =
  | { readonly kind: 'holdAnswered'; readonly ticket: number; readonly state: HoldState; readonly message: string }
  | { readonly kind: 'taskProgressed'; readonly id: string; readonly progress: Progress }
  | { readonly kind: 'taskSettled'; readonly id: string; readonly outcome: OpOutcome }
  | { readonly kind: 'brokerConnected' }
  | { readonly kind: 'brokerLost' }
  /** The broker does not reply or, with `isFull`, cannot write its journal because the disk is full. */
  | { readonly kind: 'brokerWedged'; readonly isFull: boolean }
  /** `lowSpace` is the number of free bytes on the disk while the broker reports low disk space, and otherwise null. */
  | { readonly kind: 'spaceChanged'; readonly lowSpace: number | null }
  /** `isHostTaken` is true while a job holds the whole host or waits for it. */
  | { readonly kind: 'hostChanged'; readonly isHostTaken: boolean }
  /** The reply to `probeHost`. `isBusy` is true if other work runs, a session is open, or the broker cannot tell. */
  | { readonly kind: 'hostProbed'; readonly isBusy: boolean }
  | { readonly kind: 'runtimesChanged'; readonly runtimes: readonly RegisteredRuntime[] }
  | { readonly kind: 'brokerProbed'; readonly jobId: string; readonly epoch: number; readonly alive: boolean }
  | { readonly kind: 'sessionOpened'; readonly ref: SessionRef; readonly dir: string }
  | {
      readonly kind: 'sessionRefused';
      readonly ref: SessionRef;
      /**
       * Why the session could not be opened. `used`: another session has or had the same id. `full`: the disk is full.
       * `lost`: the broker has lost the session, or refuses it for any other reason.
       */
      readonly why: 'used' | 'lost' | 'full';
      readonly message: string;
    }
  /** `gone` is true once all work of the session has stopped. */
  | { readonly kind: 'sessionClosed'; readonly localId: string; readonly gone: boolean }
  | { readonly kind: 'opProgressed'; readonly ref: OpRef; readonly progress: Progress }
  /**
   * An op has ended. `conflict` is true if an op with the same id but other arguments ran earlier. `outcome` is then
   * the outcome of that earlier op.
   */
  | {
      readonly kind: 'opSettled';
      readonly ref: OpRef;
      readonly outcome: OpOutcome;
      readonly conflict: boolean;
    }
  /** `outcome` is null if the broker does not know the op, or the op has not ended. */
  | { readonly kind: 'opRecalled'; readonly ref: OpRef; readonly outcome: OpOutcome | null };
