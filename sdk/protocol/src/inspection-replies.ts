/**
 * Declares and reads the replies of `inspect`. Each shape is both the type that the broker writes and a reader that
 * never throws: a missing or mistyped member becomes empty, and unknown members stay. The readers do not use zod,
 * because it would take longer to load than `reelhost status` runs. Times are UTC milliseconds.
 */

/** Why a job has not started. */
export interface WaitingView {
  readonly reason:
    | 'time'
    | 'retry'
    | 'dependency'
    | 'secrets'
    | 'paused'
    | 'stopping'
    | 'executor'
    | 'slot'
    | 'queue'
    | 'resource'
    | 'host'
    | 'broker';
  /** The reason for people to read. It completes the phrase "waits for". */
  readonly message: string;
  readonly until?: number;
  /** The ids of at most ten jobs that block this job. */
  readonly jobs?: readonly string[];
  readonly resources?: readonly string[];
  /** Describes the deadlock, if the requesting client runs within a job and its wait for this job can never end. */
  readonly endless?: string;
}

type Reader<T> = (value: unknown) => T;
type Fields = Readonly<Record<string, unknown>>;
type Members<Shape> = { readonly [K in keyof Shape]: Shape[K] extends Reader<infer T> ? T : never };

const text: Reader<string> = (value) => (typeof value === 'string' ? value : '');
const number: Reader<number> = (value) => (Number.isFinite(value) ? (value as number) : 0);
const flag: Reader<boolean> = (value) => value === true;
const fields: Reader<Fields> = (value) =>
  typeof value === 'object' && !Array.isArray(value) && value ? { ...value } : {};
const any: Reader<unknown> = (value) => value;

function list<T>(read: Reader<T>): Reader<readonly T[]> {
  return (value) => (Array.isArray(value) ? value.map(read) : []);
}

function record<T>(read: Reader<T>): Reader<Readonly<Record<string, T>>> {
  return (value) => Object.fromEntries(Object.entries(fields(value)).map(([name, each]) => [name, read(each)]));
}

function orNull<T>(read: Reader<T>): Reader<T | null> {
  return (value) => {
    const found = read(value);
    return value !== null && typeof found === typeof value ? found : null;
  };
}

/**
 * Makes the members of a reply optional. It is a named type so that the declaration file keeps the members' comments,
 * which the JSON reference shows.
 */
type OptionalMembers<B extends Record<string, Reader<unknown>>> = {
  readonly [K in keyof B]?: Members<B>[K] | undefined;
};

/** Builds the reader of an object. `optional` has the members that are sometimes absent. */
function object<
  A extends Record<string, Reader<unknown>>,
  B extends Record<string, Reader<unknown>> = Record<never, never>,
>(required: A, optional?: B): Reader<Members<A> & OptionalMembers<B>> {
  return (value) => {
    const found: Record<string, unknown> = fields(value);
    for (const name in required) found[name] = required[name]?.(found[name]);
    for (const name in optional) if (name in found) found[name] = optional[name]?.(found[name]);
    return found as never;
  };
}

const [maybeText, maybeNumber] = [orNull(text), orNull(number)];
const claim = {
  job_id: text,
  task: text,
  /** How many units the job holds or waits for. */
  count: number,
};
const holder = object(
  {
    ...claim,
    executor: text,
    /** The executor's process. Null if it is unknown. */
    pid: maybeNumber,
    /** When the hold began, in Unix milliseconds. */
    since: number,
    /** The holder's job has ended, but its work may still run. */
    stopping: flag,
  },
  {
    /** The names of the held units. */
    units: list(text),
    /** Set if the holder is a resident executor: `loading`, `loaded` or `unloading`. Its `job_id` is empty. */
    resident: text,
  },
);
const demand = {
  holders: list(holder),
  /** The total number of waiters. */
  waiting: number,
  /** The first ten waiters in the queue. */
  waiters: list(object({ ...claim, priority: number })),
};
const resource = object(
  {
    name: text,
    /** How many units the host has. */
    capacity: number,
    /** How many units are held. */
    used: number,
    ...demand,
  },
  {
    /** The names of the resource's units, if they have names. */
    units: list(text),
  },
);
const load = object(
  { executor: text, start_id: text, state: text, units: record(list(text)) },
  {
    /** In the state `overdue`: how long the executor was allowed to load. */
    limit_ms: number,
    /** As in `execute`. */
    cards: text,
  },
);
const card = object({
  /** The card's index in `nvidia-smi`, which is its name as a unit. */
  index: text,
  name: text,
  /** Null if the card reports no size. */
  total_mib: maybeNumber,
  used_mib: maybeNumber,
  /** The part of `used_mib` that belongs to other programs than the host's jobs and executors. */
  foreign_mib: number,
  /** The largest of those programs that `nvidia-smi` lists. */
  foreign_programs: list(object({ pid: number, name: text, mib: maybeNumber })),
  holders: list(
    object({
      /** Empty for a resident executor and for the model relay. */
      job_id: text,
      task: text,
      /** The GiB that it has declared. Null if it holds the whole card. */
      gib: maybeNumber,
    }),
  ),
});
const gpus = object(
  {
    /** The cards provide `gpu` and `gpu_gib`. Otherwise the owner has declared `gpu`. */
    found: flag,
    /** A query is running. */
    asking: flag,
    /** The time since the last query ended. Null before the first has. */
    age_ms: maybeNumber,
    /** The cards as of the last answer. */
    cards: list(card),
  },
  {
    /** Why the last query has failed. */
    fault: text,
    /** Why the last answer had no cards. */
    why_none: text,
    /** The host's `CUDA_VISIBLE_DEVICES`. */
    visible_devices: text,
  },
);
const resources = object({ resources: list(resource), host: object(demand) }, { loads: list(load), gpus });

const stats = object(
  {
    ...{
      version: text,
      /** Grows with each start of a broker on this journal. */
      generation: any,
      uptime_ms: number,
      /** With `full` the journal survives a power cut, and with `normal` only a crash. */
      durability: text,
      connections: number,
      /** The number of executors, including those on standby. */
      runtimes: number,
    },
    ...{
      /** The number of slots in use, over all connected executors. */
      in_flight: number,
      sessions_open: number,
      /** Events since this broker process started. */
      counters: record(number),
      limits: record(any),
    },
    journal: object({
      bytes: number,
      /** The size of SQLite's write-ahead log. */
      wal_bytes: number,
      /** The number of jobs in each of the broker's states. */
      jobs: record(number),
      /** Why the journal cannot be written, so that new work is refused. Null if it can. */
      degraded: orNull(object({ code: text, message: text })),
    }),
  },
  {
    /** The disk of the state directory. */
    space: object({
      /** Null if it is unknown. */
      free_bytes: maybeNumber,
      reserve_bytes: number,
      /** Free space has fallen below the reserve. */
      low: flag,
    }),
    ...{
      /** An exclusive job holds or claims the host. */
      host_taken: flag,
      /** An exclusive job would have to wait, or a session is open. */
      host_busy: flag,
      /** The tasks of jobs that are due and have not started; at most 100. */
      awaited_tasks: list(text),
    },
    /** The pids of connected clients, except those of reelhost, its executors and jobs. Absent if there are none. */
    client_pids: list(number),
    /** Why `nvidia-smi` fails. Absent unless a job waits for its answer. */
    gpu_fault: text,
    /** Waiting parts and steps of other jobs. Absent if there are none. */
    waiting_parts: number,
    /**
     * How many queued jobs would start even during a pause or a stop, because a running job waits for them. Absent if
     * there are none.
     */
    needed_jobs: number,
    /**
     * Like `needed_jobs`, but for `stop --drain`, which also starts the jobs that a script has submitted itself and
     * waits for. Absent if there are none.
     */
    needed_by_drain: number,
    /** The pauses of tasks, executors and queues. Absent if there are none. */
    pauses: list(
      object({
        /** `task`, `executor` or `queue`. */
        kind: text,
        name: text,
        /** The ids of its jobs that have begun and are finishing. */
        running: list(text),
        /** The ids of the running jobs that wait for a step or a job which this pause holds back. */
        scripts: list(text),
      }),
    ),
    /** The same counts as in `journal.jobs` and `counters`, but for steps only. Those totals include the steps. */
    steps: object({ jobs: record(number), counters: record(number) }),
    /** Work that should have stopped, and is overdue or blocks other jobs. Absent if there is none. */
    stuck_work: list(
      object({
        ...{ job_id: text, execution_id: text, task: text, executor: text },
        /** The work's job has ended, or has gone on to another attempt. */
        detached: flag,
        /** The work still runs `stop_sec` after its timeout. This applies only to an executor with `timeout_sec`. */
        overdue: flag,
        /** The work has been stopping for a minute, and jobs wait behind it. */
        blocking: flag,
      }),
    ),
    /** The executors in which three jobs in a row have ended with an unhandled exception. Absent if there are none. */
    spoiled: list(
      object({
        executor: text,
        /**
         * `replacing`, then `replaced`, and `recovered` once a job has succeeded. `failing`: its next process fails too.
         * `in_session`: the process is kept, because it held a session.
         */
        state: text,
        /** When the last of those jobs failed, in Unix milliseconds. */
        at: number,
        job_id: text,
      }),
    ),
    /** Work that holds a slot, but is not among the jobs of a connected executor. */
    held_slots: list(
      object({
        job_id: text,
        task: text,
        executor: text,
        /** The job would run again after a graceful interruption. */
        repeatable: flag,
        /**
         * `starting`: the job's executor is starting from standby. `away`: the executor is disconnected and may still
         * resume the job. `stopping`: the work still runs after a cancel or a timeout.
         */
        reason: text,
      }),
    ),
  },
);

const runtime = object(
  {
    ...{ runtime_id: text, mode: maybeText, software: maybeText, pid: maybeNumber, extension: flag },
    ...{ max_concurrency: number, in_flight: number, tasks: record(object({ attributes: fields })) },
  },
  {
    name: text,
    silent_ms: maybeNumber,
    tasks_omitted: number,
    standby: text,
    paused: flag,
    foreign: flag,
    jobs: list(
      object(
        { job_id: text, task: text, repeatable: flag },
        {
          awaited: flag,
          awaited_by: list(text),
          stalled: flag,
          awaits_queue: flag,
          awaits_own: flag,
          awaits_resume: flag,
        },
      ),
    ),
  },
);

const progress = object({ stage: maybeText, percent: maybeNumber, detail: maybeText, coordinating: flag });
const waiting = object({ reason: text, message: text }, { until: number, endless: text }) as Reader<WaitingView>;
const openStep = object(
  { id: text, step_path: list(text), state: text },
  { started_at: maybeNumber, suspended_since: number, progress, waiting },
);

const job = object(
  {
    ...{ id: text, task: text, state: text, queue: text, attempt: number, max_attempts: number },
    ...{ scheduled_at: maybeNumber, completed_at: maybeNumber, errors: list(object({ type: text })) },
  },
  {
    ...{ created_at: maybeNumber, started_at: maybeNumber, failure: text, op: text, title: text, session_id: text },
    ...{ priority: number, after: list(text), uses: fields, exclusive: flag, cwd: text, umask: number },
    ...{ units: record(list(text)), run_if: text, skipped: flag, foreign: text },
    ...{ suspended_since: number, suspended_ms: number },
    used_units: record(list(text)),
    ...{ args: any, interruptions: number, timeout_ms: number, error: orNull(fields), stopping: flag },
    executor: object({ name: text, software: maybeText, pid: maybeNumber }),
    retried_at: number,
    submitter: text,
    session: object({ state: text, opened_at: maybeNumber, labels: fields }),
    progress,
    waiting,
    name: text,
    parent: text,
    root: text,
    step: text,
    step_path: list(text),
    steps: list(openStep),
    failed_step: object({ id: text, step_path: list(text), failure: text }, { error_type: text }),
    passed: flag,
    stale_after: list(text),
    refused: text,
    changed: flag,
  },
);

const schedule = object(
  {
    ...{ id: text, task: text, kind: text, timezone: text, overlap: text, catch_up: text },
    ...{ next_at: maybeNumber, last_at: maybeNumber, cancelled_at: maybeNumber },
  },
  {
    args: any,
    cron: text,
    every_ms: number,
    options: any,
    last_job_id: maybeText,
    revision: number,
    active_job_id: maybeText,
  },
);

/** The reader for each value of `what`. The reader of sessions checks only their ids. */
export const INSPECT_READERS = {
  ...{ stats, resources, job, jobs: list(job), runtimes: list(runtime), schedules: list(schedule) },
  sessions: list(object({ session_id: text })),
  gpus: orNull(gpus),
  tasks: list(text),
  steps: list(job),
  with_steps: list(text),
};

export type InspectReplies = Members<typeof INSPECT_READERS>;
export type StatsView = InspectReplies['stats'];
export type JobView = InspectReplies['job'];
export type RuntimeView = InspectReplies['runtimes'][number];
export type ScheduleView = InspectReplies['schedules'][number];
/** `data` of `inspect` `resources`. */
export type ResourcesView = InspectReplies['resources'];
/** The host's NVIDIA cards. A host that does not ask `nvidia-smi` has no such view. */
export type GpusView = NonNullable<InspectReplies['gpus']>;
/** The holders and waiters of a resource or of the whole host. `waiters` lists the first ten, in order. */
export type DemandView = ResourcesView['host'];
