/** What `inspect` shows of waiting jobs and of resources. Times are UTC milliseconds. */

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
  /** For people. It continues "waits for". */
  readonly message: string;
  readonly until?: number;
  /** The jobs in its way, at most ten. */
  readonly jobs?: readonly string[];
  readonly resources?: readonly string[];
}

/** An execution that holds a resource or the whole host. */
export interface HolderView {
  readonly job_id: string;
  readonly task: string;
  /** The name in the policy, or else the runtime id. */
  readonly executor: string;
  readonly pid: number | null;
  readonly count: number;
  readonly since: number;
  /** The job has ended or was requeued, but this work may still run. */
  readonly stopping: boolean;
}

/** A job that is due and needs a resource or the whole host. */
export interface WaiterView {
  readonly job_id: string;
  readonly task: string;
  readonly count: number;
  readonly priority: number;
}

/** Who has something, and who wants it. */
export interface DemandView {
  readonly holders: readonly HolderView[];
  readonly waiting: number;
  /** The first ten, in order. */
  readonly waiters: readonly WaiterView[];
}

/** `data` of `inspect` `resources`. */
export interface ResourcesView {
  readonly resources: readonly (DemandView & {
    readonly name: string;
    readonly capacity: number;
    readonly used: number;
  })[];
  readonly host: DemandView;
}
