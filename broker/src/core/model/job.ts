/**
 * A job, its states and its possible errors. Tay's local executor protocol v1, sections 3.2 and 3.4. The core owns the
 * mutable job object. The journal only reads it, at the commit of a turn.
 */

import { type EnqueueOptions, type JobState, partsQueue } from '@reelhost/protocol';
import type { AllLabels, DependencyView, ResourceUnits, Submitter } from '@reelhost/protocol/internal';
import { type Needs, needsOf } from './needs.js';
import type { RunClock } from './run-clock.js';
import type { StepLedger, StepTerms, UndeliveredStep } from './step-record.js';
import type { Suspension } from './suspension.js';
import type { Timer } from './timers.js';

/** A JSON text exactly as a peer wrote it. Never parsed, never re-encoded. */
export type JsonText = string;

/**
 * All allowed transitions of a job. `executing → available` is a refusal that cost no attempt. A job that is completed
 * before it executes was skipped.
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

/** Tay's numeric error codes, as `job.errors[].code` shows them. All other errors have the first one. */
export const TASK_FAILED = 1;
export const TAY_ERROR_CODES: Record<string, number> = { timeout: 5, executor_lost: 7, interrupted_too_often: 7 };

/** Why a job failed, from its executor or the broker. `details` is raw JSON text. */
export interface JobError {
  readonly type: string;
  readonly message: string;
  readonly retryable: boolean;
  readonly traceback?: string | undefined;
  /** The last lines of an executor that has died. Only the host's owner sees them, see jobs/ownership.ts. */
  readonly stderr?: string | undefined;
  readonly details?: string | undefined;
  readonly code: number;
}

/** What the policy and the executor's declarations say about an execution. It must hold while the executor is away. */
export interface ExecutionTerms {
  /** The executor's name in the policy. */
  readonly name: string | null;
  /** How long the executor may be silent; 0 for the broker's default. */
  readonly silenceMs: number;
  /** An interruption does not count, for example during an orderly stop. */
  readonly excused: boolean;
  readonly needs: Needs | null;
  /** See identity.ts. Null in a journal of 0.2.0 or earlier. */
  readonly identity: string | null;
  /** Tells the executor's process from a later one with the same id. */
  readonly mark: string | null;
  /** Set if the policy limits its executor's time: the timeout of this run, and how long it may then take to stop. */
  readonly limit?: { readonly timeoutMs: number; readonly stopMs: number } | undefined;
  /** The work can survive its executor, as a container does. */
  readonly outlives: boolean;
  /** The units that its executor was told. `needs` may count more; see sharing/units.ts. */
  readonly units?: ResourceUnits | undefined;
  /** For a step: the executions whose resources it uses, nearest first. See steps/lending.ts. */
  readonly lenders?: readonly string[] | undefined;
  /** For a step and its parts: the parent's execution, whose hold lasts until this one has stopped. */
  readonly parent?: string | undefined;
  /** It has given up its resources. See sharing/coordinators.ts. */
  readonly hasCoordinated?: true | undefined;
  /** Its executor has reported the outcome with `working`, and will report again when the work has ended. */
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
  /** Null in a journal of 0.2.0 or earlier. */
  readonly clock: RunClock | null;
  readonly terms: ExecutionTerms;
}

/** Tay asks for two ids per execution. This derives the second from the first. */
export function reservationOf(executionId: string): string {
  return `r.${executionId}`;
}

/** The submitter's request. Equal definitions under one id are one job. */
export interface JobDefinition {
  readonly task: string;
  readonly queue: string;
  readonly maxAttempts: number;
  /** The submitter named no retries, and `maxAttempts` comes from those of the task. */
  readonly hasTaskRetries?: boolean | undefined;
  readonly timeoutMs: number;
  /** Requested delay in ms, or null. Comparisons use this value, not the resulting moment. */
  readonly delayMs: number | null;
  /** Requested UTC ms, or null. */
  readonly runAt: number | null;
  readonly sessionId: string | null;
  readonly priority: number;
  /** Ids of the jobs that must end first, in the submitter's order. */
  readonly after: readonly string[];
  /** Undefined: they must succeed. */
  readonly runIf?: EnqueueOptions['run_if'];
  readonly needs: Needs | null;
  readonly cwd: string | null;
  readonly umask?: number | undefined;
  /** See outages.ts. */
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
  /** UTF-16 units of all of them, used or not. */
  readonly held: number;
  /** UTF-16 units that they add to the arguments. */
  readonly growth: number;
}

/** How another user of a shared socket took part in a job. */
export type ForeignPart = NonNullable<DependencyView['foreign']>;

/** Who enqueued a job first, and its labels. It is no part of the definition, so another client may repeat the request. */
export type JobOrigin = AllLabels & { readonly submitter: Submitter };

/** A job that can run at once, as `enqueue` makes it and as the journal's rows change it. */
export class Job {
  state: JobState = 'available';
  /** Number of the current or last attempt, 0 before the first. */
  attempt = 0;
  /** Attempts before the last `retry`. They do not count against its retries. */
  spentAttempts = 0;
  interruptions = 0;
  /** Kept in memory only. See peers/unannounced-stops.ts. */
  unannouncedStops = 0;
  /** UTC ms at which a scheduled or retryable job becomes available, or at which a job was requeued. */
  dueAt: number | null = null;
  completedAt: number | null = null;
  error: JobError | null = null;
  /** Why it failed, in one line. A completed job has one if its program ended with an error. */
  failure: string | null = null;
  /** UTC ms of the begin of the last execution. */
  startedAt: number | null = null;
  /** Null if the job was never suspended. */
  suspension: Suspension | null = null;
  /** Raw JSON of a completed job's result. Null if there is no result or only the journal has it. */
  result: JsonText | null = null;
  resultBytes = 0;
  /** The current execution. It is durable before the broker sends `execute`. */
  execution: StoredExecution | null = null;
  /** Kept in memory only. `missing`: a restart lost them, and the job waits for them. Null: it has none. */
  secrets: Secrets | 'missing' | null = null;
  /** Stays true after its end. */
  hasSecrets = false;
  /** Whether the journal already has a row for this job (update instead of insert). */
  stored = false;
  /** Rank by the moment at which the job became available. See {@link runsBefore}. */
  order = 0;
  /** From `set_priority`. It replaces the priority of the definition. */
  newPriority: number | null = null;
  /** The `cancel_id` of the request that last cancelled it. A retry keeps it. */
  cancelId: string | null = null;
  /** See ownership.ts. */
  foreign: ForeignPart | null = null;
  /** The outermost job of the script that has submitted or last retried it. */
  fromJob: string | null = null;
  /** Null unless it is a step of another job. */
  step: StepTerms | null = null;
  /** Its own unfinished steps. */
  steps: Set<Job> | null = null;
  /** How many steps it has on record, nested ones too. Null until somebody asks. */
  stepCount: number | null = null;
  /** The records of those steps. Null until somebody asks, and after its end. */
  stepLedger: StepLedger | null = null;
  /** The first step of one attempt whose output has not reached its program. */
  undeliveredStep: UndeliveredStep | null = null;
  isInLane = false;
  /** It had a slot and lacked only resources. From then on it keeps its claim to them until it starts. */
  isClaiming = false;
  /** It waits only for its executor to leave standby. So it counts as started, and no pause or drain holds it. */
  isReserved = false;
  /** How many jobs of its `after` are unfinished. */
  blockers = 0;
  /** The jobs that wait for this one. */
  dependents: Set<Job> | null = null;
  /** Set while the job waits for a deadline. */
  timer: Timer | null = null;
  /** The string `args.op`, empty if there is none. Null until somebody asks. */
  op: string | null = null;
  /** The latest progress, and whether the watching connections still have to get it. Never durable. */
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

/** Its executor died twice. An executor runs one such job at a time, so the culprit does not end its neighbours too. */
export function isSuspect(job: Job): boolean {
  return job.interruptions >= 2 && job.definition.sessionId === null;
}

/** `close` frees what a session uses, so it waits for no resource. */
export function endsSession(job: Job): boolean {
  return job.op === 'close' && job.definition.sessionId !== null;
}

/** Changes the state of a job. @throws Error if the table does not allow it: a bug of the core, never of a peer. */
export function moveJob(job: Job, to: JobState): void {
  if (!JOB_TRANSITIONS[job.state].includes(to))
    throw new Error(`job ${job.id}: ${job.state} → ${to} is not a transition`);
  job.state = to;
  job.isReserved = false;
  // Not null, so that the journal overwrites the time of the execution before.
  if (to === 'executing' && job.suspension !== null) job.suspension = { ms: 0, since: null };
}

/** Whether two definitions are equal. Arguments are not compared, nor is the order of `after`. */
export function sameDefinition(a: JobDefinition, b: JobDefinition): boolean {
  const textOf = (value: unknown): string => JSON.stringify(Array.isArray(value) ? [...value].sort() : value);
  return (Object.keys(a) as (keyof JobDefinition)[]).every(
    (key) => a[key] === b[key] || textOf(a[key]) === textOf(b[key]),
  );
}
