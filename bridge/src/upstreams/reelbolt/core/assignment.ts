/**
 * Declares the state that the bridge keeps for each job that the gateway has assigned to it. Points in time are
 * milliseconds on the clock in link/suspend-clock.ts, as in state.ts.
 */
import type { Assign, GatewayMessage } from '@reelhost/reelbolt-protocol';
import type { OpOutcome, Progress } from '../../../core/work.js';

/** The code of a `fail` after which the engine replays the session. See hand-back.ts. */
export const HANDED_BACK = 'handed_back';

/** The last message of a job, kept until the gateway has surely read it. */
export type Terminal =
  | { readonly type: 'complete'; readonly outcome: 'succeeded' | 'cancelled' }
  | {
      readonly type: 'fail';
      /** Never `platform`: a runner must not claim that class. */
      readonly failClass: 'runner' | 'input';
      readonly code: string;
      readonly message: string;
      readonly retryable: boolean;
    };

export type RequestedOp = { readonly sessionId: string; readonly opId: string; readonly op: string };

/** How a job ends. See phase.ts. */
export type Ending = {
  /**
   * The job's terminal message. It is null if the gateway did not resume the job after a reconnect. The bridge then
   * sends no terminal message, unless the gateway cancels the job.
   */
  readonly terminal: Terminal | null;
  /** The terminal message is sent when the local work has stopped, or at this time if it has not. */
  sendBy: number;
  /** The terminal message's sequence number on the current connection, or null while it is unsent. */
  sent: number | null;
  /** The id of the engine's `close` op. It lets the bridge repeat the answer if the gateway has missed it. */
  readonly closeOpId: string | null;
  /** The sequence number of the answer to `close` on the current connection. */
  closeAnswer?: number | undefined;
  /**
   * The unanswered ops of a failing job. The bridge answers them with `op_expired` just before it sends `fail`, unless
   * it is handing the job back to reelhost's gateway.
   */
  cutOff?: readonly RequestedOp[] | undefined;
};

/** A job's session. It is created by the job's first op request, which carries the session's id. */
export type Session = {
  /** The session's id at the gateway. */
  readonly sessionId: string;
  /** The session's id at the broker. It derives from `sessionId`, with a suffix if an earlier epoch used that id. */
  localId: string;
  /**
   * The state is `reopening` if the session was restored from the journal. The bridge must then find the existing
   * session at the broker, and must not replace it with a new, empty one.
   */
  state: 'opening' | 'reopening' | 'open';
  /** Absolute path of the session directory. Empty while the session opens. */
  dir: string;
};

export type RunningOp = {
  readonly opId: string;
  readonly op: string;
  /** The arguments as JSON text, with a reference in place of each presigned URL. */
  readonly argsText: string;
  /** True if the op asks to run an offered task and the gateway has identified itself as reelhost's own. */
  readonly mayRunTask: boolean;
  /** The presigned URLs by the name of their reference. They stay in memory. */
  readonly secrets: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /** At this time the bridge answers `timeout` if the broker has not. */
  backstopAt: number;
  /** The number of other op requests that were refused with `op_in_flight` while this op was running. */
  refused: number;
  /** Unsent progress. Only the latest is kept. */
  pending: Progress | null;
  progressSentAt: number;
  /** The outcome of a `close` whose answer waits for a new connection. See replica.ts. */
  deferred?: { readonly outcome: OpOutcome; readonly until: number };
};

export type OpRequest = Extract<GatewayMessage, { type: 'op.request' }>;

/** A remote job that this runner accepted, until the gateway has confirmed its end. */
export type Assignment = {
  readonly jobId: string;
  readonly epoch: number;
  readonly token: string;
  readonly jobType: string;
  readonly timeoutSec: number;
  readonly idleTimeoutSec: number;
  readonly maxOutputBytes: number;
  /** `assign.spec` as JSON text. */
  readonly specText: string;
  readonly display?: Assign['display'];
  readonly orgId?: string | undefined;
  /** Joins the `executionId` and `stepId` of `assign`. A job that replays this one has the same `workId`. */
  readonly workId?: string | undefined;
  /** Whether a reelhost gateway assigned the job. Absent in journal rows written up to 0.4.0. */
  atOwnGateway?: boolean;
  readonly acceptedAt: number;
  /**
   * If true, the job may outlast its timeout and run until just before its job token expires. It is set when the host
   * keeps a ReelBolt job during `pause --now`, or a Remotion session while paused or draining, even if no op was
   * suspended. A job that has `suspendedMs` gets the same extension.
   */
  wasSuspended?: boolean;
  /**
   * The total time for which the job has been suspended. During a suspension, `suspendedAt` is the time at which this
   * total was last updated. Otherwise `suspendedAt` is unset.
   */
  suspendedMs?: number;
  suspendedAt?: number | undefined;
  /**
   * Describes the gateway's wait for the answer to op `opId`. `until` is a few seconds before that wait times out.
   * `isRepeat` is true if the gateway has requested the op again after an earlier request timed out.
   */
  wait?: { readonly opId: string; readonly until: number; readonly isRepeat: boolean } | undefined;
  /** The end of the lease: 45 s after the assignment arrived, or after the last answered heartbeat was sent. */
  leaseUntil: number;
  lastOpAt: number;
  session: Session | null;
  op: RunningOp | null;
  /** Requests that arrived during another op. They wait while the broker checks whether their ops have already run. */
  parked: readonly OpRequest[];
  ending: Ending | null;
  /**
   * The last unconfirmed `op.response` on the current connection. It is the suspected cause of close code 1009 (message
   * too big).
   */
  lastResponse: {
    readonly seq: number;
    readonly messageId: string;
    readonly opId: string;
    readonly bytes: number;
  } | null;
  /** The ids of ops whose answers were too large for the gateway. Those answers are never sent again. */
  readonly oversized: string[];
  /** The last `op.response` that a lost connection interrupted. `lostMs` is the total time spent trying to send it. */
  interrupted?: { readonly opId: string; readonly bytes: number; readonly lostMs: number };
};
