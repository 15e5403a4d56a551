/** The limits of a gateway, each with its default: the document's value, or our own where it has none. */
import {
  ASSIGN_ANSWER_SEC,
  CANCEL_GRACE_SEC,
  DEAD_AFTER_SEC,
  HEARTBEAT_SEC,
  LEASE_SEC,
} from '@reelhost/reelbolt-protocol';

/** Times in milliseconds, sizes in bytes. */
export interface GatewayLimits {
  /** A connection without a hello is closed after this time. */
  readonly helloWithinMs: number;
  /** Duration of a lease. A claim and each valid entry in a heartbeat start it again. */
  readonly leaseMs: number;
  /** An assign without an answer counts as rejected after this time. */
  readonly acceptWithinMs: number;
  readonly reaperEveryMs: number;
  /** A connection without a message is dead after this time. */
  readonly deadAfterMs: number;
  /** `heartbeatSec` of welcome. */
  readonly heartbeatEveryMs: number;
  /** `graceSec` of cancel. */
  readonly cancelGraceMs: number;
  /** The answer to `close` ends the job after this time. A `complete` within it does so at once, and may bring a result. */
  readonly completeAfterCloseMs: number;
  /** The HTTP request for an op ends this long after its timeoutSec, so that the runner's own `timeout` can arrive. */
  readonly opAnswerGraceMs: number;
  /** After a rejection the gateway does not offer the job to the same runner for this long. */
  readonly rejectCooldownMs: number;
  /** `attempt < maxAttempts` of one-shot jobs. */
  readonly maxAttempts: number;
  /** Fair share: concurrent CloudPool jobs of an organisation that has no number of its own. */
  readonly cloudPoolSlotsPerOrg: number;
  /** Added to queued + running by the scaling signal. */
  readonly scalingBuffer: number;
  /** Welcome names this version. An older runner gets no work. */
  readonly minAgentVersion: string | undefined;
  /** Job types that are not sessions. None in v1; the lifecycle reserves them. */
  readonly oneShotJobTypes: readonly string[];
  /** Lease renewals of all runners are written together, this long after the last time. */
  readonly renewEveryMs: number;
  /** An op waits this long for a replica that cannot be reached, or for its successor. */
  readonly ownerAwayMs: number;
  /** After the database was away, no lease is ended for this long. Runners renew first. */
  readonly calmAfterOutageMs: number;
  /** While the database is away, the gateway renews the leases of its runners without it, for this long. */
  readonly vouchForMs: number;
  /** Proven hellos of one runner in a minute. */
  readonly maxDialsPerMinute: number;
  /** Connections of one address that have not proven who they are. */
  readonly maxStrangersPerAddress: number;
  /** TCP connections of one address that have shown no credential. */
  readonly maxNewcomersPerAddress: number;
  /** An invitation can be used for this time. */
  readonly invitationMs: number;
  /** Wrong codes in a minute, from one address and from all. */
  readonly maxPairingTriesPerAddress: number;
  readonly maxPairingTries: number;
  /** Text that waits for a runner which does not read. Beyond it the connection ends. */
  readonly maxUnsentBytes: number;
  /** Messages of one runner that wait for their turn, or for the database. Beyond them the gateway stops reading it. */
  readonly maxBacklogBytes: number;
  /** The same of all runners, with messages that are not complete. Beyond it those with the most are closed. */
  readonly maxBacklogBytesInAll: number;
  /** The same of all connections without a welcome. */
  readonly maxStrangerBytesInAll: number;
  /** An ended job is kept for this time, with its idempotency key. */
  readonly keepJobsMs: number;
  /** A runner is quarantined when this many different pieces of work fail in a row through its fault. */
  readonly quarantineAfter: number;
  /** The first quarantine. Each failed trial doubles it, up to the longest. */
  readonly quarantineMs: number;
  readonly longestQuarantineMs: number;
}

export const DAY_MS = 86_400_000;

export const DEFAULT_LIMITS: GatewayLimits = {
  helloWithinMs: 10_000,
  leaseMs: LEASE_SEC * 1000,
  acceptWithinMs: ASSIGN_ANSWER_SEC * 1000,
  reaperEveryMs: 10_000,
  deadAfterMs: DEAD_AFTER_SEC * 1000,
  heartbeatEveryMs: HEARTBEAT_SEC * 1000,
  cancelGraceMs: CANCEL_GRACE_SEC * 1000,
  completeAfterCloseMs: 250,
  opAnswerGraceMs: 15_000,
  rejectCooldownMs: 15_000,
  maxAttempts: 2,
  cloudPoolSlotsPerOrg: 100,
  scalingBuffer: 1,
  minAgentVersion: undefined,
  oneShotJobTypes: [],
  renewEveryMs: 250,
  ownerAwayMs: 20_000,
  calmAfterOutageMs: 20_000,
  vouchForMs: 120_000,
  maxDialsPerMinute: 120,
  maxStrangersPerAddress: 1_000,
  maxNewcomersPerAddress: 4_000,
  invitationMs: 600_000,
  maxPairingTriesPerAddress: 10,
  maxPairingTries: 300,
  maxUnsentBytes: 32 * 1024 * 1024,
  maxBacklogBytes: 32 * 1024 * 1024,
  maxBacklogBytesInAll: 512 * 1024 * 1024,
  maxStrangerBytesInAll: 64 * 1024 * 1024,
  keepJobsMs: 90 * DAY_MS,
  quarantineAfter: 3,
  quarantineMs: 30_000,
  longestQuarantineMs: 600_000,
};
