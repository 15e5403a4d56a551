/** Declares the state of an assigned job. state.ts describes the clock of its times. */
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
  /** Null if the gateway did not resume the job. No message is then sent, unless the gateway sends a cancel. */
  readonly terminal: Terminal | null;
  /** The terminal message is sent when the local work has stopped, or at this time if it has not. */
  sendBy: number;
  /** The terminal message's sequence number on the current connection, or null while it is unsent. */
  sent: number | null;
  /** The id of the engine's `close` op. It lets the bridge repeat the answer if the gateway has missed it. */
  readonly closeOpId: string | null;
  /** The sequence number of the answer to `close` on the current connection. */
  closeAnswer?: number | undefined;
  /** The unanswered ops of a failing job, whose `op_expired` answers are delayed until just before its `fail`. */
  cutOff?: readonly RequestedOp[] | undefined;
};

/** The session of a job, once the first op named it. */
export type Session = {
  /** The session's id at the gateway. */
  readonly sessionId: string;
  /** The session's id at the broker. It derives from `sessionId`, with a suffix if an earlier epoch used that id. */
  localId: string;
  /** `reopening` means that an earlier bridge process had the session open, so a new, empty one must not replace it. */
  state: 'opening' | 'reopening' | 'open';
  /** Absolute path of the session directory. Empty while the session opens. */
  dir: string;
};

export type RunningOp = {
  readonly opId: string;
  readonly op: string;
  /** The arguments as JSON text, with a reference in place of each presigned URL. */
  readonly argsText: string;
  /** The op requests an offered task, and the gateway has named itself as a reelhost gateway. */
  readonly mayRunTask: boolean;
  /** The presigned URLs by the name of their reference. They stay in memory. */
  readonly secrets: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /** At this time the bridge answers `timeout` if the broker has not. */
  backstopAt: number;
  /** Number of other requests refused because of this op. */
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
   * The job may outlast its timeout, because the host kept it during `pause --now`. This is also set for a Remotion
   * session that the host kept while draining. A job with `suspendedMs` gets the same extension.
   */
  wasSuspended?: boolean;
  /** The job's total suspended time up to `suspendedAt`, which is set only during a suspension. */
  suspendedMs?: number;
  suspendedAt?: number | undefined;
  /** Until when the gateway waits for the running op. `isRepeat` is true if the op's first request has timed out. */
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
