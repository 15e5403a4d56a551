/**
 * A job, its states and its possible errors. Tay's local executor protocol v1, sections 3.2 and 3.4. The core owns the
 * mutable job object. The journal only reads it, when a batch is committed.
 */

import { type EnqueueOptions, type JobState, partsQueue } from '@reelhost/protocol';
import type { AllLabels, DependencyView, ResourceUnits, Submitter } from '@reelhost/protocol/internal';
import { type Needs, needsOf } from './needs.js';
import type { RunClock } from './run-clock.js';
import type { StepLedger } from './step-ledger.js';
import type { StepTerms, UndeliveredStep } from './step-record.js';
import type { Suspension } from './suspension.js';
import type { Timer } from './timers.js';

/** A JSON text exactly as a peer wrote it. Never parsed, never re-encoded. */
export type JsonText = string;

/**
 * All allowed transitions of a job. `executing → available` requeues a job without counting the attempt, for example
 * when its executor refuses it. A job that is completed before it executes was skipped.
 */
export const JOB_TRANSITIONS: Readonly<Record<JobState, readonly JobState[]>> = {
  scheduled: ['available', 'cancelled', 'discarded', 'completed'],
  available: ['executing', 'cancelled', 'discarded', 'completed', 'scheduled'],
  executing: ['completed', 'retryable', 'discarded', 'cancelled', 'available'],
  retryable: ['available', 'cancelled', 'discarded'],
  completed: [],
  discarded: [],
  cancelled: [],
};

/** Tay's numeric error codes, as `job.errors[].code` shows them. An error that is not listed has `TASK_FAILED`. */
export const TASK_FAILED = 1;
export const TAY_ERROR_CODES: Record<string, number> = { timeout: 5, executor_lost: 7, interrupted_too_often: 7 };

/** Why a job failed, from its executor or the broker. `details` is raw JSON text. */
export interface JobError {
  readonly type: string;
  readonly message: string;
  readonly retryable: boolean;
  readonly traceback?: string | undefined;
  /**
   * The last lines of an executor that has died, or the failure of a private dependency. Only the host's owner sees
   * them, see jobs/ownership.ts.
   */
  readonly stderr?: string | undefined;
  readonly details?: string | undefined;
  readonly code: number;
}

/**
 * The rules for one execution, from the policy and the executor's declarations. They are stored, because they must
 * still apply while the executor is disconnected.
 */
export interface ExecutionTerms {
  /** The executor's name in the policy. */
  readonly name: string | null;
  /** The name and version that the executor has given in `hello`. Absent in a journal of 0.16.0 or earlier. */
  readonly software?: string | undefined;
  /** How long the executor may be silent; 0 for the broker's default. */
  readonly silenceMs: number;
  /**
   * Whether an interruption of this execution is treated as an orderly stop, which does not count towards
   * `max_interruptions`. This is true while the executor drains. It is also true for a prefetched job that had not
   * started when its executor was lost.
   */
  readonly excused: boolean;
  readonly needs: Needs | null;
  /** The executor's identity; see identity.ts. Null in a journal of 0.2.0 or earlier. */
  readonly identity: string | null;
  /** The fingerprint of the executor's process, which distinguishes it from a later one with the same pid. */
  readonly mark: string | null;
  /**
   * This execution's timeout, and how long it may then take to stop. Set only if the owner has capped the timeouts of
   * the executor's jobs.
   */
  readonly limit?: { readonly timeoutMs: number; readonly stopMs: number } | undefined;
  /** Whether the work can keep running after its executor has died, as a container does. */
  readonly outlives: boolean;
  /**
   * The named resource units, such as GPU `0`, that the `execute` message assigned. The run never gains further units,
   * so `needs` may count more after a reload of the policy. See sharing/units.ts.
   */
  readonly units?: ResourceUnits | undefined;
  /**
   * Set if this step borrows its resources from an enclosing job. Lists the id of the lending execution, then the id of
   * that execution's own lender, and so on. See steps/lending.ts.
   */
  readonly lenders?: readonly string[] | undefined;
  /**
   * The id of the parent job's execution, if this job is a step or a part of a step. The parent keeps its hold until
   * this execution has stopped.
   */
  readonly parent?: string | undefined;
  /** Set once the execution has released its resources to wait for other jobs. See sharing/coordinators.ts. */
  readonly hasCoordinated?: true | undefined;
  /**
   * Set if the executor has reported the job's success or failure with `working: true`, which means that some work is
   * still running. The executor sends a second report when that work has ended.
   */
  readonly hasOutcome?: true | undefined;
}

export const NO_TERMS: ExecutionTerms = {
  name: null,
  silenceMs: 0,
  excused: false,
  needs: null,
  identity: null,
  mark: null,
  outlives: false,
};

/** The part of an execution that the journal stores. */
export interface StoredExecution {
  readonly executionId: string;
  readonly runtimeId: string;
  /** The executor's pid on this host; null if the broker has not found its process. */
  readonly pid: number | null;
  /** The executor speaks `reelhost.1`: it receives timeouts and can resume. */
  readonly extension: boolean;
  readonly idempotent: boolean;
  readonly startedAt: number;
  /** How much of its timeout the execution has used. Null in a journal of 0.2.0 or earlier. */
  readonly clock: RunClock | null;
  readonly terms: ExecutionTerms;
}

/** The executor that has run an execution. `name` is its name in the policy, or else its runtime id. */
export interface ExecutorLabel {
  readonly name: string;
  readonly software: string | null;
  readonly pid: number | null;
}

export function executorLabelOf({ runtimeId, pid, terms }: StoredExecution): ExecutorLabel {
  return { name: terms.name ?? runtimeId, software: terms.software ?? null, pid };
}

/** Derives the reservation id from the execution id, because Tay's protocol requires both. */
export function reservationOf(executionId: string): string {
  return `r.${executionId}`;
}

/** The settings with which a job was submitted. Submitting the same id and settings again creates no second job. */
export interface JobDefinition {
  readonly task: string;
  readonly queue: string;
  readonly maxAttempts: number;
  /** Whether `maxAttempts` comes from the task's `retries`, because the submitter has set none. */
  readonly hasTaskRetries?: boolean | undefined;
  readonly timeoutMs: number;
  /** The requested delay in ms, or null. A repeated request is compared by this delay, not by the resulting time. */
  readonly delayMs: number | null;
  /** The start time that the submitter has requested, in UTC ms, or null. */
  readonly runAt: number | null;
  readonly sessionId: string | null;
  readonly priority: number;
  /** Ids of the jobs that must end first, in the submitter's order. */
  readonly after: readonly string[];
  /** Which outcomes of the jobs in `after` let this job run. If it is undefined, they must all succeed. */
  readonly runIf?: EnqueueOptions['run_if'];
  readonly needs: Needs | null;
  readonly cwd: string | null;
  readonly umask?: number | undefined;
  /** Names an external service that the job needs. See outages.ts. */
  readonly availabilityKey?: string | undefined;
}

export const NO_DEPENDENCIES: readonly string[] = [];

/** The definition of a job with these options. A job of a session is never retried. */
export function definitionOf(task: string, options: EnqueueOptions, sessionId: string | null): JobDefinition {
  return {
    task,
    queue: options.parent === undefined ? options.queue : partsQueue(options.parent),
    maxAttempts: sessionId === null ? options.retries + 1 : 1,
    timeoutMs: options.timeout_ms,
    delayMs: options.delay_ms ?? null,
    runAt: options.run_at ?? null,
    sessionId,
    priority: options.priority ?? 0,
    after: options.after ?? NO_DEPENDENCIES,
    runIf: options.run_if,
    needs: needsOf(options),
    cwd: options.cwd ?? null,
    umask: options.umask,
    availabilityKey: sessionId === null ? options.availability_key : undefined,
  };
}

/** The secrets of a job by name. docs/reference/local-protocol.md, Secrets. */
export interface Secrets {
  readonly values: Readonly<Record<string, string>>;
  /** The total length of the secrets' names and values in UTF-16 units, including secrets that no argument uses. */
  readonly held: number;
  /** How many UTF-16 units the arguments grow by when the secrets are inserted. */
  readonly growth: number;
}

/** How a user other than the host's owner has influenced a job, for example by submitting or running it. */
export type ForeignPart = NonNullable<DependencyView['foreign']>;

/**
 * A job's first submitter and its labels. They are kept out of `JobDefinition`, so that the same request from another
 * client still counts as the same job.
 */
export type JobOrigin = AllLabels & { readonly submitter: Submitter };

/**
 * The mutable state of a job. The defaults are those of a new job that can run at once; a stored row overrides them.
 */
export class Job {
  state: JobState = 'available';
  /** Number of the current or last attempt, 0 before the first. */
  attempt = 0;
  /** How many attempts were made before the last `retry` request. They do not count against `maxAttempts`. */
  spentAttempts = 0;
  /** UTC ms of the last `retry` request. */
  retriedAt: number | undefined = undefined;
  interruptions = 0;
  /**
   * Counts how often the executor was stopped from outside reelhost while it ran this job. The journal does not store
   * the count. See peers/unannounced-stops.ts.
   */
  unannouncedStops = 0;
  /** UTC ms at which a scheduled or retryable job becomes available, or at which a job was requeued. */
  dueAt: number | null = null;
  completedAt: number | null = null;
  error: JobError | null = null;
  /** Why the job failed, in one line. It is also set for a completed job whose program ended with an error. */
  failure: string | null = null;
  /** UTC ms at which the last execution started. */
  startedAt: number | null = null;
  /** The named units of the last execution. The journal has them in that execution's terms. */
  lastUnits: ResourceUnits | undefined = undefined;
  /** The executor of the last execution. The journal has it only while the job runs, and after its end. */
  lastExecutor: ExecutorLabel | undefined = undefined;
  /** Null if the job was never suspended. */
  suspension: Suspension | null = null;
  /** Raw JSON of a completed job's result. Null if there is no result or only the journal has it. */
  result: JsonText | null = null;
  resultBytes = 0;
  /** The current execution. It is durable before the broker sends `execute`. */
  execution: StoredExecution | null = null;
  /**
   * The job's secrets, if any, which are never stored. `missing` means that a restart has lost them, and the job waits
   * for a client to resend them.
   */
  secrets: Secrets | 'missing' | null = null;
  /** Whether the job was submitted with secrets. Unlike `secrets`, this is not cleared when the job ends. */
  hasSecrets = false;
  /** Whether the journal already has a row for this job (update instead of insert). */
  stored = false;
  /** The job's queue position among jobs of equal priority. A lower number starts first. See {@link runsBefore}. */
  order = 0;
  /** Overrides the definition's priority. It comes from `set_priority`, or from the parent of a step or part. */
  newPriority: number | null = null;
  /**
   * The `cancel_id` of the request that last cancelled the job. It is kept after a retry, so that a resent cancel
   * request does not cancel the job again.
   */
  cancelId: string | null = null;
  /** Set if another user has submitted, run or cancelled this job or a dependency. See jobs/ownership.ts. */
  foreign: ForeignPart | null = null;
  /** The id of the user who has submitted this job, if that is a known user other than the owner. */
  uid: number | undefined = undefined;
  /** Whether the job was private when it was submitted or started. To learn if it is now, see jobs/access.ts. */
  isPrivate = false;
  /**
   * The id of the job whose script submitted or last retried this job, if any. If that script runs as a step, this is
   * the id of the step's root job.
   */
  fromJob: string | null = null;
  /** Null unless this job is a step of another job. */
  step: StepTerms | null = null;
  /** The unfinished steps of which this job is the direct parent. */
  steps: Set<Job> | null = null;
  /** How many steps are recorded for this job, including nested ones. Null until first needed. */
  stepCount: number | null = null;
  /** The cached records of this job's steps. Null until first needed, and after the job has ended. */
  stepLedger: StepLedger | null = null;
  /** Set if this job's script did not receive a step's whole output, or if the broker could not store a step. */
  undeliveredStep: UndeliveredStep | null = null;
  isInLane = false;
  /** Set once the job has had a free slot but too few resources. Later jobs must then leave those resources for it. */
  isClaiming = false;
  /**
   * Whether the broker has reserved a slot for this job on an executor that has yet to start. A pause or a drain treats
   * such a job as already running, and does not block it.
   */
  isReserved = false;
  /** How many jobs of its `after` are unfinished. */
  blockers = 0;
  /** The jobs that wait for this one. */
  dependents: Set<Job> | null = null;
  /** The unfinished jobs that have this one as their `fromJob`. */
  submitted: Set<Job> | null = null;
  /** Set while the job waits for a deadline. */
  timer: Timer | null = null;
  /** The cached string `args.op`, empty if there is none. Null until first needed. */
  op: string | null = null;
  /**
   * The job's latest progress, which the journal does not store. `isWaiting` means that it has yet to be sent to the
   * connections that watch the job.
   */
  progress: { latest: JsonText; sentAt: number; isWaiting: boolean } | null = null;

  /**
   * - `seq`: the journal's key. It rises with every job.
   * - `id`: 32 lower-case hex digits
   * - `args`: null when the arguments are only in the journal
   * - `resident`: whether the arguments may stay in memory after the commit
   */
  constructor(
    readonly seq: number,
    readonly id: string,
    readonly definition: JobDefinition,
    readonly origin: JobOrigin,
    public createdAt: number,
    public args: JsonText | null,
    readonly argsBytes: number,
    readonly resident = false,
  ) {}

  get priority(): number {
    return this.newPriority ?? this.definition.priority;
  }
}

export function isFinal(state: JobState): boolean {
  return state === 'completed' || state === 'discarded' || state === 'cancelled';
}

/** Whether a job has ended without success. That includes a completed job whose program failed. */
export function hasFailed({ state, failure }: Job): boolean {
  return state === 'discarded' || state === 'cancelled' || failure !== null;
}

/** Whether a job was completed without a run, because the outcome of its dependencies did not call for it. */
export function isSkipped({ state, attempt, spentAttempts, definition }: Job): boolean {
  return state === 'completed' && attempt === spentAttempts && definition.after.length > 0;
}

export function lastAttempt(job: Job): number {
  return job.spentAttempts + job.definition.maxAttempts;
}

/** The order of all due jobs, whatever their task: the highest priority first, then the oldest. */
export function runsBefore(a: Job, b: Job): boolean {
  const lead = a.priority - b.priority;
  return lead === 0 ? (a.order - b.order || a.seq - b.seq) < 0 : lead > 0;
}

/**
 * Whether a job is suspected of crashing its executor. That is so after two interruptions, unless the job is in a
 * session. An executor runs one such job at a time, so that a faulty job does not make the other suspected jobs fail
 * too.
 */
export function isSuspect(job: Job): boolean {
  return job.interruptions >= 2 && job.definition.sessionId === null;
}

/**
 * Whether a job is a session's `close` op. That op frees what the session uses, so it waits for no resource, unless it
 * must load a resident executor. It then needs the resources that this executor's process holds.
 */
export function endsSession(job: Job): boolean {
  return job.op === 'close' && job.definition.sessionId !== null;
}

/**
 * Changes the state of a job. @throws Error if {@link JOB_TRANSITIONS} forbids the change, which is a bug of the core.
 */
export function moveJob(job: Job, to: JobState): void {
  if (!JOB_TRANSITIONS[job.state].includes(to))
    throw new Error(`job ${job.id}: ${job.state} → ${to} is not a transition`);
  job.state = to;
  job.isReserved = false;
  // Reset to zero rather than null, so that the journal overwrites the suspended time of the previous execution.
  if (to === 'executing' && job.suspension !== null) job.suspension = { ms: 0, since: null };
}

/** Whether two definitions are equal. Arguments are not compared, nor is the order of `after`. */
export function sameDefinition(a: JobDefinition, b: JobDefinition): boolean {
  const textOf = (value: unknown): string => JSON.stringify(Array.isArray(value) ? [...value].sort() : value);
  return (Object.keys(a) as (keyof JobDefinition)[]).every(
    (key) => a[key] === b[key] || textOf(a[key]) === textOf(b[key]),
  );
}
