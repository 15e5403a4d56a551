/** What the machine knows of a job. Times are those of state.ts. */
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
  /** Null: the gateway did not resume the job, so nothing is owed unless it sends a cancel. */
  readonly terminal: Terminal | null;
  /** The message is sent when the local work has stopped, and at this time in any case. */
  sendBy: number;
  /** Its number among the messages of the present connection. Null while unsent. */
  sent: number | null;
  /** The engine's `close` op. The gateway may have missed its answer, so the bridge can repeat it. */
  readonly closeOpId: string | null;
  /** The number of that answer among the messages of the present connection. */
  closeAnswer?: number | undefined;
  /** Ops that the end has cut off. They are answered right before the message. */
  cutOff?: readonly RequestedOp[] | undefined;
};

/** The session of a job, once the first op named it. */
export type Session = {
  /** Its id at the gateway. */
  readonly sessionId: string;
  /** Its id at the broker: the same, unless an earlier epoch used that id. */
  localId: string;
  /** `reopening`: an earlier process had it open. A new, empty session must not take its place. */
  state: 'opening' | 'reopening' | 'open';
  /** Absolute path of the session directory. Empty while the session opens. */
  dir: string;
};

export type RunningOp = {
  readonly opId: string;
  readonly op: string;
  /** The arguments as JSON text, with a reference in place of each presigned URL. */
  readonly argsText: string;
  /** It asks for an offered task, and the gateway has named itself as a reelhost gateway. */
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
  /** The execution and step. The job that an engine client creates for a replay has the same. */
  readonly workId?: string | undefined;
  /** Whose gateway assigned it. Absent in rows up to 0.4.0. */
  atOwnGateway?: boolean;
  readonly acceptedAt: number;
  /**
   * It was held through `pause --now`, or as a Remotion session through any `drain`. Such a job, like one with
   * `suspendedMs`, may outlast its timeout.
   */
  wasSuspended?: boolean;
  /** The sum of its suspensions up to `suspendedAt`, which is set during one. */
  suspendedMs?: number;
  suspendedAt?: number | undefined;
  /** Until when the gateway waits for the running op. `isRepeat`: its first request has timed out. */
  wait?: { readonly opId: string; readonly until: number; readonly isRepeat: boolean } | undefined;
  /** End of the lease: time of asking plus 45 s. */
  leaseUntil: number;
  lastOpAt: number;
  session: Session | null;
  op: RunningOp | null;
  /** Requests that came while another op was in progress. The broker looks up their ops. */
  parked: readonly OpRequest[];
  ending: Ending | null;
  /** The last unconfirmed `op.response` on the present connection. A close with 1009 is blamed on it. */
  lastResponse: {
    readonly seq: number;
    readonly messageId: string;
    readonly opId: string;
    readonly bytes: number;
  } | null;
  /** Ops whose answer was too large for the gateway. It is never sent again. */
  readonly oversized: string[];
  /** The last answer that was on the line when a connection ended, and how long all its tries took. */
  interrupted?: { readonly opId: string; readonly bytes: number; readonly lostMs: number };
};
