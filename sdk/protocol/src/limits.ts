/**
 * Names every limit of the local protocol. Sizes are bytes of UTF-8, durations milliseconds. A broker can change the
 * limits in {@link RequestLimits}. The protocol fixes all others.
 */

/** Limits of the values inside one frame. `Infinity` means that only the frame's size bounds it. */
export interface JsonLimits {
  /** Levels of nesting; the envelope is level 1 and a leaf counts as a level. */
  readonly maxDepth: number;
  /** Values in the whole frame: containers and leaves, keys not counted. */
  readonly maxValues: number;
  /** Bytes of one object key. */
  readonly maxKeyBytes: number;
  /** The digits of one integer literal. Some peers cannot read a longer one. */
  readonly maxIntegerDigits: number;
}

/** The maximum size of a frame's payload on a Tay v1 connection. */
export const MAX_FRAME_BYTES = 1_048_576;
/** The maximum size of a frame's payload on a `reelhost.1` connection. */
export const MAX_FRAME_BYTES_EXTENSION = 8_388_608;
/** Returns how many unparsed bytes a connection may buffer: two frames with their headers. */
export function maxBufferedBytes(maxFrameBytes: number): number {
  return 2 * maxFrameBytes + 8;
}

/** The maximum size of `succeeded.result` as JSON text on a Tay v1 connection. */
export const MAX_RESULT_BYTES = 65_536;
/** The maximum size of `failed.error` as JSON text on a Tay v1 connection. */
export const MAX_ERROR_BYTES = 8_192;
/**
 * The maximum size of `succeeded.result` as JSON text on a `reelhost.1` connection: 4 MiB, plus space for the fields
 * around the content.
 */
export const MAX_RESULT_BYTES_EXTENSION = 4_194_304 + 65_536;
/** The maximum size of `failed.error` as JSON text on a `reelhost.1` connection. */
export const MAX_ERROR_BYTES_EXTENSION = 65_536;
/** The maximum size of `failed.error.details` as JSON text. */
export const MAX_ERROR_DETAILS_BYTES = 16_384;
/** The maximum length of `failed.error.type`. */
export const MAX_ERROR_TYPE_BYTES = 128;
/** The maximum size of a job's `args` as JSON text on a Tay v1 connection. */
export const MAX_ARGS_BYTES = 262_144;

/**
 * The maximum size of a job's `args` as JSON text on a `reelhost.1` connection: 4 MiB, plus space for the fields around
 * the content.
 */
export const MAX_ARGS_BYTES_EXTENSION = 4_194_304 + 65_536;

/** The maximum length of request, runtime, submission, declaration, reservation and execution ids. */
export const MAX_ID_BYTES = 128;
/** The maximum length of a message's `type`. */
export const MAX_TYPE_BYTES = 64;
/** The maximum length of a task key or queue name. */
export const MAX_KEY_BYTES = 255;
/** The maximum length of `stderr` in `executor_exited`. */
export const MAX_EXIT_STDERR_BYTES = 4096;
/** The maximum number of task keys in one `register_tasks` or `unregister_tasks`. */
export const MAX_TASKS_PER_MESSAGE = 256;
/** The largest `max_concurrency` that an executor may declare in `hello`. */
export const MAX_CONCURRENCY = 65_535;
/** How many requests of one connection may wait for their replies. */
export const MAX_OUTSTANDING_REQUESTS = 64;
/**
 * A broker accepts at least this many simultaneous connections to one socket, unless it is configured to accept fewer.
 */
export const MAX_CONNECTIONS = 128;
/** The maximum length of a Unix socket's path. Every supported system accepts a path of this length. */
export const MAX_SOCKET_PATH_BYTES = 100;
/**
 * The suffix that turns a shared socket's path into that of the owner's socket. The longest path plus this suffix still
 * fits the 103 bytes that macOS allows for a socket's path.
 */
export const OWNER_SOCKET_SUFFIX = '.me';

/** `timeout_ms` when a job asks for none. */
export const DEFAULT_JOB_TIMEOUT_MS = 30_000;
/** The largest `timeout_ms`: a day. */
export const MAX_JOB_TIMEOUT_MS = 86_400_000;
/** The largest `timeout_ms` on a `reelhost.1` connection: 100 years, which stands for no limit. */
export const MAX_JOB_TIMEOUT_MS_EXTENSION = 3_153_600_000_000;
/** The largest `retries`. */
export const MAX_RETRIES = 65_534;
/** The queue of a job that names none. */
export const DEFAULT_QUEUE = 'default';
/** The maximum length of a cron expression. */
export const MAX_CRON_BYTES = 256;

/** The highest `priority`. Its negative is the lowest. */
export const MAX_PRIORITY = 1_000_000;
/** The maximum number of job ids in the option `after`. */
export const MAX_DEPENDENCIES = 1_024;
/** The maximum length of the option `cwd`. */
export const MAX_CWD_BYTES = 4_096;
/** The maximum length of the option `step`. */
export const MAX_STEP_NAME_BYTES = 128;
/** The maximum length of the option `name`. */
export const MAX_JOB_NAME_BYTES = 255;
/** The maximum number of resources in the option `uses`. */
export const MAX_USED_RESOURCES = 32;
/** The maximum number of units of one resource. */
export const MAX_RESOURCE_COUNT = 1_000_000;
/** The maximum number of named units of one resource. */
export const MAX_NAMED_UNITS = 256;
/** The maximum number of entries in `hold.waiters`. */
export const MAX_HOLD_WAITERS = 1_024;
/** The longest `hello.max_silence_ms`: a day. */
export const MAX_SILENCE_MS = 86_400_000;

/** The maximum length of `hello.software`. */
export const MAX_SOFTWARE_BYTES = 128;
/** The maximum number of entries in `hello.resume`. */
export const MAX_RESUME_ENTRIES = 1_024;
/** The maximum size of `declarations.<task>.attributes` as JSON text. */
export const MAX_ATTRIBUTES_BYTES = 16_384;
/** The maximum number of entries in each of `declarations.<task>.ops` and `declarations.<task>.idempotent_ops`. */
export const MAX_TASK_OPS = 256;
/** The maximum size of `open_session.labels` as JSON text. */
export const MAX_LABELS_BYTES = 4_096;
/** The maximum number of job ids in one `watch` or `inspect` request. */
export const MAX_WATCHED_JOBS = 1_024;
/** The prefix of a string in a job's arguments that stands for a secret. The secret's name follows it. */
export const SECRET_PREFIX = 'reelhost-secret:';
/**
 * The maximum number of entries in `enqueue.secrets`. It is high, because one message from a gateway may restore a
 * whole workspace, with a secret URL for each file.
 */
export const MAX_SECRETS = 16_384;
/** The maximum total size of the names and values in `enqueue.secrets`. */
export const MAX_SECRETS_BYTES = 4_194_304;
/** The maximum size of `progress.progress` as JSON text. */
export const MAX_PROGRESS_BYTES = 4_096;
/** `close_session.grace_ms` when none is given. */
export const DEFAULT_CLOSE_GRACE_MS = 8_000;
/** The longest `close_session.grace_ms`. */
export const MAX_CLOSE_GRACE_MS = 20_000;
/** The longest `cancel.wait_ms`. */
export const MAX_CANCEL_WAIT_MS = 20_000;
/** `inspect.limit` when none is given. */
export const DEFAULT_INSPECT_LIMIT = 100;
/** The largest `inspect.limit`. */
export const MAX_INSPECT_LIMIT = 500;
/** The maximum length of a cursor of `inspect`. */
export const MAX_CURSOR_BYTES = 512;

/** The value limits of a Tay v1 frame. Tay's engine accepts only 32 levels, but its own client sends 33. */
export const JSON_LIMITS: JsonLimits = { maxDepth: 33, maxValues: 10_000, maxKeyBytes: 4_096, maxIntegerDigits: 4_300 };
/** The value limits of a `reelhost.1` frame. Only the frame's size limits the number of values. */
export const JSON_LIMITS_EXTENSION: JsonLimits = { ...JSON_LIMITS, maxValues: Number.POSITIVE_INFINITY };

/** The limits of one value inside a Tay v1 message. They leave one level and ten values for the message itself. */
export const VALUE_LIMITS: JsonLimits = { ...JSON_LIMITS, maxDepth: 32, maxValues: 9_990 };
/** The limits of one value inside a `reelhost.1` message. */
export const VALUE_LIMITS_EXTENSION: JsonLimits = { ...JSON_LIMITS_EXTENSION, maxDepth: 32 };

/**
 * The limits of Tay's engine, which accepts one level less than our broker and disconnects a peer that exceeds them.
 */
export const TAY_JSON_LIMITS: JsonLimits = { ...JSON_LIMITS, maxDepth: 32 };
export const TAY_VALUE_LIMITS: JsonLimits = { ...VALUE_LIMITS, maxDepth: 31 };

/** The limits of requests that a broker can change. */
export interface RequestLimits {
  /** The maximum length of request, runtime, submission, declaration, reservation and execution ids. */
  readonly maxIdBytes: number;
  /** The maximum length of a task key or queue name. */
  readonly maxNameBytes: number;
  readonly maxTasksPerMessage: number;
  readonly maxConcurrency: number;
  /**
   * The maximum size of a schedule's arguments. The size of the arguments of `enqueue` is checked by the broker, not by
   * `parseRequest`.
   */
  readonly maxArgsBytes: number;
  readonly defaultTimeoutMs: number;
  readonly maxTimeoutMs: number;
  readonly defaultRetries: number;
  readonly maxRetries: number;
  readonly sessionGraceMs: number;
  readonly maxSessionGraceMs: number;
  readonly maxCancelWaitMs: number;
}

/** The default limits of requests on a Tay v1 connection. */
export const REQUEST_LIMITS: RequestLimits = {
  maxIdBytes: MAX_ID_BYTES,
  maxNameBytes: MAX_KEY_BYTES,
  maxTasksPerMessage: MAX_TASKS_PER_MESSAGE,
  maxConcurrency: MAX_CONCURRENCY,
  maxArgsBytes: MAX_ARGS_BYTES,
  defaultTimeoutMs: DEFAULT_JOB_TIMEOUT_MS,
  maxTimeoutMs: MAX_JOB_TIMEOUT_MS,
  defaultRetries: 0,
  maxRetries: MAX_RETRIES,
  sessionGraceMs: DEFAULT_CLOSE_GRACE_MS,
  maxSessionGraceMs: MAX_CLOSE_GRACE_MS,
  maxCancelWaitMs: MAX_CANCEL_WAIT_MS,
};
/** The default limits of requests on a `reelhost.1` connection. */
export const REQUEST_LIMITS_EXTENSION: RequestLimits = {
  ...REQUEST_LIMITS,
  maxArgsBytes: MAX_ARGS_BYTES_EXTENSION,
  maxTimeoutMs: MAX_JOB_TIMEOUT_MS_EXTENSION,
};
/** The maximum number of entries in `succeeded.leftovers`. */
export const MAX_LEFTOVER_PERIODS = 16;
