/** Selects jobs by the filters that `jobs`, `wait`, `cancel`, `retry` and `priority` share. */
import type { JobView } from '@reelhost/protocol/internal';
import { DEFAULT_QUEUE } from '../../core/queue-name.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { count } from '../../terminal/amounts.js';
import { printNotice } from '../../terminal/terminal.js';
import { type Broker, inspectPages } from '../connect/connection.js';
import {
  closedSessions,
  entryOf,
  inBatches,
  type JobEntry,
  type JobState,
  newestFirst,
  newestJobs,
  readHistory,
  readSession,
  wholeOf,
} from './history.js';
import { EARLY_ENDINGS } from './interruption-effects.js';
import { isSingleJob } from './job-ids.js';
import { nameSearch } from './name-search.js';
import { taskKeys } from './task-names.js';

/** The filter flags. Each job state is also a flag, such as `--failed`. */
export interface FilterFlags extends Partial<Readonly<Record<JobState, boolean>>> {
  readonly all?: boolean;
  readonly task?: readonly string[];
  readonly queue?: readonly string[];
  readonly find?: string;
  readonly state?: readonly JobState[];
  readonly since?: Date;
}

/** A filter for jobs. A job must match each field that is set. */
export interface JobFilter {
  /** The task names as the user typed them. */
  readonly tasks?: readonly string[] | undefined;
  /** The tasks by their exact names at the broker. Used only if `tasks` is not set. */
  readonly keys?: readonly string[] | undefined;
  readonly queues?: readonly string[] | undefined;
  /** Text that the job's name must contain. */
  readonly find?: string | undefined;
  readonly states?: readonly JobState[] | undefined;
  /**
   * Excludes jobs that were submitted before this time, in Unix milliseconds. If `states` is set, a finished job is
   * compared by the time of its end instead.
   */
  readonly since?: number | undefined;
}

/** The jobs that a command may act on. `foreign` counts the other matches, which are remote or in a session. */
export interface Selection {
  /** Within a state, the newest job comes first, so a job precedes the jobs that it depends on. */
  readonly jobs: readonly JobEntry[];
  readonly foreign: number;
}

/**
 * Maps each state that users see to the broker's job lists. The lists are in the order in which a job passes through
 * them, so that a job that advances during the search is still found.
 */
export const LISTS: Readonly<Record<JobState, readonly string[]>> = {
  waiting: ['scheduled', 'retryable', 'available'],
  running: ['executing'],
  done: ['completed'],
  failed: ['failed'],
  cancelled: ['cancelled'],
};
const STATES = Object.keys(LISTS) as JobState[];
export const UNFINISHED: readonly JobState[] = ['waiting', 'running'];

/** The values of a job's `submitter` that mean one of reelhost's own commands, not the bridge or another program. */
export const OWN_SUBMITTERS: readonly string[] = ['cli', 'watch', 'schedule'];

export function filterOf(flags: FilterFlags): JobFilter {
  const states = STATES.filter((state) => flags[state] === true || flags.state?.includes(state));
  return {
    tasks: flags.task,
    queues: flags.queue,
    find: flags.find,
    states: states.length === 0 ? undefined : states,
    since: flags.since?.getTime(),
  };
}

/**
 * Returns the filter that the flags describe, or undefined if the user gave ids instead. `taken` lists the job states
 * that the command can act on.
 * @throws CommandError usage if there are both ids and a filter, or neither, or if a state is not in `taken`
 */
export function actionFilter(
  ids: readonly string[],
  flags: FilterFlags,
  taken: readonly JobState[] = STATES,
): JobFilter | undefined {
  const filter = filterOf(flags);
  const isFiltered = flags.all === true || Object.values(filter).some((value) => value !== undefined);
  if (isFiltered === ids.length > 0) {
    const shortForms = (['waiting', 'failed'] as const).flatMap((state) => (taken.includes(state) ? `--${state}` : []));
    throw new CommandError(
      ExitCode.usage,
      `give either ids of jobs or a filter: --task NAME, --queue NAME, --find TEXT, ${shortForms.join(', ')} or --all`,
    );
  }
  const wrong = filter.states?.find((state) => !taken.includes(state));
  if (wrong !== undefined)
    throw new CommandError(ExitCode.usage, `this command takes ${taken.join(' and ')} jobs, not ${wrong} ones`);
  return isFiltered ? filter : undefined;
}

/** Lists the newest matching jobs. `isCut` is true if there are more. @throws CommandError usage for an unknown task */
export async function listJobs(
  client: Broker,
  filter: JobFilter,
  hostRuns: boolean,
  limit: number,
): Promise<{ readonly jobs: readonly JobEntry[]; readonly isCut: boolean }> {
  const jobs = (await findMatches(client, filter, hostRuns, limit + 1)).sort(newestFirst);
  return { jobs: jobs.slice(0, limit), isCut: jobs.length > limit };
}

/** All local jobs that match. @throws CommandError usage for an unknown task */
export async function selectJobs(client: Broker, filter: JobFilter, hostRuns: boolean): Promise<Selection> {
  const found = await findMatches(client, filter, hostRuns, Number.POSITIVE_INFINITY);
  const jobs = found.filter(isLocal);
  return { jobs, foreign: found.length - jobs.length };
}

/** Returns a test of the filter's `queues` and `find`, by which the broker does not select. */
export function entryTest(client: Broker, { queues, find }: JobFilter): (job: JobEntry) => boolean {
  const hasName = nameSearch(client, find);
  return (job) => queues?.includes(job.queue ?? DEFAULT_QUEUE) !== false && hasName(job);
}

/** False for the work of a gateway or of Bencher, and for any session. */
export function isLocal(job: JobEntry): boolean {
  return job.from === 'local' && isSingleJob(job);
}

export function printForeignCount(foreign: number): void {
  if (foreign > 0) printNotice(`left out: ${count(foreign, 'job')} of a gateway, of Bencher or in a session`);
}

/** Finds at least the newest `limit` matches in each state. Steps and the parts of a chunked encode never match. */
async function findMatches(client: Broker, filter: JobFilter, hostRuns: boolean, limit: number): Promise<JobEntry[]> {
  const { since = 0, states } = filter;
  const tasks = filter.tasks ? await taskKeys(client, filter.tasks, hostRuns) : filter.keys;
  const isWanted = entryTest(client, filter);
  const query = { limit, since, tasks, isWanted };
  if (states === undefined) return [...(await readHistory(client, query)).jobs];
  const found = new Map<string, JobEntry>();
  // Without a host, show a running job as waiting, although the journal still records it as running.
  const shownState = ({ state }: JobEntry): JobState => (state === 'running' && !hostRuns ? 'waiting' : state);
  const keep = (entries: readonly JobEntry[]): number => {
    const matches = entries.filter(
      (job) => states.includes(shownState(job)) && tasks?.includes(job.task) !== false && isWanted(job),
    );
    for (const job of matches) found.set(job.id, job);
    return matches.length;
  };
  const readSessions = sessionReader(client);
  const isLive = states.includes(hostRuns ? 'running' : 'waiting');
  const lists = STATES.flatMap((state) =>
    (state === 'running' ? isLive : states.includes(state)) ? LISTS[state] : [],
  );
  for (const state of lists) {
    if (state === 'failed') {
      // A session counts as failed if any of its ops has failed.
      for (const job of (await readHistory(client, { ...query, failed: true })).jobs) found.set(job.id, job);
      continue;
    }
    let missing = limit;
    for await (const page of newestJobs(client, () => missing, { state, tasks, topLevel: true })) {
      const timely = page.filter((job) => (job.completed_at ?? job.created_at ?? 0) >= since);
      const listed = timely.filter((job) => wholeOf(job) === undefined);
      missing -= keep(listed.filter((job) => job.session_id === undefined).map((job) => entryOf([job])));
      missing -= keep(await readSessions(listed));
      // Stop at a job from before `since` only in a list of finished jobs, where all further jobs have ended even
      // earlier. The lists of unfinished jobs have a different order.
      if (missing <= 0 || (timely.length < page.length && page[0]?.completed_at !== null)) break;
    }
  }
  // Search the closed sessions too, because a gateway's job that was ended between two ops has no cancelled op.
  for (const reason of states.includes('cancelled') ? EARLY_ENDINGS.keys() : []) {
    const sessions = await closedSessions(client, reason, since);
    keep(await readSessions(sessions.map((session) => ({ session_id: String(session['session_id']) }))));
  }
  // Search the open sessions too, because a session has no running job between two ops.
  if (isLive)
    for await (const page of inspectPages(client, 'sessions', { state: 'open' }))
      keep((await readSessions(page)).filter(({ createdAt }) => Date.parse(createdAt) >= since));
  return [...found.values()];
}

/** Returns a function that reads the sessions of the given jobs, skipping any session that it has already read. */
function sessionReader(client: Broker): (jobs: readonly Pick<JobView, 'session_id'>[]) => Promise<JobEntry[]> {
  const seen = new Set<string>();
  return (jobs) => {
    const ids = [...new Set(jobs.flatMap(({ session_id: id }) => (id === undefined || seen.has(id) ? [] : id)))];
    for (const id of ids) seen.add(id);
    return inBatches(ids, (id) => readSession(client, id));
  };
}
