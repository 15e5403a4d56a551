/**
 * Defines the name, default and range of every limit and duration of the broker. The command line, the documentation
 * and the tests read this table. Limits that Tay also has (local executor protocol v1) use Tay's defaults. The limits
 * on connections and queue concurrency differ, because a host has a connection for each task, and slots bound its work.
 *
 * These are bounded for each connection, but not in total: its declared tasks with their attributes, the ids of the jobs
 * that it watches, and what the system reads ahead.
 *
 * An operator uses the key in lower case with underscores: `maxFrameBytes` is `max_frame_bytes`.
 */
import {
  JSON_LIMITS,
  JSON_LIMITS_EXTENSION,
  MAX_JOB_TIMEOUT_MS_EXTENSION,
  MAX_RESUME_ENTRIES,
} from '@reelhost/protocol';

export interface LimitRow {
  readonly value: number;
  readonly min: number;
  readonly max: number;
  readonly unit: 'bytes' | 'ms' | 'hours' | 'MiB' | 'count';
  /** The error code, or the effect, when the limit is reached. */
  readonly over: string;
  readonly meaning: string;
}

function row(unit: LimitRow['unit'], value: number, min: number, max: number, over: string, meaning: string): LimitRow {
  return { unit, value, min, max, over, meaning };
}

const HOUR = 3_600_000;
const DAY = 86_400_000;
const MIB = 1_048_576;
const GIB = 1_073_741_824;

export const LIMITS = {
  maxConnections: row('count', 512, 1, 4_096, '`too_many_connections`', 'connections at once'),
  helloTimeoutMs: row('ms', 10_000, 50, HOUR, '`hello_timeout`', 'from connecting to a good `hello`'),
  maxPeerLookups: row('count', 4, 1, 64, 'nothing', 'nothing, because a lookup of a user never waits'),
  peerLookupTimeoutMs: row('ms', 3_000, 50, HOUR, 'nothing', 'the same'),
  frameTimeoutMs: row('ms', 30_000, 50, HOUR, '`frame_timeout`', 'from the first byte of a frame to its last'),
  replyTimeoutMs: row('ms', 25_000, 50, HOUR, '`unknown_outcome`, `request_timeout`', 'a reply while the disk hangs'),
  pingIntervalMs: row('ms', 10_000, 50, DAY, 'the broker sends `ping`', 'silence of an executor with reelhost.1'),
  pongTimeoutMs: row('ms', 20_000, 50, DAY, '`executor_lost`', 'time to answer a `ping`'),
  maxFrameBytes: row('bytes', MIB, 8_192, 16 * MIB, '`frame_too_large`', 'payload of a frame, Tay v1'),
  extensionMaxFrameBytes: row('bytes', 8 * MIB, 65_536, 16 * MIB, '`frame_too_large`', 'the same with reelhost.1'),
  maxDepth: row('count', 33, 8, 33, '`value_limit`', 'levels in a frame; a leaf counts as a level'),
  maxValues: row('count', 10_000, 64, 1_000_000, '`value_limit`', 'values in a frame, Tay v1'),
  maxKeyBytes: row('bytes', 4_096, 64, 4_096, '`value_limit`', 'one object key'),
  maxIdBytes: row('bytes', 128, 64, 128, '`invalid_…`', 'request, runtime, submission and declaration ids'),
  maxNameBytes: row('bytes', 255, 16, 255, '`invalid_…`', 'task keys and queue names'),
  maxTasksPerMessage: row('count', 256, 1, 4_096, '`invalid_tasks`', 'task keys in one message'),
  maxTasksPerPeer: row('count', 4_096, 1, 1_000_000, '`invalid_tasks`', 'task keys of one connection'),
  maxConcurrency: row('count', 65_535, 1, 65_535, '`invalid_hello`', 'what an executor may declare'),
  maxOutstandingRequests: row('count', 64, 1, 4_096, '`too_many_requests`', 'requests of a connection without reply'),
  maxUnreadBytes: row('bytes', 32 * MIB, MIB, GIB, 'the connection is cut', 'answers its peer does not read'),
  maxUnreadTotalBytes: row(
    'bytes',
    128 * MIB,
    32 * MIB,
    16 * GIB,
    '`buffer_limit`',
    'unfinished frames and unread answers of all connections',
  ),
  maxArgsBytes: row('bytes', 262_144, 2, 16 * MIB, '`capacity`', 'arguments of a job, Tay v1'),
  extensionMaxArgsBytes: row('bytes', 4_259_840, 2, 16 * MIB, '`capacity`', 'the same with reelhost.1'),
  maxResultBytes: row('bytes', 65_536, 4, 16 * MIB, 'the job ends as `result_too_large`', 'a result, Tay v1'),
  extensionMaxResultBytes: row('bytes', 4_259_840, 4, 16 * MIB, 'the same', 'a result with reelhost.1'),
  maxErrorBytes: row('bytes', 8_192, 256, MIB, 'the job ends as `error_too_large`', 'an error object, Tay v1'),
  extensionMaxErrorBytes: row('bytes', 65_536, 256, MIB, 'the same', 'an error object with reelhost.1'),
  defaultTimeoutMs: row('ms', 30_000, 1, 7 * DAY, 'the job ends as `timeout`', 'default timeout of a job'),
  maxTimeoutMs: row('ms', DAY, 1, 7 * DAY, '`invalid_enqueue`', 'maximum timeout of a job, Tay v1'),
  extensionMaxTimeoutMs: row(
    'ms',
    MAX_JOB_TIMEOUT_MS_EXTENSION,
    1,
    MAX_JOB_TIMEOUT_MS_EXTENSION,
    '`invalid_enqueue`',
    'the same with reelhost.1; follows a `max_timeout_ms` that you set',
  ),
  timeoutGraceMs: row('ms', 10_000, 0, HOUR, 'the job ends as `timeout`', 'after it: until an executor must report'),
  defaultRetries: row('count', 0, 0, 65_534, '', 'default retries of a job'),
  maxRetries: row('count', 65_534, 0, 65_534, '`invalid_enqueue`', 'maximum retries of a job'),
  maxInterruptions: row('count', 3, 1, 1_000, '`interrupted_too_often`', 'interruptions before a job fails'),
  queueConcurrency: row('count', 65_535, 1, 65_535, 'jobs wait', 'jobs of one queue that run at once'),
  maxLiveJobs: row('count', 200_000, 1, 10_000_000, '`capacity`', 'unfinished jobs'),
  maxSteps: row('count', 10_000, 1, 100_000, '`step_rejected`', 'steps of one job, nested ones included'),
  maxStepDepth: row('count', 8, 1, 32, '`step_rejected`', 'levels of steps within steps'),
  resumeWindowMs: row('ms', 15_000, 0, DAY, '`executor_lost`', 'how long a lost executor may take to come back'),
  secretsWindowMs: row('ms', 60_000, 0, DAY, '`secrets_lost`', 'how long a job waits for secrets lost by a restart'),
  maxSecretsHeld: row('bytes', 256 * MIB, 0, 16 * GIB, '`capacity`', 'secrets of all unfinished jobs, in memory'),
  sessionGraceMs: row('ms', 8_000, 0, HOUR, '', '`grace_ms` of a `close_session` that names none'),
  maxSessionGraceMs: row('ms', 20_000, 0, HOUR, '`invalid_session`', 'the longest `grace_ms`'),
  maxCancelWaitMs: row('ms', 20_000, 0, HOUR, '`invalid_request`', 'the longest `wait_ms` of a `cancel`'),
  maxSessions: row('count', 4_096, 1, 1_000_000, '`capacity`', 'sessions that are not closed'),
  // This cannot be set below its default, because gateways expect a host to keep the results of the last 256 ops.
  sessionResults: row('count', 256, 256, 100_000, '`job_expired`', 'results kept per session'),
  lostSessionMs: row('ms', DAY, 0, 365 * DAY, '`session_closed`', 'how long a lost session waits to be closed'),
  maxLostSessions: row('count', 256, 0, 1_000_000, '`session_closed`', 'lost sessions; the oldest are closed'),
  maxSchedules: row('count', 10_000, 0, 1_000_000, '`capacity`', 'schedules'),
  maxFirings: row('count', 1_000, 1, 1_000_000, 'they fire later', 'firings of all schedules in a second'),
  endedSchedules: row('count', 1_000, 0, 1_000_000, '`schedule_not_found`', 'cancelled schedules that are remembered'),
  progressIntervalMs: row('ms', 100, 10, HOUR, 'the latest is sent', 'between two `job_progress` of a job'),
  registryIntervalMs: row('ms', 250, 10, HOUR, 'the latest is sent', 'between two `registry_changed`'),
  recentJobs: row('count', 256, 0, 1_000_000, 'read from disk', 'finished jobs in memory'),
  recentBytes: row('bytes', 32 * MIB, 0, 16 * GIB, 'read from disk', 'their arguments and results in memory'),
  residentArgsBytes: row('bytes', 64 * MIB, 0, 16 * GIB, 'read from disk', 'arguments of waiting jobs in memory'),
  retainHours: row('hours', 720, 1, 87_600, '`not_found`', 'hours to keep finished jobs'),
  retainJobs: row('count', 200_000, 0, 100_000_000, '`not_found`', 'finished jobs that are kept'),
  retainMib: row(
    'MiB',
    1_024,
    1,
    1_048_576,
    '`not_found`',
    'journal size above which the oldest finished jobs are removed',
  ),
  maxOutputBytes: row('bytes', 64 * MIB, 1_024, 1_024 * GIB, 'the middle is dropped', 'output of a job'),
  maxStepOutputBytes: row(
    'bytes',
    4 * GIB,
    1_024,
    1_024 * GIB,
    'the step says that it cannot be replayed',
    'standard output of a command step',
  ),
  maxOutputTotalBytes: row(
    'bytes',
    GIB,
    65_536,
    MIB * GIB,
    'the oldest is removed, unless a dependent needs it',
    'output of all jobs',
  ),
  maxWalBytes: row(
    'bytes',
    256 * MIB,
    32 * MIB,
    64 * GIB,
    '`unavailable`',
    'WAL that another process keeps from shrinking',
  ),
  hostReserveBytes: row(
    'bytes',
    256 * MIB,
    0,
    MIB * GIB,
    '`disk_full`',
    'free space on the disk of the state directory below which no new work is taken',
  ),
  spaceReserveBytes: row('bytes', 8 * MIB, MIB, 16 * GIB, '`disk_full`', 'space kept for the moment the disk is full'),
} as const satisfies Readonly<Record<string, LimitRow>>;

export type LimitKey = keyof typeof LIMITS;

/** All current limits: times in ms, sizes in bytes, unless the name has another unit. */
export type Settings = { readonly [Key in LimitKey]: number } & {
  /** Overrides of `queueConcurrency` by queue name. */
  readonly queues: Readonly<Record<string, number>>;
};

const KEYS = Object.keys(LIMITS) as LimitKey[];

/** The name of a limit on the command line and in the documentation. */
export function limitName(key: LimitKey): string {
  return key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

export const LIMIT_KEYS: ReadonlyMap<string, LimitKey> = new Map(KEYS.map((key) => [limitName(key), key]));

/** Space in a frame for everything except arguments, a result or an error. */
export const ENVELOPE_BYTES = 4_096;

/** Each entry `[inner, outer, margin]` requires that the limit `inner` plus `margin` is at most the limit `outer`. */
const NESTED_LIMITS: readonly (readonly [LimitKey, LimitKey, number])[] = [
  ['maxFrameBytes', 'extensionMaxFrameBytes', 0],
  ['extensionMaxFrameBytes', 'maxUnreadBytes', 0],
  ['maxUnreadBytes', 'maxUnreadTotalBytes', 0],
  ['maxArgsBytes', 'maxFrameBytes', ENVELOPE_BYTES],
  ['maxResultBytes', 'maxFrameBytes', ENVELOPE_BYTES],
  ['maxErrorBytes', 'maxFrameBytes', ENVELOPE_BYTES],
  ['extensionMaxArgsBytes', 'extensionMaxFrameBytes', ENVELOPE_BYTES],
  ['extensionMaxResultBytes', 'extensionMaxFrameBytes', ENVELOPE_BYTES],
  ['extensionMaxErrorBytes', 'extensionMaxFrameBytes', ENVELOPE_BYTES],
  ['maxTimeoutMs', 'extensionMaxTimeoutMs', 0],
  ['defaultTimeoutMs', 'maxTimeoutMs', 0],
  ['defaultTimeoutMs', 'extensionMaxTimeoutMs', 0],
  ['maxOutputBytes', 'maxOutputTotalBytes', 0],
  ['defaultRetries', 'maxRetries', 0],
  ['sessionGraceMs', 'maxSessionGraceMs', 0],
];

/**
 * Builds the settings from the limits that the operator has set. An unset limit is raised or lowered as
 * {@link NESTED_LIMITS} requires. Returns an error sentence if two set limits contradict each other. Each value must
 * already be in its range.
 */
export function settingsOf(
  named: Readonly<Partial<Record<LimitKey, number>>>,
  queues: Readonly<Record<string, number>> = {},
): Settings | string {
  const given = KEYS.map((key) => [key, named[key] ?? LIMITS[key].value]);
  const values = Object.fromEntries(given) as Record<LimitKey, number>;
  // A configuration that sets only `max_timeout_ms` limits all connections with it.
  values.extensionMaxTimeoutMs = named.extensionMaxTimeoutMs ?? named.maxTimeoutMs ?? values.extensionMaxTimeoutMs;
  // A configuration that raises only `max_output_bytes` raises the limit for the output of steps too.
  values.maxStepOutputBytes = named.maxStepOutputBytes ?? Math.max(values.maxStepOutputBytes, values.maxOutputBytes);
  for (const [inner, outer, margin] of NESTED_LIMITS) {
    if (values[inner] + margin <= values[outer]) continue;
    if (named[inner] !== undefined && named[outer] !== undefined) {
      const beside = margin === 0 ? '' : ` and ${margin} bytes of envelope`;
      return `${limitName(inner)} = ${values[inner]}${beside} must fit into ${limitName(outer)} = ${values[outer]}`;
    }
    if (named[inner] === undefined) values[inner] = values[outer] - margin;
    else values[outer] = values[inner] + margin;
  }
  for (const key of KEYS) {
    const { min, max } = LIMITS[key];
    if (values[key] < min || values[key] > max) {
      return `${limitName(key)} would have to be ${values[key]}; its range is ${min} to ${max}`;
    }
  }
  return { ...values, queues };
}

export const DEFAULT_SETTINGS = settingsOf({}) as Settings;

/** The largest size of one entry of `hello.resume`, in JSON values and in bytes, if a broker generated its ids. */
const RESUME_ENTRY_VALUES = 5;
const RESUME_ENTRY_BYTES = 256;
const HELLO_VALUES = 32;

/**
 * Returns how many executions fit into the `resume` list of one `hello`. An executor that can resume never gets more
 * jobs at once, so it can list them all after a reconnect.
 */
export function resumableExecutions({ maxValues, maxFrameBytes }: Settings): number {
  const byValues = Math.floor((maxValues - HELLO_VALUES) / RESUME_ENTRY_VALUES);
  const byBytes = Math.floor((maxFrameBytes - ENVELOPE_BYTES) / RESUME_ENTRY_BYTES);
  return Math.max(1, Math.min(MAX_RESUME_ENTRIES, byValues, byBytes));
}

/** Returns the limits for parsing messages, for connections without and with the protocol extension `reelhost.1`. */
export function readingContexts(settings: Settings) {
  const { maxDepth, maxValues, maxKeyBytes, extensionMaxArgsBytes, extensionMaxTimeoutMs } = settings;
  return {
    plain: { extension: false, limits: settings, json: { ...JSON_LIMITS, maxDepth, maxValues, maxKeyBytes } },
    extended: {
      extension: true,
      limits: { ...settings, maxArgsBytes: extensionMaxArgsBytes, maxTimeoutMs: extensionMaxTimeoutMs },
      json: { ...JSON_LIMITS_EXTENSION, maxDepth, maxKeyBytes },
    },
  };
}
