/** Converts between rows of the journal and objects of the core. */
import { JOB_STATES, quote } from '@reelhost/protocol';
import { assumedSubmitter, type JobLabels, labelsOf, type Submitter } from '@reelhost/protocol/internal';
import {
  type ExecutionTerms,
  executorLabelOf,
  Hold,
  Job,
  type JobDefinition,
  type JobError,
  NO_DEPENDENCIES,
  NO_TERMS,
  Schedule,
  type ScheduleDefinition,
  Session,
  type StepRecord,
  type StepTerms,
  type StoredExecution,
} from '../core/index.js';

/** The optional job fields that the column `jobs.terms` stores as JSON. The column is null for most jobs. */
export type StoredTerms = Pick<
  JobDefinition,
  'priority' | 'after' | 'runIf' | 'needs' | 'cwd' | 'umask' | 'availabilityKey' | 'hasTaskRetries'
> &
  JobLabels & {
    readonly spent: number;
    readonly retriedAt?: number | undefined;
    readonly newPriority?: number | undefined;
    readonly cancelId?: string | undefined;
    readonly fromJob?: string | undefined;
    readonly foreign?: NonNullable<Job['foreign']> | undefined;
    readonly uid?: number | undefined;
    readonly isPrivate?: true | undefined;
    /** Absent before 0.5.0. */
    readonly submitter?: Submitter;
    readonly step?: StepTerms | undefined;
    readonly undeliveredStep?: NonNullable<Job['undeliveredStep']> | undefined;
    readonly suspension?: NonNullable<Job['suspension']> | undefined;
  };

const PLAIN_JOB: StoredTerms = { priority: 0, after: NO_DEPENDENCIES, needs: null, cwd: null, spent: 0 };

/**
 * A row of `jobs` and its outcome, with the core's field names. The outcome's fields are null for an unfinished job.
 */
export interface JobRow
  extends Omit<JobDefinition, keyof StoredTerms>,
    Pick<Job, 'seq' | 'id' | 'attempt' | 'createdAt' | 'dueAt' | 'interruptions' | 'argsBytes' | 'args'>,
    Pick<Job, 'completedAt' | 'result' | 'failure'> {
  readonly state: number;
  readonly terms: string | null;
  readonly needsSecrets: number;
  readonly execution: string | null;
  readonly error: string | null;
  readonly endState: number | null;
  readonly endError: string | null;
  readonly resultBytes: number | null;
}

/** The columns of `jobs`, in the order of the table. A job's result and end time are in `outcomes`. */
export const JOB_COLUMNS = [
  ...['seq', 'id', 'task', 'queue', 'state', 'attempt', 'max_attempts', 'timeout_ms', 'delay_ms', 'run_at'],
  ...['created_at', 'due_at', 'interruptions', 'session_id', 'needs_secrets', 'execution', 'error'],
  ...['args_bytes', 'args', 'terms'],
];

/** The name that the core has for a column: `openedAt` for `opened_at`. */
function fieldOf(column: string): string {
  return column.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

const JOB_FIELDS = JOB_COLUMNS.map(fieldOf);
/**
 * A template from which each new row is copied. Adding so many fields one by one would make V8 store the row as a slow
 * dictionary.
 */
const EMPTY_ROW = {
  ...Object.fromEntries(JOB_FIELDS.map((name) => [name, null])),
  endState: null,
  completedAt: null,
  endError: null,
  resultBytes: null,
  result: null,
  failure: null,
};

/** Jobs with their outcomes. A WHERE clause may follow. */
export const SELECT_JOBS = `SELECT ${JOB_COLUMNS.map((column, at) => `jobs.${column} AS ${JOB_FIELDS[at]}`).join()},
  outcomes.state AS endState, outcomes.completed_at AS completedAt, outcomes.error AS endError,
  outcomes.result_bytes AS resultBytes, outcomes.result, outcomes.failure FROM jobs LEFT JOIN outcomes USING (seq)`;

/** {@link SELECT_JOBS} without the jobs' results, which would be most of the data in a long listing. */
export const LIST_JOBS = SELECT_JOBS.replace('outcomes.result,', 'NULL AS result,');

/**
 * Builds the row of an unfinished job from its values, in the order of `JOB_COLUMNS`. A starting broker may read many
 * such jobs, and the SQLite library returns arrays three times as fast as objects.
 */
export function unfinishedRow(values: readonly unknown[]): JobRow {
  const row: Record<string, unknown> = { ...EMPTY_ROW };
  for (const [at, name] of JOB_FIELDS.entries()) row[name] = values[at];
  return row as unknown as JobRow;
}

export const STATE_NUMBER: Readonly<Record<string, number>> = Object.fromEntries(
  JOB_STATES.map((state, number) => [state, number]),
);

export function termsText(job: Job): string | null {
  const { definition, spentAttempts: spent, newPriority, foreign, suspension, origin, step, undeliveredStep } = job;
  const { priority, after, runIf, needs, cwd, umask, hasTaskRetries, availabilityKey } = definition;
  const isPlain = priority === 0 && after.length === 0 && needs === null && cwd === null && umask === undefined;
  if (
    isPlain &&
    spent === 0 &&
    !job.isPrivate &&
    // A row without `terms` has no submitter, and `assumedSubmitter` supplies one when the row is read. So omit `terms`
    // only if both the real and the assumed submitter are `program`.
    origin.submitter === 'program' &&
    assumedSubmitter(job.id, definition.task, cwd) === 'program' &&
    (newPriority ?? job.cancelId ?? job.fromJob ?? foreign ?? suspension ?? step ?? undeliveredStep) === null &&
    Object.values(labelsOf(origin)).every((label) => label === undefined) &&
    (hasTaskRetries ?? availabilityKey ?? job.retriedAt) === undefined
  )
    return null;
  return JSON.stringify({
    priority,
    after,
    runIf,
    needs,
    cwd,
    umask,
    hasTaskRetries,
    availabilityKey,
    spent,
    retriedAt: job.retriedAt,
    newPriority: newPriority ?? undefined,
    cancelId: job.cancelId ?? undefined,
    fromJob: job.fromJob ?? undefined,
    foreign: foreign ?? undefined,
    uid: job.uid,
    isPrivate: job.isPrivate || undefined,
    suspension: suspension ?? undefined,
    ...origin,
    step: step ?? undefined,
    undeliveredStep: undeliveredStep ?? undefined,
  } satisfies StoredTerms);
}

export function jobOf(row: JobRow): Job {
  const { task, queue, maxAttempts, timeoutMs, delayMs, runAt, sessionId, endState } = row;
  const terms = row.terms === null ? PLAIN_JOB : (JSON.parse(row.terms) as StoredTerms);
  const { spent, newPriority = null, foreign = null, suspension = null, step = null } = terms;
  const { priority, after, needs, cwd, hasTaskRetries, umask, runIf, availabilityKey } = terms;
  // Omit an undefined `hasTaskRetries`, because definitions are compared by the keys that they have.
  const definition = {
    task,
    queue,
    maxAttempts,
    timeoutMs,
    delayMs,
    runAt,
    sessionId,
    priority,
    after,
    needs,
    cwd,
    ...(hasTaskRetries !== undefined && { hasTaskRetries }),
    umask,
    runIf,
    availabilityKey,
  };
  const origin = { submitter: terms.submitter ?? assumedSubmitter(row.id, task, cwd), ...labelsOf(terms) };
  const job = new Job(row.seq, row.id, definition, origin, row.createdAt, row.args, row.argsBytes);
  const error = endState === null ? row.error : row.endError;
  job.state = JOB_STATES[endState ?? row.state] ?? 'discarded';
  job.attempt = row.attempt;
  job.spentAttempts = spent;
  job.retriedAt = terms.retriedAt;
  job.newPriority = newPriority;
  job.cancelId = terms.cancelId ?? null;
  job.fromJob = terms.fromJob ?? null;
  job.foreign = foreign;
  job.uid = terms.uid;
  job.suspension = suspension;
  job.step = step;
  job.undeliveredStep = terms.undeliveredStep ?? null;
  job.hasSecrets = row.needsSecrets === 1;
  job.interruptions = row.interruptions;
  job.dueAt = endState === null ? row.dueAt : null;
  job.completedAt = row.completedAt;
  job.secrets = row.needsSecrets === 1 && row.completedAt === null ? 'missing' : null;
  job.error = error === null ? null : (JSON.parse(error) as JobError);
  job.result = row.result;
  job.failure = row.failure;
  const execution = row.execution === null ? null : executionOf(row.execution);
  job.startedAt = execution?.startedAt ?? null;
  job.lastUnits = execution?.terms.units;
  job.lastExecutor = execution === null ? undefined : executorLabelOf(execution);
  // A job of 0.15.0 has no flag, nor has one that is older than its `[[task]]` table. The executor's name shows it.
  job.isPrivate = terms.isPrivate ?? execution?.terms.name === `task:${task}`;
  // A finished job's row still has its last execution, which must not be restored as running.
  if (endState === null) job.execution = execution;
  job.resultBytes = row.resultBytes ?? 0;
  job.stored = true;
  return job;
}

/**
 * The stored form of an execution. The first releases wrote an object instead. Releases up to 0.2.0 wrote neither
 * `clockSince` nor `heldAt`.
 */
type ExecutionText = readonly [
  executionId: string,
  runtimeId: string,
  pid: number | null,
  extension: boolean,
  idempotent: boolean,
  startedAt: number,
  terms?: Partial<ExecutionTerms>,
  clockSince?: number,
  heldAt?: number | null,
];

function executionOf(text: string): StoredExecution {
  const stored = JSON.parse(text) as ExecutionText | StoredExecution;
  if ('executionId' in stored) return { ...stored, clock: null, terms: NO_TERMS };
  const [executionId, runtimeId, pid, extension, idempotent, startedAt, terms, since, heldAt = null] = stored;
  const clock = since === undefined ? null : { since, heldAt };
  return { executionId, runtimeId, pid, extension, idempotent, startedAt, clock, terms: { ...NO_TERMS, ...terms } };
}

export function executionText(execution: StoredExecution | null): string | null {
  if (execution === null) return null;
  const { executionId, runtimeId, pid, extension, idempotent, startedAt, clock, terms } = execution;
  const { name, silenceMs, excused, needs, identity, mark, outlives, parent, hasCoordinated, hasOutcome } = terms;
  const isPlain = name === null && silenceMs === 0 && !excused && needs === null && !outlives;
  const { software } = terms;
  const more = JSON.stringify(isPlain ? { software, identity, mark, parent, hasCoordinated, hasOutcome } : terms);
  const times = clock === null ? '' : `,${clock.since},${clock.heldAt}`;
  // Built by hand for speed, because every job needs it once. The broker makes execution ids, so they need no escaping.
  return `["${executionId}",${quote(runtimeId)},${pid},${extension},${idempotent},${startedAt},${more}${times}]`;
}

/** Converts the column names of a row of `sessions`, `holds`, `steps` or `schedules` to the core's field names. */
function renamed(row: unknown): unknown {
  return Object.fromEntries(Object.entries(row as object).map(([column, value]) => [fieldOf(column), value]));
}

export function sessionOf(row: unknown): Session {
  const { id, task, labels, openedAt, ...state } = renamed(row) as Session;
  return Object.assign(new Session(id, task, labels, openedAt), state, { stopped: Boolean(state.stopped) });
}

/** The JSON in the column `schedules.definition`. Releases up to 0.2.0 stored only the `ScheduleDefinition`. */
export type StoredSchedule = ScheduleDefinition & Partial<Pick<Schedule, 'revision' | 'earlierJobIds' | 'interimAt'>>;

export function scheduleOf(row: unknown): Schedule {
  const { id, definition, ...state } = renamed(row) as Schedule & { readonly definition: string };
  const stored = JSON.parse(definition) as StoredSchedule;
  const { revision = 1, earlierJobIds = [], interimAt = null, ...declared } = stored;
  return Object.assign(new Schedule(id, declared), state, { revision, earlierJobIds, interimAt });
}

export function stepRecordOf(row: unknown): StepRecord {
  const { course, ...record } = renamed(row) as Omit<StepRecord, 'course'> & { readonly course: string };
  return { ...record, course: JSON.parse(course) as StepRecord['course'] };
}

export function holdOf(row: unknown): Hold {
  const { execution, jobId, task, timeoutMs } = renamed(row) as Hold & { readonly execution: string };
  return Object.assign(new Hold(executionOf(execution), jobId, task, timeoutMs), { isLeftover: true });
}
