/** Defines the gateway's limits. Each default is the specification's value, if it has one. */
import {
  ASSIGN_ANSWER_SEC,
  CANCEL_GRACE_SEC,
  DEAD_AFTER_SEC,
  HEARTBEAT_SEC,
  LEASE_SEC,
} from '@reelhost/reelbolt-protocol';

/** Times are in milliseconds, and sizes in bytes. */
export interface GatewayLimits {
  /** A connection without a hello is closed after this time. */
  readonly helloWithinMs: number;
  /**
   * The duration of a lease. It starts when the job is assigned, and restarts at each heartbeat that renews the lease.
   */
  readonly leaseMs: number;
  /** An assign without an answer counts as rejected after this time. */
  readonly acceptWithinMs: number;
  readonly reaperEveryMs: number;
  /** A connection without a message is dead after this time. */
  readonly deadAfterMs: number;
  /** The heartbeat interval, which the `welcome` message announces as `heartbeatSec`. */
  readonly heartbeatEveryMs: number;
  /** The time that a runner gets to stop a job, which the `cancel` message announces as `graceSec`. */
  readonly cancelGraceMs: number;
  /**
   * How long a job waits for the runner's `complete`, which may carry a result, after the answer to its `close` op. The
   * job then ends without it.
   */
  readonly completeAfterCloseMs: number;
  /**
   * How much longer than an op's `timeoutSec` the gateway waits for the op's answer, so that the runner's own `timeout`
   * error can arrive first.
   */
  readonly opAnswerGraceMs: number;
  /** After a rejection the gateway does not offer the job to the same runner for this long. */
  readonly rejectCooldownMs: number;
  /**
   * The maximum number of attempts of a job without a session (see `oneShotJobTypes`). Such a job is retried if its
   * lease expires.
   */
  readonly maxAttempts: number;
  /** The maximum number of concurrent CloudPool jobs of an organisation that has no limit of its own. */
  readonly cloudPoolSlotsPerOrg: number;
  /** The number of spare slots that the autoscaling figures add to the number of queued and running jobs. */
  readonly scalingBuffer: number;
  /** The minimum runner version, which `welcome` announces. An older runner gets no work. */
  readonly minAgentVersion: string | undefined;
  /** The job types that run without a session. Protocol v1 has none, but its job lifecycle provides for them. */
  readonly oneShotJobTypes: readonly string[];
  /** The minimum interval between writes of lease renewals. One write covers all runners. */
  readonly renewEveryMs: number;
  /** How long an op waits while its runner's replica is unreachable, so that the runner can reconnect elsewhere. */
  readonly ownerAwayMs: number;
  /** The grace period after a database outage, in which no lease expires, so that runners can renew first. */
  readonly calmAfterOutageMs: number;
  /** For how long the gateway renews its runners' leases in memory during a database outage. */
  readonly vouchForMs: number;
  /** The maximum number of authenticated hellos of one runner in a minute. */
  readonly maxDialsPerMinute: number;
  /** The maximum number of WebSockets from one address that have not been welcomed yet. */
  readonly maxStrangersPerAddress: number;
  /** The maximum number of unauthenticated TCP connections from one address. */
  readonly maxNewcomersPerAddress: number;
  /** An invitation can be used for this time. */
  readonly invitationMs: number;
  /** The maximum number of wrong invitation codes in a minute, from one address and in total. */
  readonly maxPairingTriesPerAddress: number;
  readonly maxPairingTries: number;
  /** The maximum size of the unsent messages for one runner. Beyond it the gateway closes the connection. */
  readonly maxUnsentBytes: number;
  /** The maximum size of one runner's unprocessed messages. Beyond it the gateway stops reading from the runner. */
  readonly maxBacklogBytes: number;
  /**
   * The maximum size of all runners' unprocessed and partly received messages. Beyond it the connections with the
   * largest backlogs are closed.
   */
  readonly maxBacklogBytesInAll: number;
  /** Like `maxBacklogBytesInAll`, for the connections that have not been welcomed yet. */
  readonly maxStrangerBytesInAll: number;
  /** An ended job is kept for this time, with its idempotency key. */
  readonly keepJobsMs: number;
  /**
   * A runner is quarantined after this many failures in a row that are its own fault. Repeated attempts at the same
   * work count once.
   */
  readonly quarantineAfter: number;
  /**
   * The duration of a runner's first quarantine. It doubles each time the runner fails again after a quarantine, up to
   * `longestQuarantineMs`.
   */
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
