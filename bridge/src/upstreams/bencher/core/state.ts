/** Declares the Bencher runner's state, which only a step changes. Times are milliseconds of a monotonic clock. */
import type { ClaimedJob, ServerVersion, Terminal } from '@reelhost/bencher-protocol';
import type { HostState, StepContextOf } from '../../../core/step-context.js';
import { FOREVER } from '../../../core/upstream.js';

export { log } from '../../../core/step-context.js';

export type Settings = {
  readonly runner: string;
  readonly pollTimeoutSec: number;
  readonly claimsWhileBusy: boolean;
  /** The largest message that the server accepts. It is a setting, because the server does not announce it. */
  readonly maxMessageBytes: number;
  /** The longest time from the claim to the start of the benchmark. */
  readonly maxWaitMs: number;
  readonly drainLimitMs: number;
};

/**
 * The metrics that the runner measures itself, and sends in place of the job's output. `buildTime` is the benchmark
 * name under which the duration is reported, or null if it is not reported.
 */
export type Measures = {
  readonly buildTime: string | null;
  readonly fileSize: boolean;
  /** The only version of Bencher Metric Format that the server accepts for this job. Undefined means 0. */
  readonly bmfVersion?: number | undefined;
};

export type Job = {
  readonly uuid: string;
  readonly measures: Measures;
  /**
   * The job as the server sent it. It holds the image registry's token and the job's environment, so it is never
   * journaled, and is null after a restart.
   */
  readonly claim: ClaimedJob | null;
  /** The job's timeout. Undefined if the job was restored from a journal of release 0.4.0 or earlier. */
  readonly timeoutSec?: number | undefined;
  /** When the runner claimed the job or, for a job restored from the journal, when the runner restarted. */
  readonly claimedAt: number;
  /** The server is known to cancel the job if it waits beyond its timeout. */
  hasClaimDeadline: boolean;
  stage: 'pulling' | 'waiting' | 'running';
  /**
   * Set while the job is being cancelled at the broker. `terminal` is the message to send once it has stopped, or at
   * the time `by` at the latest. With `isFinal`, a result that arrives meanwhile is discarded.
   */
  stop: { readonly terminal: Terminal; readonly by: number; readonly isFinal: boolean } | null;
};

/** A terminal message that the server has not acknowledged. */
export type Delivery = {
  readonly terminal: Terminal;
  /** How often the server accepted the connection, got the message and did not acknowledge it. */
  drops: number;
  /** When a connection first dropped with this message unacknowledged, or null. Drops that `drops` omits count here. */
  firstDropAt: number | null;
  /** The time of the job's claim plus its timeout. If the timeout is unknown, this is a time in the past. */
  readonly timeoutAt: number;
  /** The server has acknowledged a `failed` message that explains why the job's result does not arrive. */
  isExplained: boolean;
  /** The last try timed out. That differs from a rejection, which the server makes at once. */
  hasTimedOut?: boolean;
  sendAt: number;
};

/** A sent message whose reply is outstanding. */
export type Pending = { readonly job: string; readonly sentAt: number } & (
  | { readonly kind: 'liveness'; readonly event: 'running' | 'heartbeat' }
  | { readonly kind: 'terminal' | 'explanation'; readonly delivery: Delivery }
);

/**
 * An open connection. `phase` mirrors the server's state for this connection. In the phase `paused`, the runner has
 * reported a pause, which the server treats as a long poll that never yields a job.
 */
export type OpenLink = {
  phase: 'idle' | 'polling' | 'paused' | 'executing';
  readonly openedAt: number;
  /**
   * The server's version, or null until the server has reported it. `wallLeadMs` is the local wall clock minus the
   * bridge's monotonic clock.
   */
  server: (ServerVersion & { readonly wallLeadMs: number }) | null;
  /** How often the runner has asked for the server's version on this connection, and when it asks next. */
  readonly lookup: { requests: number; dueAt: number };
  /** The unacknowledged messages, oldest first. The server replies in this order, and all its acks look alike. */
  pending: Pending[];
  /** While `executing`: the job's UUID. */
  claimedJob: string;
  lastSeenAt: number;
  /** When the next heartbeat or ping is due. */
  nextHeartbeatAt: number;
  polledAt: number;
};

export type Link =
  | { readonly phase: 'down'; readonly dialAt: number }
  /**
   * In the phase `proving`, the WebSocket is open, but the server may still reject the runner's key, because it checks
   * the key only after the upgrade. The first pong proves that it has accepted the key. `by` is the phase's deadline.
   */
  | { readonly phase: 'dialling' | 'proving' | 'closing'; readonly by: number }
  | OpenLink;

export type Problem = { readonly state: 'reconnecting' | 'refused' | 'update_offered'; readonly reason: string };

export type State = HostState & {
  readonly settings: Settings;
  readonly startedAt: number;
  link: Link;
  generation: number;
  /** The number of connections that have failed since the server last acknowledged a message or answered a poll. */
  failures: number;
  /** The number of consecutive connections that the server closed in the phase `proving`. */
  refusals: number;
  /**
   * The state of the limiter for new connections. Each connection moves this time forward by `BUDGET.everyMs`
   * (connection.ts), and the runner delays its next dial while the time is too far ahead.
   */
  budgetAt: number;
  problem: Problem | null;
  skewMs: number | null;
  hasExecutor: boolean;
  /** The owner has paused each benchmark executor by name. It matters only if `hasExecutor` is set. */
  isExecutorPaused: boolean;
  /** Why and since when the host is paused. `code` is `owner`, or names the `[guest]` rule that has paused it. */
  pause: { readonly code: string; readonly since: number; readonly holdsRunning: boolean } | null;
  /** Whether the broker last reported other work on the host, when it did, and when it may be probed again. */
  readonly host: { isBusy: boolean; answeredAt: number; probeAt: number };
  job: Job | null;
  /** The last job whose `running` the server has acknowledged. */
  startedJob: string | null;
  /** Broker jobs whose cancel is not confirmed. */
  readonly cancelling: Set<string>;
  readonly outbox: Map<string, Delivery>;
  drain: { stopAt: number; leaveAt: number; isForced: boolean } | null;
  ended: boolean;
};

export type StepContext = StepContextOf<State>;

/** A job's row of the journal: first its stage, then its terminal message. */
export type Row = Pick<Job, 'uuid' | 'measures' | 'timeoutSec' | 'stage'> | { readonly terminal: Terminal };

export function restore(settings: Settings, rows: readonly string[], paused: boolean, now: number): State {
  const outbox = new Map<string, Delivery>();
  let job: Job | null = null;
  for (const text of rows) {
    const row = JSON.parse(text) as Row;
    if ('terminal' in row) outbox.set(row.terminal.job, deliveryOf(row.terminal, now));
    else job = { ...row, claim: null, claimedAt: now, hasClaimDeadline: false, stop: null };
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
    isExecutorPaused: false,
    host: { isBusy: false, answeredAt: Number.NEGATIVE_INFINITY, probeAt: now },
    lowSpace: null,
    paused,
    pause: null,
    job,
    startedJob: null,
    cancelling: new Set(),
    outbox,
    drain: null,
    ended: false,
  };
}

export function deliveryOf(terminal: Terminal, now: number, timeoutAt = now): Delivery {
  return { terminal, drops: 0, firstDropAt: null, timeoutAt, isExplained: false, sendAt: now };
}

/**
 * Writes a job's row, or removes it if `row` is null. A removal need not be durable, because losing it only causes a
 * duplicate message.
 */
export function record(context: StepContext, id: string, row: Row | null): void {
  context.rows.push(
    row === null ? { id, validUntil: 0, text: null } : { id, validUntil: FOREVER, text: JSON.stringify(row) },
  );
}

export function openLink({ link }: State): OpenLink | null {
  return 'pending' in link ? link : null;
}

/** Whether the server waits for the end of a poll. Until then it ignores every message. */
export function isInPoll({ phase }: OpenLink): boolean {
  return phase === 'polling' || phase === 'paused';
}

/** Whether the runner could run a job now. It polls only then, because a claim cannot be handed back. */
export function wantsJob(state: State): boolean {
  const canTakeWork =
    state.broker === 'ready' && state.hasExecutor && !state.isExecutorPaused && state.lowSpace === null;
  return canTakeWork && !state.paused && state.drain === null && state.job === null;
}
