/** What the machine knows. Only a step changes it. Times are milliseconds of a clock that never goes back. */
import type { ClaimedJob, Terminal } from '@reelhost/bencher-protocol';
import type { HostState, TurnOf } from '../../../core/turn.js';
import { FOREVER } from '../../../core/upstream.js';

export { log } from '../../../core/turn.js';

export type Settings = {
  readonly runner: string;
  readonly pollTimeoutSec: number;
  readonly claimsWhileBusy: boolean;
  /** The server's limit, which the protocol does not announce. */
  readonly maxMessageBytes: number;
  /** From the claim to the start of the benchmark. */
  readonly maxWaitMs: number;
  readonly drainLimitMs: number;
};

/** Metrics that replace a job's own output. `buildTime` is the benchmark's name. */
export type Measures = { readonly buildTime: string | null; readonly fileSize: boolean };

export type Job = {
  readonly uuid: string;
  readonly measures: Measures;
  /** Holds the pull token and the environment, so it is never journaled. Null after a restart. */
  readonly claim: ClaimedJob | null;
  readonly startBy: number;
  stage: 'pulling' | 'waiting' | 'running';
  /** Set once the local job is being cancelled. */
  stop: { readonly terminal: Terminal; readonly by: number } | null;
};

/** A terminal message that the server has not acknowledged. */
export type Delivery = {
  readonly terminal: Terminal;
  /** How often the server accepted the connection, got the message and did not acknowledge it. */
  drops: number;
  /** The server has acknowledged a `failed` that says why the message does not arrive. */
  isExplained: boolean;
  sendAt: number;
};

/** A sent message whose reply is outstanding. */
export type Pending = { readonly job: string; readonly sentAt: number } & (
  | { readonly kind: 'liveness' }
  | { readonly kind: 'terminal' | 'explanation'; readonly delivery: Delivery }
);

/** `idle`, `polling` and `executing` mirror the server's state of the connection. */
export type OpenLink = {
  phase: 'idle' | 'polling' | 'executing';
  /** Oldest first. The server replies in this order, and all its acks look alike. */
  pending: Pending[];
  /** While `executing`: the job's UUID. */
  claimedJob: string;
  heardAt: number;
  /** When the next heartbeat or ping is due. */
  beatAt: number;
  polledAt: number;
};

export type Link =
  | { readonly phase: 'down'; readonly dialAt: number }
  /** `proving`: the server upgrades before it checks the key, so only a pong shows that it has accepted us. */
  | { readonly phase: 'dialling' | 'proving' | 'closing'; readonly by: number }
  | OpenLink;

export type Problem = { readonly state: 'reconnecting' | 'refused' | 'update_offered'; readonly reason: string };

export type State = HostState & {
  readonly settings: Settings;
  readonly startedAt: number;
  link: Link;
  generation: number;
  /** Connections that ended since the server's last message. */
  failures: number;
  /** Those in a row that ended while `proving`. */
  refusals: number;
  /** When the connections made so far no longer count against the server's rate limit. */
  budgetAt: number;
  problem: Problem | null;
  skewMs: number | null;
  hasExecutor: boolean;
  /** The owner ran `pause --now`. */
  isPausedNow?: boolean;
  /** The broker's last answer on other work, and when it may be asked again. */
  readonly host: { isBusy: boolean; answeredAt: number; probeAt: number };
  job: Job | null;
  /** Broker jobs whose cancel is not confirmed. */
  readonly cancelling: Set<string>;
  readonly outbox: Map<string, Delivery>;
  drain: { stopAt: number; leaveAt: number; isHurried: boolean } | null;
  ended: boolean;
};

export type Turn = TurnOf<State>;

/** A job's row of the journal: first its stage, then its terminal message. */
type Row = Pick<Job, 'uuid' | 'measures' | 'stage'> | { readonly terminal: Terminal };

export function restore(settings: Settings, rows: readonly string[], paused: boolean, now: number): State {
  const outbox = new Map<string, Delivery>();
  let job: Job | null = null;
  for (const text of rows) {
    const row = JSON.parse(text) as Row;
    if ('terminal' in row) outbox.set(row.terminal.job, { ...row, drops: 0, isExplained: false, sendAt: now });
    else job = { ...row, claim: null, startBy: now + settings.maxWaitMs, stop: null };
  }
  return {
    settings,
    startedAt: now,
    link: { phase: 'down', dialAt: now },
    generation: 0,
    failures: 0,
    refusals: 0,
    budgetAt: now,
    problem: null,
    skewMs: null,
    broker: 'absent',
    hasExecutor: false,
    host: { isBusy: false, answeredAt: Number.NEGATIVE_INFINITY, probeAt: now },
    lowSpace: null,
    paused,
    job,
    cancelling: new Set(),
    outbox,
    drain: null,
    ended: false,
  };
}

/** Null removes the row. A failed removal costs only a duplicate, so it need not be durable. */
export function record(turn: Turn, id: string, row: Row | null): void {
  turn.rows.push(
    row === null ? { id, validUntil: 0, text: null } : { id, validUntil: FOREVER, text: JSON.stringify(row) },
  );
}

export function openLink({ link }: State): OpenLink | null {
  return 'pending' in link ? link : null;
}

/** A claim cannot be handed back, so the runner polls only while this holds. */
export function wantsJob(state: State): boolean {
  const isAble = state.broker === 'ready' && state.hasExecutor && state.lowSpace === null;
  return isAble && !state.paused && state.drain === null && state.job === null;
}
