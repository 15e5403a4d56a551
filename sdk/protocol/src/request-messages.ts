/** Declares the messages of clients and executors, as `parseRequest` (request-reader.ts) returns them. */

import type { ResourceCounts, ResourceUnits } from './host-policy.js';
import type { GivenLabels } from './job-labels.js';
import type { RawJson } from './json/raw.js';
import type { ReportedFacts } from './progress-facts.js';

/** The name of the extension in `hello.extensions`. */
export const EXTENSION = 'reelhost.1';

/** The kinds of peers. */
export type ConnectionMode = 'client' | 'embedded' | 'worker';

interface Base<T extends string> {
  readonly type: T;
  readonly request_id: string;
}

/** An execution that a reconnecting executor still runs or has to report. */
export interface ResumeEntry {
  readonly execution_id: string;
  readonly reservation_id: string;
  readonly job_id: string;
  readonly state: 'running' | 'finished';
}

/** The first request. */
export interface Hello extends Base<'hello'> {
  readonly mode: ConnectionMode;
  readonly runtime_id: string;
  /** 0 for a client, 1..65,535 otherwise. */
  readonly max_concurrency: number;
  readonly extensions?: readonly string[];
  /** The peer's process id, in its own PID namespace. */
  readonly pid?: number;
  /** Identifies the PID namespace on Linux: the boot id, a slash, and the target of `/proc/self/ns/pid`. */
  readonly pid_namespace?: string;
  /** A random id that the peer chooses once per process. */
  readonly instance_id?: string;
  readonly software?: string;
  /** How many jobs may wait at the executor, in addition to the `max_concurrency` that run. */
  readonly prefetch?: number;
  /** How long the executor may leave pings unanswered while it has a job. */
  readonly max_silence_ms?: number;
  /** The executor wants the outcomes of a job's dependencies in `execute`. */
  readonly after_results?: boolean;
  /** The job that has started this client, and so waits for the jobs that the client watches. */
  readonly within_job?: string;
  /** The job `within_job` waits only for a limited time, so its wait never counts as part of a deadlock. */
  readonly timed_wait?: boolean;
  /**
   * Normally a queued job may start during a pause or a stop if a running job waits for it. This flag turns that off
   * for the jobs that `within_job` waits for through this client. The policy's `starts_own_jobs` makes an exception for
   * the jobs that `within_job` has submitted itself.
   */
  readonly passive_wait?: boolean;
  /** The running job for which this client enqueues and retries jobs, even if it does not wait. Default: `within_job`. */
  readonly from_job?: string;
  /** The client's parent process, if that is a shell. */
  readonly shell_pid?: number;
  /** The steps that this client requests are killed if its process, which `pid` names, dies. */
  readonly owns_steps?: boolean;
  readonly resume?: readonly ResumeEntry[];
}

/** The declaration of one task. */
export interface TaskDeclaration {
  readonly attributes: RawJson;
  /**
   * The only values of `args.op` that the executor serves. With null it serves every op that no other executor lists.
   */
  readonly ops: readonly string[] | null;
  readonly sessions: 'host' | 'pinned';
  readonly idempotent: boolean;
  readonly idempotent_ops: readonly string[];
}

/** Registers an executor's tasks. `declarations` is read only on a `reelhost.1` connection. */
export interface RegisterTasks extends Base<'register_tasks'> {
  readonly tasks: readonly string[];
  readonly declarations?: Readonly<Record<string, TaskDeclaration>>;
}

/** The options of `enqueue` and `schedule`, defaults filled in. */
export interface EnqueueOptions extends GivenLabels {
  readonly id?: string;
  readonly submission_id?: string;
  /** From `delay` (seconds) or `delay_ms`. */
  readonly delay_ms?: number;
  /** The earliest start, in UTC milliseconds. With a time in the past, the job is due at once. */
  readonly run_at?: number;
  readonly retries: number;
  /**
   * Set if the request specified `retries` with the same value as the broker's default. The flag tells this from an
   * omitted `retries`, because only a specified value overrides the task's `retries`.
   */
  readonly explicit_retries?: boolean;
  /** From `timeout` (seconds) or `timeout_ms`. */
  readonly timeout_ms: number;
  readonly queue: string;
  /** Names a service that the job needs. While one such job finds the service unavailable, the others wait. */
  readonly availability_key?: string;
  /** Extension: a job with a higher priority runs first. Absent if the priority is 0. */
  readonly priority?: number;
  /** Extension: the ids of the jobs that must end first, without duplicates. */
  readonly after?: readonly string[];
  /**
   * Extension: with `failure` the job runs only if a job of `after` has failed, and with `always` whatever their
   * outcome. By default it runs only if all have succeeded.
   */
  readonly run_if?: 'failure' | 'always';
  /** Extension: the resources that the job holds while it runs. */
  readonly uses?: ResourceCounts;
  /** Extension: nothing else runs beside the job. */
  readonly exclusive?: boolean;
  /** Extension: the directory against which the executor resolves relative paths. */
  readonly cwd?: string;
  /** Extension: the umask for the job's files. */
  readonly umask?: number;
  /** Extension: the running job of which this is a step. */
  readonly parent?: string;
  /** Extension: the step's name, unique within one attempt of `parent`. */
  readonly step?: string;
  /**
   * Extension: a text, such as a digest, that identifies a step's inputs other than its task and arguments. The broker
   * replays the step only if this text is unchanged.
   */
  readonly fingerprint?: string;
}

/** The request to enqueue a job. */
export interface Enqueue extends Base<'enqueue'> {
  readonly task: string;
  /** The text of a JSON object. */
  readonly args: RawJson;
  readonly options: EnqueueOptions;
  readonly session_id?: string;
  readonly watch?: boolean;
  readonly secrets?: Readonly<Record<string, string>>;
}

/** Declares a schedule. */
export interface Schedule extends Base<'schedule'> {
  readonly task: string;
  readonly args: RawJson;
  /** Exactly one of `cron` and `every_ms` is set. */
  readonly cron?: string;
  /** From `every: {seconds|minutes|hours|days}`. */
  readonly every_ms?: number;
  readonly timezone: string;
  /** The offset of `timezone`, in minutes east of UTC. It is 0 if `zone` is set. */
  readonly offset_minutes: number;
  /** Extension: `timezone`, if it is an IANA name. */
  readonly zone?: string;
  readonly overlap: 'allow' | 'skip' | 'queue';
  readonly catch_up: 'latest' | 'all';
  readonly delay_ms?: number;
  readonly start_at?: number;
  /** Keeps the time of the next firing, if this schedule replaces one with the same interval or cron times. */
  readonly keep_times?: boolean;
  readonly declaration_id?: string;
  readonly options: EnqueueOptions;
}

/** How far a running job is. */
export interface ProgressReport extends ReportedFacts {
  readonly stage: string;
  /** 0..100; absent when unknown. */
  readonly percent?: number;
  readonly detail?: string;
  /** The work is suspended. Its time limit stops counting until a report arrives without this field. */
  readonly held?: boolean;
  /** The executor is stopping, and ends the job's programs. A step whose owner then dies keeps its time to save. */
  readonly ending?: boolean;
  /**
   * From now on the job only waits for other jobs, and frees its slot and resources. The executor must repeat this
   * report every few seconds.
   */
  readonly coordinating?: boolean;
  /**
   * With `coordinating`: the job is doing work of its own for a while, so no exclusive job may start. The executor
   * sends a new integer for each such period of work.
   */
  readonly busy?: number;
  /** Frames that an encode has written. */
  readonly frame?: number;
  /**
   * Set by the broker, with `coordinating`: what blocks the job's own work or all its parts. The text completes the
   * phrase "waiting for".
   */
  readonly waiting?: string;
}

interface ExecutionRef {
  readonly reservation_id: string;
  readonly execution_id: string;
}

interface OutcomeRef extends ExecutionRef {
  /**
   * Extension: the job has its outcome, but some of its work still runs. The job keeps its slot and resources until the
   * report is repeated without this field.
   */
  readonly working?: boolean;
}

/** Reports that a job is running. */
export type Started = Base<'started'> & ExecutionRef;
/** Reports a job's result. */
export type Succeeded = Base<'succeeded'> &
  OutcomeRef & {
    readonly result: RawJson;
    /**
     * Extension: the periods in which processes outlived a program of the job. The broker uses them to detect steps
     * that the job did not wait for.
     */
    readonly leftovers?: readonly LeftoverPeriod[];
  };

/** The period from the exit of a job's program until the processes that it had started were gone, in UTC ms. */
export interface LeftoverPeriod {
  readonly since: number;
  readonly until: number;
  /** The executor has killed some of these processes. */
  readonly killed: boolean;
  /** When the executor first signalled these processes. If absent, that may have been at any time in the period. */
  readonly signalled?: number;
}

/** Reports that a job failed. */
export type Failed = Base<'failed'> & OutcomeRef & { readonly error: FailureReport };

/** The `error` of `failed`. At least one of `type`, `message`, `traceback` is present. */
export interface FailureReport {
  readonly type?: string;
  readonly message?: string;
  /** From `traceback`, or else from `stack`. */
  readonly traceback?: string;
  /** Why the executor refused to run the job, such as `over_capacity`. Tay's Node client sets it. */
  readonly code?: string;
  /** Extension: whether the same work may succeed if it is enqueued again. The default is false. */
  readonly retryable?: boolean;
  /** Extension: the job ends now, even with retries left. */
  readonly final?: boolean;
  /** Extension: further facts about the failure, as an object of at most 16 KiB. */
  readonly details?: RawJson;
  /** Set by an executor that has stopped the job because of `cancel_execution`. */
  readonly cancelled?: boolean;
}

/** What `inspect` can show. */
export const INSPECTABLE = [
  'stats',
  'jobs',
  'job',
  'sessions',
  'session',
  'runtimes',
  'schedules',
  'resources',
  'gpus',
  'tasks',
  'steps',
  'with_steps',
] as const;
/** A thing that `inspect` can show. */
export type Inspectable = (typeof INSPECTABLE)[number];

/** Asks for a page of the broker's state. */
export interface Inspect extends Base<'inspect'> {
  readonly what: Inspectable;
  readonly id?: string;
  readonly limit: number;
  readonly cursor?: string;
  readonly state?: string;
  /** Only jobs of these tasks. */
  readonly tasks?: readonly string[];
  /** Only jobs of this queue. */
  readonly queue?: string;
  /** The jobs to check for steps, if `what` is `with_steps`. */
  readonly job_ids?: readonly string[];
  /** Leaves out the jobs that belong to another job, such as steps and the parts of a chunked encode. */
  readonly top_level?: boolean;
}

/** Any message of a client or executor. */
export type Request =
  | Hello
  | RegisterTasks
  | (Base<'unregister_tasks'> & { readonly tasks: readonly string[] })
  | Base<'heartbeat'>
  | Base<'register_schedules'>
  | (Base<'pong'> & { readonly ping_id: string })
  | Enqueue
  | (Base<'status'> & { readonly job_id: string })
  | (Base<'result'> & { readonly job_id: string })
  | (Base<'cancel'> & {
      readonly job_id: string;
      readonly wait_ms: number;
      readonly if_waiting?: boolean;
      readonly cancel_id?: string;
      readonly undelivered?: boolean;
      /** With `undelivered`: the name of a step that has no job, because the host could not store it. */
      readonly step?: string;
    })
  | Schedule
  | (Base<'cancel_schedule'> & { readonly schedule_id: string })
  | (Base<'schedule_status'> & { readonly schedule_id: string })
  /** `cursor` is the id after which the page begins. */
  | (Base<'schedules'> & { readonly limit: number; readonly cursor?: string })
  | Started
  | Succeeded
  | Failed
  | (Base<'open_session'> & {
      readonly session_id: string;
      readonly task: string;
      readonly labels: Readonly<Record<string, string>>;
    })
  | (Base<'close_session'> & { readonly session_id: string; readonly grace_ms: number; readonly reason?: string })
  | (Base<'watch'> & { readonly job_ids: readonly string[] })
  | (Base<'interrupted'> & ExecutionRef)
  | (Base<'progress'> & ExecutionRef & { readonly progress: ProgressReport })
  /** `data` is base64. `offset` counts the bytes that the execution has printed before, on both streams. */
  | (Base<'output'> &
      ExecutionRef & { readonly stream: 'stdout' | 'stderr'; readonly offset: number; readonly data: string })
  /** Subscribes to the executors and their tasks. Only tasks whose key begins with `task_prefix` are shown. */
  | (Base<'watch_registry'> & { readonly task_prefix: string })
  | (Base<'retry'> & { readonly job_id: string })
  | (Base<'set_priority'> & { readonly job_id: string; readonly priority: number })
  /** An empty `cursor` is the start of the job's output. */
  | (Base<'read_output'> & { readonly job_id: string; readonly cursor: string })
  | (Base<'remove'> & { readonly job_id: string })
  /** Repeating the request with the same `submission_id` creates no second job. */
  | (Base<'run_schedule'> & { readonly schedule_id: string; readonly submission_id: string | undefined })
  /**
   * Subscribes to the ends of jobs. With `since`, in UTC ms, the broker also reports the jobs that have ended from then
   * on and are still in its memory.
   */
  | (Base<'watch_ends'> & { readonly since: number | undefined; readonly missed_since?: number | undefined })
  | Base<'reload_policy'>
  /** Reserves resources for a client's own work. Waiting jobs show `name` as their blocker. */
  | (Base<'hold'> & {
      readonly hold_id: string;
      readonly name: string;
      readonly uses: ResourceCounts;
      readonly units: ResourceUnits;
      readonly timeout_ms: number;
      readonly waits?: boolean;
      readonly waiters?: readonly number[];
      readonly pid: number | undefined;
      readonly pid_namespace: string | undefined;
    })
  | (Base<'release'> & { readonly hold_id: string })
  /** A supervisor's notice that an executor has exited. `reason` completes a sentence that starts "executor NAME". */
  | (Base<'executor_exited'> & { readonly name: string; readonly reason: string; readonly stderr?: string })
  | Inspect;

/** The type names of all requests. */
export type RequestType = Request['type'];

/** The shape of a session id. */
export const SESSION_ID = /^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/;
