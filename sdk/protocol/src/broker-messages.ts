/**
 * Declares the messages of a broker: replies, errors and pushes, as they are on the wire. broker-reader.ts reads them
 * and ignores unknown fields. The files in sdk/conformance/corpus show each message, and a test compares the broker's
 * own messages with them.
 */
import type { ResourceCounts, ResourceUnits, TaskPolicy } from './host-policy.js';
import type { RawJson } from './json/raw.js';
import type { ConnectionMode, EnqueueOptions, ProgressReport } from './request-messages.js';

/** The states a job can be in. Never reorder these: the broker's journal stores the index of a state. */
export const JOB_STATES = [
  'scheduled',
  'available',
  'executing',
  'retryable',
  'completed',
  'discarded',
  'cancelled',
] as const;
export type JobState = (typeof JOB_STATES)[number];

/** A job as `enqueued`, `status` and `cancelled` show it. Times are UTC milliseconds. */
export interface JobView {
  readonly id: string;
  readonly task: string;
  /**
   * The job's arguments, or null if they are too large or too deeply nested for the peer's JSON limits. On `reelhost.1`
   * connections only `status` and the `inspect` of one job include them.
   */
  readonly args?: RawJson;
  readonly state: JobState;
  readonly attempt: number;
  readonly max_attempts: number;
  readonly queue: string;
  readonly scheduled_at: number | null;
  readonly completed_at: number | null;
  /** Holds at most the latest error, with Tay's numeric code and the executor's stored error. */
  readonly errors: readonly JobErrorView[];
  readonly session_id?: string;
  /** Newer Tay clients show this field. It never varies, because this broker journals every job. */
  readonly durability?: 'persistent';
}

/**
 * The jobs and sessions that have ended since the last `jobs_ended` message. It leaves out jobs that belong to a
 * session or are parts of another job.
 */
export interface EndedJobs {
  readonly done: number;
  readonly failed: number;
  readonly cancelled: number;
  /** The ids of the first 32 jobs that are done, the first 32 failed and the first 32 cancelled. */
  readonly job_ids: readonly string[];
  /** The first 1,024 sessions that have closed. The counts above do not include sessions. */
  readonly session_ids: readonly string[];
  /** How many of the `done` jobs completed without running, because of their `run_if`. */
  readonly skipped?: number | undefined;
  /** When the latest of these jobs or sessions ended, in UTC ms. */
  readonly last_ended_at?: number | undefined;
}

/** An entry of `job.errors`. Codes: 1 task failed, 5 timeout, 7 interrupted. */
export interface JobErrorView {
  readonly code: number;
  readonly version: 1;
  readonly type?: string;
  readonly message?: string;
  readonly traceback?: string;
}

/** Why a job did not succeed. */
export interface JobError {
  readonly type: string;
  readonly message: string;
  readonly retryable: boolean;
  /** Further facts from the executor, as it sent them. */
  readonly details?: RawJson;
  readonly traceback?: string;
}

/** A schedule as `scheduled` and `schedule_cancelled` show it. Times are UTC milliseconds. */
export interface ScheduleView {
  readonly id: string;
  readonly task: string;
  readonly kind: 'cron' | 'every';
  readonly timezone: string;
  readonly overlap: 'allow' | 'skip' | 'queue';
  readonly catch_up: 'latest' | 'all';
  readonly next_at: number | null;
  readonly last_at: number | null;
  readonly cancelled_at: number | null;
  /** Grows with each declaration, firing and cancellation. */
  readonly revision?: number;
  readonly active_job_id?: string | null;
}

/** A schedule as `schedules` and `schedule_status` show it. */
export interface DefinedScheduleView extends ScheduleView {
  /** The arguments of each firing. Null if they are too large or too deeply nested for the peer's JSON limits. */
  readonly args: RawJson;
  /** The cron expression, or the interval in milliseconds. */
  readonly expression: string | number;
  readonly options: EnqueueOptions;
}

/** The states of a session. */
export const SESSION_STATES = ['open', 'closing', 'closed', 'lost'] as const;
export type SessionState = (typeof SESSION_STATES)[number];

/** A session and its directory. Times are UTC milliseconds. */
export interface SessionView {
  readonly session_id: string;
  readonly task: string;
  /** Absolute path, mode 0700; gone once the session is closed. */
  readonly dir: string;
  readonly state: SessionState;
  readonly labels: Readonly<Record<string, string>>;
  readonly opened_at: number;
  readonly closed_at: number | null;
  readonly running_job_id: string | null;
  readonly runtime_id: string | null;
}

/** An executor as registry watchers see it. */
export interface RuntimeView {
  /** The executor's name in the host's policy, if it has one. */
  readonly name?: string;
  readonly runtime_id: string;
  readonly mode: Exclude<ConnectionMode, 'client'>;
  readonly software: string | null;
  readonly pid: number | null;
  readonly max_concurrency: number;
  readonly in_flight: number;
  /** Whether the executor speaks `reelhost.1`. */
  readonly extension: boolean;
  /** How long the executor has not answered the broker, or null if it answers. */
  readonly silent_ms: number | null;
  /** Set while the executor is on standby. Its tasks stay registered, and the next job starts it. */
  readonly standby?: 'stopping' | 'stopped' | 'starting';
  /** Set if the owner has paused the executor, or all its tasks, by name. */
  readonly paused?: true;
  readonly tasks: Readonly<Record<string, RuntimeTaskView>>;
}

/** The declaration of one task. */
export interface RuntimeTaskView {
  readonly attributes: RawJson;
  readonly sessions: 'host' | 'pinned';
  readonly idempotent?: true;
  /** The only ops that the executor serves, if it lists them. */
  readonly ops?: readonly string[];
}

/** Free space on the disk of the state directory. */
export interface SpaceView {
  /** Null until the free space has been measured. */
  readonly free_bytes: number | null;
  readonly reserve_bytes: number;
  /** The free space is below the reserve, so the broker takes no new work. */
  readonly low: boolean;
}

interface Base<T extends string> {
  readonly type: T;
  readonly request_id: string;
}

/** The reply to `hello`. The fields after `max_concurrency` are sent only on a `reelhost.1` connection. */
export interface HelloOk extends Base<'hello_ok'> {
  readonly mode: ConnectionMode;
  readonly max_concurrency: number;
  readonly extensions?: readonly string[];
  readonly broker?: { readonly version: string; readonly generation: number; readonly instance: string };
  /** Absolute path of the folder in which all session directories are. */
  readonly sessions_dir?: string;
  /** The broker accepts the field `working`, by which a report says that some of the job's work still runs. */
  readonly accepts_working?: boolean;
  readonly limits?: {
    readonly max_frame_bytes: number;
    readonly max_result_bytes: number;
    readonly max_error_bytes: number;
    readonly max_args_bytes: number;
    readonly max_outstanding_requests: number;
    readonly max_tasks_per_message: number;
    /** The longest timeout that a job may have. */
    readonly max_timeout_ms?: number;
    /** Free space that executors leave on the disk of the sessions. */
    readonly host_reserve_bytes: number;
    /** How much of a job's output is kept. A broker that omits this field does not know the `output` request. */
    readonly max_output_bytes?: number;
  };
  readonly resume?: readonly { readonly execution_id: string; readonly wanted: boolean }[];
}

/** An error; without `request_id` it is the last message of the connection. */
export interface ErrorMessage {
  readonly type: 'error';
  readonly request_id?: string;
  readonly error: WireError;
}

/** The `error` object of an error message. */
export interface WireError {
  readonly code: string;
  readonly message?: string;
  readonly reason?: string;
  /** For `task_failed`, `task_cancelled` and `job_cancelled`: the job's stored error. */
  readonly error?: JobError;
}

/**
 * How a dependency has ended. If its outcome did not fit into the message, both `result_json` and `error` are absent,
 * and the executor must request the outcome.
 */
export interface DependencyView {
  readonly job_id: string;
  readonly state: 'completed' | 'discarded' | 'cancelled';
  /** Whether the dependency did not succeed. It is true even in the state `completed` if the job's program failed. */
  readonly failed: boolean;
  /** The dependency was completed without running, because of its `run_if`. */
  readonly skipped?: boolean;
  /** False if the dependency failed or was cancelled before an executor received it. */
  readonly started?: boolean;
  /**
   * What another user of a shared socket has done to this dependency. The value `dependency` means that such a user was
   * involved only indirectly, in a job that this one depends on.
   */
  readonly foreign?: 'submitted' | 'served' | 'cancelled' | 'dependency';
  /** The exact JSON text of the result. It is sent as a string, so that it adds no nesting levels to the message. */
  readonly result_json?: string;
  readonly error?: JobError;
}

/** The message that tells an executor to run a job. */
export interface Execute extends Base<'execute'> {
  readonly reservation_id: string;
  readonly execution_id: string;
  readonly job_id: string;
  readonly task: string;
  readonly args: RawJson;
  readonly timeout_ms: number;
  /** The job's timeout, if `timeout_ms` was cut to fit a 32-bit timer. `readPush` returns it as `timeout_ms`. */
  readonly full_timeout_ms?: number;
  /**
   * Set if a supervisor replaces the executor when a job keeps running past its timeout. The executor should then keep
   * the job's slot occupied for as long as the work runs, so that the broker can see that it is overdue.
   */
  readonly timeout_enforced?: boolean;
  readonly attempt?: number;
  readonly queue?: string;
  /** Absent if the priority is 0. */
  readonly priority?: number;
  /** The resources that the execution holds until its report. */
  readonly uses?: ResourceCounts;
  /** The units that the execution holds, for each resource that has named units. */
  readonly units?: ResourceUnits;
  /** Set if the units of `gpu` are NVIDIA cards of this host, which it has either found or been told of. */
  readonly cards?: 'found' | 'declared';
  /** The job's dependencies, in the order of the option `after`. Present exactly if `hello` had `after_results`. */
  readonly after?: readonly DependencyView[];
  readonly exclusive?: boolean;
  readonly cwd?: string;
  readonly umask?: number;
  /** Another user of a shared socket has submitted the job. */
  readonly foreign?: boolean;
  /** The job may pin cached sources in its session. */
  readonly may_pin?: boolean;
  /**
   * Set for a step and its parts: the limit of the step's standard output, and the rules that it inherits from its
   * parent job and that job's ancestors.
   */
  readonly step_rules?: Pick<TaskPolicy, 'ignore_pause' | 'cpu_priority'> & {
    readonly max_output_bytes?: number | undefined;
    /** The step runs within an op, and that op flushes to disk the files that the step writes into the session. */
    readonly session_flushed?: boolean | undefined;
    /** An id that is the same for each run of a step. The step's job id changes with each attempt of its parent. */
    readonly stable_id?: string | undefined;
    /** The processes with which the step ends, each unless the file `unless` exists. */
    readonly owners?: readonly { readonly pid: number; readonly unless: string }[] | undefined;
  };
  readonly session_id?: string;
}

/** The message that tells an executor to stop a job. `reason` is sent only on a `reelhost.1` connection. */
export interface CancelExecution extends Base<'cancel_execution'> {
  readonly reservation_id: string;
  readonly execution_id: string;
  readonly reason?: 'cancel' | 'timeout' | 'session_closed';
  /** Kill the job's programs at once, even if an earlier message has given them time to stop. */
  readonly kill?: true;
}

/** The outcome of a watched job. */
export type JobSettled = Base<'job_settled'> & {
  readonly job_id: string;
} & (
    | { readonly state: 'completed'; readonly result: RawJson }
    | { readonly state: 'discarded' | 'cancelled'; readonly error: JobError }
  );

/** Any message of a broker. */
export type BrokerMessage =
  | HelloOk
  | ErrorMessage
  | (Base<'tasks_registered'> & { readonly tasks: readonly string[] })
  | (Base<'tasks_unregistered'> & { readonly tasks: readonly string[] })
  | Base<'heartbeat_ok'>
  | Base<'accepted'>
  | (Base<'ping'> & { readonly ping_id: string })
  | (Base<'enqueued'> & { readonly job_id: string; readonly job: JobView; readonly conflict?: boolean })
  | (Base<'status'> & { readonly status: JobState; readonly job: JobView })
  | (Base<'result'> & { readonly result: RawJson })
  | (Base<'cancelled'> & { readonly status: JobState; readonly job: JobView; readonly stopped?: boolean })
  | (Base<'scheduled'> & { readonly schedule_id: string; readonly schedule: ScheduleView })
  | (Base<'schedule_cancelled'> & { readonly schedule_id: string; readonly schedule: ScheduleView })
  | (Base<'schedule_status'> & { readonly schedule: DefinedScheduleView })
  | (Base<'schedules'> & { readonly schedules: readonly DefinedScheduleView[]; readonly next_cursor: string | null })
  | Execute
  | CancelExecution
  | (Base<'session_opened'> & { readonly session: SessionView })
  | (Base<'session_closed'> & { readonly session: SessionView; readonly stopped: boolean })
  | (Base<'watching'> & { readonly job_ids: readonly string[]; readonly unknown: readonly string[] })
  | (Base<'retried'> & { readonly job_id: string; readonly job: JobView; readonly revived: readonly string[] })
  | (Base<'priority_set'> & { readonly job_id: string; readonly priority: number })
  | (Base<'output_read'> & { readonly job_id: string; readonly parts: RawJson; readonly next_cursor: string | null })
  | (Base<'removed'> & { readonly job_id: string })
  | (Base<'jobs_ended'> & EndedJobs)
  | (Base<'hold_state'> & { readonly state: 'held' | 'wanted' | 'refused'; readonly message: string })
  | (Base<'exit_noted'> & { readonly jobs: number; readonly finished?: number })
  | JobSettled
  | (Base<'job_progress'> & { readonly job_id: string; readonly progress: ProgressReport })
  | (Base<'registry'> & { readonly runtimes: readonly RuntimeView[]; readonly space: SpaceView })
  | (Base<'registry_changed'> & { readonly runtimes: readonly RuntimeView[]; readonly space: SpaceView })
  | (Base<'inspected'> & { readonly what: string; readonly data: RawJson; readonly next_cursor: string | null });
