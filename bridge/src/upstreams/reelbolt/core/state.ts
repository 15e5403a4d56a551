/**
 * Declares the state of the ReelBolt state machine, which only a step changes.
 *
 * All times are milliseconds of the clock in link/suspend-clock.ts. It never goes back, continues while the computer
 * sleeps, and is the same for all processes of one boot.
 */
import { DRAIN_SEC } from '@reelhost/reelbolt-protocol';
import type { PauseDetails, StatusView } from '../../../core/upstream.js';
import type { Assignment, OpRequest } from './assignment.js';
import { NO_CAPABILITIES } from './capabilities.js';
import type { Link } from './link-state.js';
import { Relay, type RelaySettings } from './relay/relay-state.js';
import type { StandbyExecutor } from './standby.js';

export * from './assignment.js';
export * from './link-state.js';

export type Settings = {
  /** The most jobs that the bridge holds at the same time. */
  readonly slots: number;
  /** Version of this bridge. Its numbers are compared with `welcome.minAgentVersion`. */
  readonly agentVersion: string;
  readonly os: 'linux' | 'darwin';
  readonly arch: 'amd64' | 'arm64';
  /** Job types that the gateway knows in addition to those of the specification. */
  readonly jobTypes: readonly string[];
  /** The owner's labels, which jobs can require. */
  readonly labels: readonly string[];
  /** After the gateway's `drain`, a pool worker exits, while a device keeps running. */
  readonly kind: 'device' | 'pool';
  /** Names the device and its public key, or the pool worker, in the error that reports a rejected identity. */
  readonly identity: string;
  /** After this time a drain ends running work. */
  readonly drainLimitMs: number;
  /** After this time a drain ends an idle session that the engine did not close. */
  readonly drainIdleMs: number;
  /**
   * Replaces `drainIdleMs` for a job that its engine client would not replay. If it is undefined, such a job may stay
   * idle until the drain's deadline.
   */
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

/** Work that the owner has cancelled. See hand-back.ts. */
export type CancelledWork = { readonly workId: string; readonly rejectUntil: number };

/** An unanswered `assign`. It waits for the broker to answer a liveness probe, and then for a free slot. */
export type Offer = {
  readonly assignId: string;
  /** The number of messages that had been sent on the connection when the offer arrived. */
  readonly seq: number;
  answerBy: number;
  /** The broker has answered the probe for this offer. */
  isProven: boolean;
  /** A cancel has arrived that may refer to an earlier epoch, so a heartbeat checks the lease after `accept`. */
  needsConfirmation?: boolean;
  /** An op that came before our `accept`. */
  firstOp: OpRequest | null;
  readonly job: Assignment;
};

/** A session that is being closed. It occupies a slot until all of its work has stopped. */
export type Teardown = {
  readonly localId: string;
  readonly jobId: string;
  readonly graceMs: number;
  /** The close reason, which the broker keeps for the host's history. */
  readonly reason: string | undefined;
  retryAt: number;
  tries: number;
};

/** Why the bridge is not connected. `reelhost status` shows it. */
export type Problem = {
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
  /** A second signal has forced the shutdown, so it no longer waits for work. */
  fast: boolean;
  /** When the wait for the gateway to confirm the terminal messages ends. Null until that wait begins. */
  finishBy: number | null;
};

/** Why this host cannot take work, as the reason of its `drain`. */
export type Blocker =
  | 'paused_by_user'
  | 'update_required'
  | 'disk_full'
  | 'broker_unavailable'
  | 'host_taken'
  | 'work_cancelled';

export type Availability = {
  blocker: Blocker | null;
  /** When the host last changed between being able and unable to take work. */
  since: number;
  /** When each current reason for refusing work began, even an unannounced one such as a full disk during a pause. */
  causes: ReadonlyMap<string, number>;
  pause: PauseDetails | undefined;
  /**
   * Describes the most recent `drain` that the host sent because it could not take work. `blocker` is the reason. Once
   * the host can work again, the bridge reconnects to undo the `drain`, after a backoff if the reason has recurred.
   * `flaps` counts those recurrences, and `overAt` is when that reconnect began.
   */
  last: { readonly blocker: Blocker; readonly flaps: number; overAt: number } | null;
};

/** The first dial waits this long for executors, so that `hello` can announce them. */
const FIRST_DIAL_MS = 3_000;

export class BridgeState {
  link: Link;
  /** Number of the connection in use. Events of older ones change nothing. */
  generation = 0;
  dials = 0;
  /** When the latest dial began. */
  dialledAt = 0;
  /** An older connection that stays open until the next `welcome`. See handover.ts. */
  retired: number | null = null;
  isPausedByGateway = false;
  /** The owner has run `pause --now`. See hand-back.ts. */
  isPausedNow = false;
  /** `pause --now` or a `[guest]` rule suspends running work. */
  holdsRunning = false;
  /** The time until which `reelhost leave` waits for the jobs. */
  leavesBy = Number.NEGATIVE_INFINITY;
  /** Until when work that the owner cancelled is rejected, by `workId`. */
  readonly cancelledWork = new Map<string, number>();
  readonly availability: Availability;
  /** Failed dials in a row. */
  attempt = 0;
  /** Local clock minus the gateway's. Null when unknown. */
  skewMs: number | null = null;
  /**
   * The recent times at which the gateway closed the connection because another one authenticated as this runner (close
   * code 4409). An entry counts for ten minutes. Each wait before a redial is added to all entries, so that it does not
   * use up those minutes.
   */
  supersededAt: readonly number[] = [];
  problem: Problem | null = null;
  broker: 'absent' | 'ready' | 'wedged' | 'full' = 'absent';
  /** Free bytes on the disk of the state directory while they are below the host's reserve, else null. */
  lowSpace: number | null = null;
  isHostTaken = false;
  capabilities = NO_CAPABILITIES;
  /** The capabilities in the last `hello`, for comparison with the current ones. */
  declared = NO_CAPABILITIES;
  capabilitiesSince: number;
  standbyExecutors: readonly StandbyExecutor[] = [];
  /** The accepted jobs whose broker or executor is unavailable now. See unserved.ts. */
  readonly unserved = new WeakMap<
    Assignment,
    { readonly since: number; readonly broker: 'ready' | 'wedged' | 'away' }
  >();
  notOffered: StatusView['notOffered'] = [];
  /**
   * The ops of the offered tasks that cannot start now, according to their executors. Undefined if no executor reports
   * such a list.
   */
  blockedOps: string[] | undefined;
  /**
   * Maps the op name of each offered task without an executor to the time since which it has had none. See
   * absent-tasks.ts.
   */
  unservedSince: ReadonlyMap<string, number> = new Map();
  drain: Drain | null = null;
  ended = false;
  readonly jobs = new Map<string, Assignment>();
  readonly offers = new Map<string, Offer>();
  readonly teardowns = new Map<string, Teardown>();
  /** Null unless the owner shares a model server. */
  readonly relay: Relay | null;
  messages = 0;
  /** Counts the gateway messages whose logging is rate-limited, for the current minute. See noise.ts. */
  noise = { since: 0, count: 0, byEvent: new Map<string, number>() };

  /** `rows` are the journal's rows from an earlier process. */
  constructor(
    readonly settings: Settings,
    rows: readonly (Assignment | CancelledWork)[],
    public paused: boolean,
    public lastStepAt: number,
  ) {
    this.link = { phase: 'down', redialAt: lastStepAt + FIRST_DIAL_MS };
    this.capabilitiesSince = lastStepAt;
    this.relay = settings.relay === undefined ? null : new Relay(settings.relay);
    this.availability = { blocker: null, since: lastStepAt, causes: new Map(), pause: undefined, last: null };
    for (const row of rows) {
      if ('rejectUntil' in row) this.cancelledWork.set(row.workId, row.rejectUntil);
      // Idle time counts from now, because an op may have been running in the restored session until now.
      else this.jobs.set(row.jobId, { ...row, lastOpAt: lastStepAt });
    }
  }
}
