/**
 * Reads from the broker what ran on this host, what failed and why.
 *
 * An entry is one job as users see it: a gateway's job with all its ops, or a single local job. At the broker, a
 * gateway's job is a session, and each of its ops is a job in that session. Entries are built from the broker's job
 * lists, so one request yields many entries.
 */

import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import { wholeOfQueue } from '@reelhost/protocol';
import {
  isBencherJob,
  type JobView,
  type ReportedFacts,
  reportedFacts,
  type StatsView,
} from '@reelhost/protocol/internal';
import { type InspectQuery, jobTypeOfTask } from '@reelhost/sdk';
import { type Fields, fieldsOf, numberOf, textOf, timeOf } from '../../core/json-fields.js';
import { DEFAULT_QUEUE } from '../../core/queue-name.js';
import { type Broker, inspect, inspectPages } from '../connect/connection.js';
import { EARLY_ENDINGS, FAILED_RUNS, HANDED_BACK_REASON } from './interruption-effects.js';
import { withCommandTitles } from './queued-command.js';
import type { Waiting } from './waiting.js';

/** The state of a job, or of one of its ops. */
export type JobState = 'waiting' | 'running' | 'done' | 'failed' | 'cancelled';

/** The progress of a running op, as its program reports it. */
export interface Progress extends ReportedFacts {
  readonly stage: string | null;
  /** From 0 to 100. Null if the executor gives none. */
  readonly percent: number | null;
  readonly detail: string | null;
  readonly suspended?: true;
}

/** One job of the broker: an op of a gateway's job, or a whole local job. Times are RFC 3339, UTC. */
export interface OpEntry {
  /** The broker's id of the job. */
  readonly id: string;
  /** The op's name. Null for a job that is not an op. */
  readonly op: string | null;
  readonly state: JobState;
  readonly createdAt: string;
  /** Null while it waits. */
  readonly startedAt: string | null;
  /** Null until it has ended. */
  readonly endedAt: string | null;
  /** Why it failed. */
  readonly reason: string | null;
  /** The latest progress that its executor has reported. Null if there is none. */
  readonly progress: Progress | null;
  /** The code or exception class of its last error. */
  readonly errorType?: string | undefined;
  /** The job is done without having run, because of `--run-if`. */
  readonly skipped?: boolean | undefined;
  /** How much of the time since `startedAt` the job was suspended. Absent if it was never suspended. */
  readonly suspendedMs?: number | undefined;
  /** Why the job has not started. Present only while it waits. */
  readonly waiting?: Waiting | undefined;
}

/** A step that has not ended. */
export interface CurrentStep extends Pick<OpEntry, 'id' | 'state' | 'startedAt' | 'progress' | 'waiting'> {
  /** The names of the enclosing steps, and then the step's own name. */
  readonly stepPath: readonly string[];
}

export interface FailedStep extends Pick<CurrentStep, 'id' | 'stepPath'>, Pick<OpEntry, 'errorType'> {
  readonly reason: string;
}

/** A job as users see it: a gateway's job with all its ops, or a single local job. */
export interface JobEntry {
  /** The gateway's id of the job, else the broker's. */
  readonly id: string;
  readonly from: 'gateway' | 'bencher' | 'local';
  /** The job's name, from `--name`, a watch or the gateway. */
  readonly name?: string | undefined;
  /** The organisation of a remote job, if its gateway gave one. */
  readonly org?: string | undefined;
  /** The job type, the task, or the command of `run` or `submit`. */
  readonly what: string;
  readonly task: string;
  readonly state: JobState;
  readonly createdAt: string;
  /** Null until it has started. */
  readonly startedAt: string | null;
  /** Null until it has ended. */
  readonly endedAt: string | null;
  /** Why it ended early, or why its last failed op failed. Otherwise null. */
  readonly reason: string | null;
  /** How many of `ops` have failed. */
  readonly failedOps: number;
  /** The job only waits for its parts, and none of them runs on this host. Set only in the list of running jobs. */
  readonly isIdle?: true;
  /** The job is running, but its processes are suspended. */
  readonly suspended?: true;
  /** The job is cancelled on this host, and was handed back to its gateway. */
  readonly handedBack?: true;
  /** The job is cancelled on this host and is not replayed, so its workflow run has failed. */
  readonly failedRun?: true;
  /** With `failedRun`: its cause as a code, such as `owner_stopped` or `lease_expired`. */
  readonly failedRunCode?: string;
  /** The job's priority. Lists omit a priority of 0. */
  readonly priority?: number | undefined;
  /** The job's queue. Lists omit the queue `default`. */
  readonly queue?: string;
  /** Up to 8 of its innermost unfinished steps, running ones first. */
  readonly currentSteps?: readonly CurrentStep[] | undefined;
  /** The ids of all the job's running steps. Set only in the list of running jobs. */
  readonly runningStepIds?: readonly string[];
  /** For a failed job, the step that failed last in its last attempt. */
  readonly failedStep?: FailedStep | undefined;
  /** For a step, the id of its outermost job. */
  readonly root?: string | undefined;
  /** For a step, the names of the enclosing steps, and then its own. */
  readonly stepPath?: readonly string[] | undefined;
  /** The ops of a remote job. A local job has one entry, for itself. */
  readonly ops: readonly OpEntry[];
}

/** Selects history entries, which are returned newest first. */
export interface HistoryQuery {
  readonly limit: number;
  /** Excludes jobs created before this time, in Unix milliseconds. With `failed`, a job's end counts instead. */
  readonly since?: number | undefined;
  /** Excludes jobs created at this time or later, in Unix milliseconds. With `failed`, a job's end counts instead. */
  readonly until?: number | undefined;
  readonly failed?: boolean | undefined;
  readonly tasks?: readonly string[] | undefined;
  /** A filter that applies before the limit. For a session, the entry that it receives holds only one of the ops. */
  readonly isWanted?: ((job: JobEntry) => boolean) | undefined;
}

/** What a host is doing. */
export interface Activity {
  /** The running jobs, oldest first. */
  readonly running: readonly JobEntry[];
  /** Jobs in which something failed today; counted up to 100. */
  readonly failedToday: number;
  /** The tasks of waiting jobs; at most 100. */
  readonly awaited: readonly string[];
}

export const MAX_COUNTED = 100;
/** The most jobs that the broker lists at once. */
const PAGE = 500;
/**
 * The factor by which later pages of a job list grow. The first page requests one job for each entry that is still
 * wanted, because most entries consist of one job. Each further page requests this many times more jobs per entry.
 */
const PAGE_GROWTH = 4;
/** The number of concurrent requests, which is enough to keep the broker busy while its disk flushes. */
const AT_ONCE = 256;
/** The maximum number of sessions that are shown for an ambiguous id. */
const MAX_SESSIONS = 32;

/** Reads the newest entries. `isCut` is true if there are more. */
export async function readHistory(
  client: Broker,
  { limit, since = 0, until = Number.POSITIVE_INFINITY, failed = false, tasks, isWanted }: HistoryQuery,
): Promise<{ readonly jobs: readonly JobEntry[]; readonly isCut: boolean }> {
  const groups = new Map<string, JobView[]>();
  let readBackTo = 0;
  const missing = (): number => limit + 1 - groups.size;
  const wantsMore = (job: JobView): boolean => {
    // The list of failed jobs is sorted by end time, and the list of all jobs by creation time.
    const at = (failed ? job.completed_at : job.created_at) ?? 0;
    const isLeftOut =
      wholeOf(job) !== undefined ||
      tasks?.includes(job.task) === false ||
      (failed && foundNothing(job)) ||
      (!groups.has(keyOf(job)) && isWanted?.(entryOf([job])) === false);
    if (at >= until || (at >= since && isLeftOut)) return true;
    if (at >= since) {
      const known = groups.get(keyOf(job));
      if (known === undefined) groups.set(keyOf(job), [job]);
      else known.push(job);
      if (missing() > 0) return true;
    }
    readBackTo = Math.max(readBackTo, at);
    // Keep reading after a job that was created before `since` but has been retried since then. It is listed among the
    // new jobs, so more wanted jobs may follow it.
    return at < since && (job.completed_at ?? job.scheduled_at ?? job.started_at ?? 0) >= since;
  };
  for await (const page of newestJobs(client, missing, {
    state: failed ? 'failed' : undefined,
    tasks,
    topLevel: true,
  })) {
    if (!page.every(wantsMore)) break;
  }
  const entries: JobEntry[] = [];
  const cut: string[] = [];
  for (const [key, jobs] of groups) {
    const openedAt = jobs[0]?.session?.opened_at ?? null;
    if (openedAt === null || (!failed && openedAt > readBackTo)) entries.push(entryOf(jobs));
    else cut.push(key);
  }
  for (const entry of await inBatches(cut, (key) => readSession(client, key))) entries.push(entry);
  entries.sort(newestFirst);
  return { jobs: entries.slice(0, limit), isCut: entries.length > limit };
}

/** Reads what is running, and how many jobs have failed since `since`. It is cheap enough for polling. */
export async function readActivity(client: Broker, since: number, stats: StatsView): Promise<Activity> {
  const running = new Map<string, JobView[]>();
  const steps = new Map<string, JobView[]>();
  const withParts = new Set<string>();
  for await (const page of newestJobs(client, () => PAGE, { state: 'executing' })) {
    for (const job of page) {
      const whole = wholeOf(job);
      if (whole === undefined) running.set(keyOf(job), [...(running.get(keyOf(job)) ?? []), job]);
      else withParts.add(whole);
      if (job.root !== undefined) steps.set(job.root, [...(steps.get(job.root) ?? []), job]);
    }
  }
  // File the steps of an op under the op's session, because the whole gateway's job is shown as one entry.
  for (const job of [...running.values()].flat()) {
    const own = steps.get(job.id);
    if (own !== undefined && steps.delete(job.id)) steps.set(keyOf(job), own);
  }
  // Count a job with running steps as running, because its steps go on while it waits for its next attempt.
  for (const root of steps.keys()) if (!running.has(root)) running.set(root, [...(await jobsOf(client, root))]);
  const failed = new Set<string>();
  for await (const page of newestJobs(client, () => MAX_COUNTED, { state: 'failed', topLevel: true })) {
    const today = page.filter((job) => (job.completed_at ?? 0) >= since);
    for (const job of today) if (wholeOf(job) === undefined && !foundNothing(job)) failed.add(keyOf(job));
    if (today.length < page.length || failed.size >= MAX_COUNTED) break;
  }
  const isIdle = ({ id, progress }: JobView): boolean => progress?.coordinating === true && !withParts.has(id);
  const isAtWork = (job: JobView): boolean => job.state === 'executing' && !isSuspended(job) && !isIdle(job);
  return {
    running: [...running].reverse().map(([key, jobs]): JobEntry => {
      const own = steps.get(key);
      if (own === undefined) return { ...entryOf(jobs), ...(jobs.some(isIdle) && { isIdle: true }) };
      const { suspended: _, ...entry } = entryOf(jobs);
      const all = [...jobs, ...own];
      const isHeld = all.some(isSuspended) && !all.some(isAtWork);
      return {
        ...entry,
        state: 'running',
        runningStepIds: own.map(({ id }) => id),
        ...(isHeld && { suspended: true }),
      };
    }),
    failedToday: Math.min(failed.size, MAX_COUNTED),
    awaited: stats.awaited_tasks ?? [],
  };
}

/** Finds the entries whose id, on this host or at the gateway, begins with `id`. An op's id finds only that op. */
export async function findEntries(client: Broker, id: string): Promise<JobEntry[]> {
  const all = await jobsOf(client, id);
  // Ignore the parts of an encode unless nothing else matches. Job lists hide parts, so a part must not make an id that
  // the user took from a list ambiguous.
  const listed = all.filter((job) => wholeOf(job) === undefined);
  const found = listed.length > 0 ? listed : all;
  const ops = found.filter((job) => job.id.startsWith(id));
  if (ops.length > 0) return ops.map(entryOfOp);
  if (found.length > 0) return [entryOf(found)];
  // Search the sessions, because only a job's session records the gateway's id of that job.
  const sessions = await inspect(client, 'sessions', { id, limit: MAX_SESSIONS });
  const each = await inBatches(sessions.data, (session) => jobsOf(client, session.session_id));
  return each.filter((jobs) => jobs.length > 0).map(entryOf);
}

/**
 * Returns the entry of the job with exactly this id, or none if the job is gone. For an op of a gateway's job, it
 * returns the entry of the gateway's job.
 */
export async function findHolder(client: Broker, id: string): Promise<JobEntry[]> {
  const found = (await jobsOf(client, id)).filter((job) => job.id === id);
  return found.map((job) => {
    const entry = entryOf([job]);
    return entry.from === 'gateway' ? entry : entryOfOp(job);
  });
}

function entryOfOp(op: JobView): JobEntry {
  return entryOf([{ ...op, session_id: undefined, session: undefined }]);
}

/** The entry of a session, with all its ops. */
export async function readSession(client: Broker, sessionId: string): Promise<JobEntry> {
  // Filter by session, because the id of an unrelated job may begin with `sessionId`.
  return entryOf((await jobsOf(client, sessionId)).filter((job) => job.session_id === sessionId));
}

/** The sessions that were closed for this reason at `since` (Unix milliseconds) or later. */
export async function closedSessions(client: Broker, reason: string, since: number): Promise<Fields[]> {
  const found: Fields[] = [];
  // Pass `reason` as the `id` filter, because that filter also matches the start of any label, such as `closeReason`.
  for await (const page of inspectPages(client, 'sessions', { id: reason, limit: PAGE })) {
    for (const session of page.map(fieldsOf)) {
      const isRecent = (numberOf(session['closed_at']) ?? since) >= since;
      if (isRecent && fieldsOf(session['labels'])['closeReason'] === reason) found.push(session);
    }
  }
  return found;
}

/** Whether the bridge ended this job early. If so, the job's `reason` explains the end better than its last op does. */
export function hasEndedEarly({ from, state, reason }: JobEntry): boolean {
  return from === 'gateway' && state === 'cancelled' && reason !== null;
}

/**
 * Reads the gateway's jobs that ended early on this host and so failed their ReelBolt workflow run. Their state is
 * `cancelled`.
 */
export async function readFailedRuns(client: Broker, since: number, limit: number): Promise<JobEntry[]> {
  const reasons = [...FAILED_RUNS.keys()];
  const lists = await Promise.all(reasons.map((reason) => closedSessions(client, reason, since)));
  // Sort the sessions by the time at which they closed, because the broker lists them in the order of their ids.
  const endOf = (session: Fields): number => numberOf(session['closed_at']) ?? Number.MAX_SAFE_INTEGER;
  const newest = lists.flat().sort((a, b) => endOf(b) - endOf(a));
  const ids = newest.slice(0, limit).map((session) => String(session['session_id']));
  const entries = await inBatches(ids, (id) => readSession(client, id));
  return entries.filter(({ failedRun }) => failedRun);
}

export function hasFailedWithDependency({ ops }: JobEntry): boolean {
  return ops[0]?.errorType === 'dependency_failed';
}

/** Orders entries from newest to oldest. UTC timestamps can be compared as text. */
export function newestFirst({ createdAt: a }: JobEntry, { createdAt: b }: JobEntry): number {
  return Number(a < b) - Number(a > b);
}

/** Returns the id of the job that this job is a part of, such as the chunked encode to which a chunk belongs. */
export function wholeOf(job: JobView): string | undefined {
  return wholeOfQueue(job.queue);
}

/** Whether the step is running and not suspended. */
export function isWorking({ state, progress }: CurrentStep): boolean {
  return state === 'running' && progress?.suspended !== true;
}

function isSuspended(job: JobView): boolean {
  return job.suspended_since !== undefined;
}

/** Returns the key that groups jobs into entries: the session's id for an op, otherwise the job's id. */
export function keyOf(job: JobView): string {
  return job.session_id || job.id;
}

/** Yields the pages of a job list, newest first. `missing` returns how many entries the caller still wants. */
export async function* newestJobs(
  client: Broker,
  missing: () => number,
  query: InspectQuery,
): AsyncGenerator<readonly JobView[]> {
  for await (const page of newestUntitledJobs(client, missing, query)) yield withCommandTitles(client, page);
}

/** Like {@link newestJobs}, but without the titles of queued commands, each of which costs a file read. */
export async function* newestUntitledJobs(
  client: Broker,
  missing: () => number,
  query: InspectQuery,
): AsyncGenerator<readonly JobView[]> {
  let each = 1;
  for (let cursor: string | null | undefined; cursor !== null; each *= PAGE_GROWTH) {
    const page = await inspect(client, 'jobs', { ...query, limit: Math.min(PAGE, missing() * each), cursor });
    yield page.data;
    cursor = page.nextCursor;
  }
}

/** The jobs of a session, or those whose id begins with `id`; newest first. */
async function jobsOf(client: Broker, id: string): Promise<readonly JobView[]> {
  const jobs: JobView[] = [];
  for await (const page of newestJobs(client, () => PAGE, { id })) jobs.push(...page);
  return jobs;
}

/** Builds one entry. @param jobs the jobs of one session, newest first, or a single job */
export function entryOf(jobs: readonly JobView[]): JobEntry {
  const ops = jobs.map(opOf).reverse();
  const { id = '', task = '', title, queue = DEFAULT_QUEUE, session_id, session } = jobs[0] ?? {};
  const { name, priority, steps, failed_step: failedStep, root, step_path: stepPath } = jobs[0] ?? {};
  const currentSteps = steps?.map(currentStepOf);
  const jobId = textOf(session?.labels['jobId']);
  const remote = jobId === null ? undefined : session?.labels;
  const jobType = jobTypeOfTask(task);
  const isBencher = isBencherJob(task, queue);
  const counted = ops.filter((_, at) => !foundNothing(jobs.at(-1 - at) ?? {}));
  const failed = counted.filter(({ state }) => state === 'failed');
  const has = (state: JobState): boolean => counted.some((op) => op.state === state);
  const found = (['running', 'waiting', 'failed', 'cancelled'] as const).find(has) ?? 'done';
  const closeReason = textOf(remote?.['closeReason']) ?? '';
  const earlyEnd = EARLY_ENDINGS.get(closeReason);
  // An open session counts as running even between two ops, when none of its jobs runs.
  const state =
    earlyEnd !== undefined ? 'cancelled' : found !== 'waiting' && session?.state === 'open' ? 'running' : found;
  const isOver = state !== 'running' && state !== 'waiting';
  return {
    id: jobId ?? (session_id || id),
    from: isBencher ? 'bencher' : jobId === null ? 'local' : 'gateway',
    name: textOf(remote?.['name']) ?? name,
    org: textOf(remote?.['org']) ?? undefined,
    what:
      (session_id !== undefined && jobType) ||
      ((task === LOCAL_RUN_TASK || isCommandTask(task) || isBencher) && title) ||
      task,
    task,
    state,
    createdAt: ops[0]?.createdAt ?? '',
    startedAt: ops[0]?.startedAt ?? null,
    endedAt: isOver
      ? (ops
          .map(({ endedAt }) => endedAt ?? '')
          .sort()
          .at(-1) ?? null)
      : null,
    reason: earlyEnd ?? failed.at(-1)?.reason ?? null,
    failedOps: failed.length,
    ...(closeReason === HANDED_BACK_REASON && { handedBack: true }),
    ...(FAILED_RUNS.has(closeReason) && { failedRun: true, failedRunCode: closeReason }),
    ...(jobs.some(isSuspended) && !currentSteps?.some(isWorking) && { suspended: true }),
    priority,
    ...(queue !== DEFAULT_QUEUE && { queue }),
    currentSteps,
    failedStep: failedStep && {
      id: failedStep.id,
      stepPath: failedStep.step_path,
      reason: failedStep.failure,
      errorType: failedStep.error_type,
    },
    root,
    stepPath,
    ops,
  };
}

/**
 * Whether an op only found that a path does not exist. An engine client tests for a path by listing or reading it, so
 * this is not a failure of its job.
 */
function foundNothing({ op, errors }: Partial<JobView>): boolean {
  return (op === 'listFiles' || op === 'readFile') && errors?.[0]?.type === 'not_found';
}

const STATES: Readonly<Record<string, JobState>> = {
  scheduled: 'waiting',
  available: 'waiting',
  retryable: 'waiting',
  executing: 'running',
  completed: 'done',
  discarded: 'failed',
  cancelled: 'cancelled',
};

function currentStepOf(step: NonNullable<JobView['steps']>[number]): CurrentStep {
  const { id, state, startedAt, progress, waiting } = opOf(step);
  return { id, stepPath: step.step_path, state, startedAt, progress, waiting };
}

function opOf({ progress, ...job }: Pick<JobView, 'id' | 'state'> & Partial<JobView>): OpEntry {
  const reason = job.failure || null;
  const since = job.suspended_since;
  return {
    id: job.id,
    op: job.op || null,
    // Count any job with a `failure` as failed, because the broker may record it as completed although its program
    // failed.
    state: reason === null ? (STATES[job.state] ?? 'waiting') : 'failed',
    createdAt: timeOf(job.created_at) ?? '',
    startedAt: timeOf(job.started_at),
    endedAt: timeOf(job.completed_at),
    reason,
    skipped: job.skipped,
    suspendedMs: since === undefined ? job.suspended_ms : (job.suspended_ms ?? 0) + Math.max(0, Date.now() - since),
    errorType: job.errors?.[0]?.type || undefined,
    waiting: job.waiting && { ...job.waiting, until: timeOf(job.waiting.until) },
    // Drop a `resumed` report without figures. It says nothing about progress, and would stay on display if the program
    // reports nothing more.
    progress:
      progress && (progress.stage !== 'resumed' || progress.percent !== null || progress.detail)
        ? {
            stage: progress.stage || null,
            percent: progress.percent,
            detail: progress.detail || null,
            ...reportedFacts(progress),
            ...(since !== undefined && { suspended: true }),
          }
        : null,
  };
}

/** Applies `work` to each item, with at most `AT_ONCE` calls in progress. */
export async function inBatches<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += AT_ONCE) {
    results.push(...(await Promise.all(items.slice(at, at + AT_ONCE).map(work))));
  }
  return results;
}
