/**
 * What the machine knows. Only a step changes it.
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

/** Work that the owner has cancelled. See hand-back.ts. */
export type CancelledWork = { readonly workId: string; readonly rejectUntil: number };

/** An assign that waits for a reply of the broker, and then for its slot if that is still being cleaned. */
export type Offer = {
  readonly assignId: string;
  /** Number of messages that were sent on the connection when it came. */
  readonly seq: number;
  answerBy: number;
  isProven: boolean;
  /** A cancel has come that may answer an earlier epoch, so a heartbeat follows the `accept`. */
  needsConfirmation?: boolean;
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
  /** A second signal came: wait for nothing. */
  fast: boolean;
  /** End of the wait for the last confirmations. Null before that wait. */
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
  /** When the host last became able or unable. */
  since: number;
  /** When each present cause began. One may hide behind another, like a full disk behind a pause. */
  causes: ReadonlyMap<string, number>;
  pause: PauseDetails | undefined;
  /** The last obstacle that was announced. It must be absent for `stabilizationMs` before a renewal; that began at `overAt`. */
  last: { readonly blocker: Blocker; readonly stabilizationMs: number; overAt: number } | null;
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
  problem: Problem | null = null;
  broker: 'absent' | 'ready' | 'wedged' | 'full' = 'absent';
  /** Free bytes on the disk of the state directory while they are below the host's reserve, else null. */
  lowSpace: number | null = null;
  isHostTaken = false;
  capabilities = NO_CAPABILITIES;
  /** Those in the last `hello`, to compare them with the present ones. */
  declared = NO_CAPABILITIES;
  capabilitiesSince: number;
  standbyExecutors: readonly StandbyExecutor[] = [];
  /** Held jobs that nothing serves now. See unserved.ts. */
  readonly unserved = new WeakMap<
    Assignment,
    { readonly since: number; readonly broker: 'ready' | 'wedged' | 'away' }
  >();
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
    this.availability = { blocker: null, since: lastStepAt, causes: new Map(), pause: undefined, last: null };
    for (const row of rows) {
      if ('rejectUntil' in row) this.cancelledWork.set(row.workId, row.rejectUntil);
      // Idle time counts from now: an op may have run in a restored session all the time.
      else this.jobs.set(row.jobId, { ...row, lastOpAt: lastStepAt });
    }
  }
}
