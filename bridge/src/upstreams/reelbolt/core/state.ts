/**
 * What the machine knows. Only a step changes it.
 *
 * All times are milliseconds of the clock in link/suspend-clock.ts. It never goes back, continues while the computer
 * sleeps, and is the same for all processes of one boot.
 */
import { type Assign, DRAIN_SEC, type GatewayMessage } from '@reelhost/reelbolt-protocol';
import type { PauseDetails, StatusView } from '../../../core/upstream.js';
import type { OpOutcome, Progress } from '../../../core/work.js';
import { NO_CAPABILITIES } from './capabilities.js';
import type { Link } from './link-state.js';
import { Relay, type RelaySettings } from './relay/relay-state.js';
import type { Sleeper } from './standby.js';

export * from './link-state.js';

export type Settings = {
  /** Jobs held at the same time. */
  readonly slots: number;
  /** Version of this bridge. Its numbers are compared with `welcome.minAgentVersion`. */
  readonly agentVersion: string;
  readonly os: 'linux' | 'darwin';
  readonly arch: 'amd64' | 'arm64';
  /** Further job types that the gateway knows. */
  readonly jobTypes: readonly string[];
  /** The owner's labels, which jobs can require. */
  readonly labels: readonly string[];
  /** Kind of identity. A pool worker ends after a drain, a desktop stays. */
  readonly kind: 'device' | 'pool';
  /** The identity in words that its owner can compare with the gateway's records. */
  readonly identity: string;
  /** After this time a drain ends running work. */
  readonly drainLimitMs: number;
  /** After this time a drain ends an idle session that the engine did not close. */
  readonly drainIdleMs: number;
  /** The same for a job that nobody replays. Without it, such a job has until the drain's limit. */
  readonly unreplayedIdleMs?: number | undefined;
  /** Random UUID of this process. Message ids are made from it. */
  readonly instance: string;
  /** Set if the owner shares a model server. */
  readonly relay?: RelaySettings | undefined;
};

export const DEFAULT_SETTINGS = {
  slots: 1,
  jobTypes: [],
  labels: [],
  drainLimitMs: DRAIN_SEC * 1_000,
  drainIdleMs: 10_000,
} as const;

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

export type AskedOp = { readonly sessionId: string; readonly opId: string; readonly op: string };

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
  cutOff?: readonly AskedOp[] | undefined;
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

/** Work that the owner has cancelled. See hand-back.ts. */
export type CancelledWork = { readonly workId: string; readonly rejectUntil: number };

/** An assign that waits for a reply of the broker, and then for its slot if that is still being cleaned. */
export type Offer = {
  readonly assignId: string;
  /** Number of messages that were sent on the connection when it came. */
  readonly seq: number;
  answerBy: number;
  isProven: boolean;
  /** An op that came before our `accept`. */
  firstOp: OpRequest | null;
  readonly job: Assignment;
};

/** A session that is being closed. It occupies a slot until nothing of it runs any more. */
export type Teardown = {
  readonly localId: string;
  readonly jobId: string;
  readonly graceMs: number;
  /** The broker keeps it for the host's history. */
  readonly reason: string | undefined;
  retryAt: number;
  tries: number;
};

/** Why the bridge is not connected. `reelhost status` shows it. */
export type Trouble = {
  readonly code:
    | 'unreachable'
    | 'clock_skew'
    | 'revoked'
    | 'forbidden'
    | 'incompatible'
    | 'rate_limited'
    | 'superseded'
    | 'identity_conflict';
  readonly message: string;
  readonly since: number;
};

export type Drain = {
  readonly reason: string;
  readonly since: number;
  deadline: number;
  /** A second signal came: wait for nothing. */
  fast: boolean;
  /** End of the wait for the last confirmations. Null before that wait. */
  finishBy: number | null;
};

/** Why this host cannot take work, as the reason of its `drain`. */
export type Obstacle =
  | 'paused_by_user'
  | 'update_required'
  | 'disk_full'
  | 'broker_unavailable'
  | 'host_taken'
  | 'work_cancelled';

export type Availability = {
  obstacle: Obstacle | null;
  /** When the host last became able or unable. */
  since: number;
  /** When each present cause began. One may hide behind another, like a full disk behind a pause. */
  causes: ReadonlyMap<string, number>;
  pause: PauseDetails | undefined;
  /** The last obstacle that was announced. It must be absent for `calmMs` before a renewal; that began at `overAt`. */
  last: { readonly obstacle: Obstacle; readonly calmMs: number; overAt: number } | null;
};

/** The first dial waits this long for executors, so that `hello` can announce them. */
const FIRST_DIAL_MS = 3_000;

export class BridgeState {
  link: Link;
  /** Number of the connection in use. Events of older ones change nothing. */
  generation = 0;
  dials = 0;
  /** An older connection that stays open until the next `welcome`. See handover.ts. */
  retired: number | null = null;
  /** See gateway-kind.ts. */
  assignsNameSessions = false;
  isPausedByGateway = false;
  /** See hand-back.ts. */
  isPausedNow = false;
  /** `pause --now` or a `[guest]` rule suspends running work. */
  holdsRunning = false;
  /** Until then `reelhost leave` waits for the jobs. */
  leavesBy = Number.NEGATIVE_INFINITY;
  /** Until when work that the owner cancelled is rejected, by `workId`. */
  readonly cancelledWork = new Map<string, number>();
  readonly availability: Availability;
  /** Failed dials in a row. */
  attempt = 0;
  /** Local clock minus the gateway's. Null when unknown. */
  skewMs: number | null = null;
  /** When another connection took over this identity, within the last ten minutes. Pauses do not count as time. */
  supersededAt: readonly number[] = [];
  trouble: Trouble | null = null;
  broker: 'absent' | 'ready' | 'wedged' | 'full' = 'absent';
  /** Free bytes on the disk of the state directory while they are below the host's reserve, else null. */
  lowSpace: number | null = null;
  isHostTaken = false;
  capabilities = NO_CAPABILITIES;
  /** Those in the last `hello`, to compare them with the present ones. */
  declared = NO_CAPABILITIES;
  capabilitiesSince: number;
  sleepers: readonly Sleeper[] = [];
  /** Held jobs that nothing serves now. See unserved.ts. */
  readonly unserved = new WeakMap<Assignment, { readonly since: number; readonly hasBroker: boolean }>();
  notOffered: StatusView['notOffered'] = [];
  /** The offered tasks that could not start now. Undefined on a host that offers none. */
  blockedOps: string[] | undefined;
  /** By the op of an offered task. See absent-tasks.ts. */
  unservedSince: ReadonlyMap<string, number> = new Map();
  drain: Drain | null = null;
  ended = false;
  readonly jobs = new Map<string, Assignment>();
  readonly offers = new Map<string, Offer>();
  readonly teardowns = new Map<string, Teardown>();
  /** Null unless the owner shares a model server. */
  readonly relay: Relay | null;
  messages = 0;
  /** Useless messages since the beginning of this minute. See noise.ts. */
  noise = { since: 0, count: 0, byEvent: new Map<string, number>() };

  /** `rows`: what an earlier process held. */
  constructor(
    readonly settings: Settings,
    rows: readonly (Assignment | CancelledWork)[],
    public paused: boolean,
    public lastStepAt: number,
  ) {
    this.link = { phase: 'down', redialAt: lastStepAt + FIRST_DIAL_MS };
    this.capabilitiesSince = lastStepAt;
    this.relay = settings.relay === undefined ? null : new Relay(settings.relay);
    this.availability = { obstacle: null, since: lastStepAt, causes: new Map(), pause: undefined, last: null };
    for (const row of rows) {
      if ('rejectUntil' in row) this.cancelledWork.set(row.workId, row.rejectUntil);
      // Idle time counts from now: an op may have run in a restored session all the time.
      else this.jobs.set(row.jobId, { ...row, lastOpAt: lastStepAt });
    }
  }
}
