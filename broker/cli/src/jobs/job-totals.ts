/** Counts the jobs for the summary below the table of `jobs`, including those beyond the rows shown. */
import type { JobView } from '@reelhost/protocol/internal';
import type { Broker } from '../client/connect/connection.js';
import {
  entryOf,
  type JobEntry,
  type JobState,
  keyOf,
  newestJobs,
  newestUntitledJobs,
  wholeOf,
} from '../client/jobs/history.js';
import { entryTest, type JobFilter, LISTS } from '../client/jobs/job-filter.js';
import type { IdFormat } from '../client/jobs/job-ids.js';
import { taskKeys } from '../client/jobs/task-names.js';
import { count } from '../terminal/amounts.js';
import { withShortIds } from '../terminal/wait-reasons.js';
import { withoutHost } from './job-text.js';

/**
 * Reading one of the broker's lists stops after about this many matching jobs, to keep the command fast. Jobs that do
 * not match `--find` or `--queue` do not count, so a search may read the whole history.
 */
const MAX_READ = 2_000;

export interface Totals {
  readonly jobs: readonly JobEntry[];
  /** The states that may have more jobs than were read. */
  readonly cutStates: readonly JobState[];
}

/**
 * Reads the jobs to count. It is cheaper than `listJobs`, but an entry may lack ops and a title: it does not query each
 * session for its ops, and it reads stored command lines only if `filter.find` is set.
 */
export async function readTotals(client: Broker, filter: JobFilter, hostRuns: boolean): Promise<Totals> {
  const { states, find, since = 0 } = filter;
  const tasks = filter.tasks && (await taskKeys(client, filter.tasks, hostRuns));
  const isWanted = entryTest(client, filter);
  const readPages = find === undefined ? newestUntitledJobs : newestJobs;
  const views = new Map<string, JobView>();
  const cutStates: JobState[] = [];
  for (const [shown, lists] of Object.entries(LISTS)) {
    for (const state of lists) {
      let read = 0;
      for await (const page of readPages(client, () => MAX_READ, { state, tasks, topLevel: true })) {
        const named = page.filter((job) => isWanted(entryOf([job])));
        if (read >= MAX_READ && named.length > 0) {
          cutStates.push(shown as JobState);
          break;
        }
        read += named.length;
        for (const job of named) if (wholeOf(job) === undefined) views.set(job.id, job);
        // Stop at a page that reaches back before `since`, because finished jobs are listed by their end, newest first.
        if ((page.at(-1)?.completed_at ?? since) < since) break;
      }
    }
  }
  const groups = new Map<string, JobView[]>();
  for (const job of views.values()) groups.set(keyOf(job), [...(groups.get(keyOf(job)) ?? []), job]);
  const matches = ({ state, task, createdAt, endedAt }: JobEntry): boolean =>
    states?.includes(state) !== false &&
    tasks?.includes(task) !== false &&
    Date.parse((states && endedAt) ?? createdAt) >= since;
  const jobs = [...groups.values()].map((ops) => (hostRuns ? entryOf(ops) : withoutHost(entryOf(ops))));
  return { jobs: jobs.filter(matches), cutStates: cutStates.filter((state) => states?.includes(state) !== false) };
}

/** Whether a running job's progress says that it is only waiting, for example for a runner or for its gateway. */
function onlyWaits({ ops }: JobEntry): boolean {
  return ops.at(-1)?.progress?.stage === 'waiting';
}

/** Explains why nothing advances, if all running jobs are only waiting. */
export function standstillText(jobs: readonly JobEntry[], formatId?: IdFormat): string | undefined {
  const running = jobs.filter(({ state }) => state === 'running');
  const detail = running.at(-1)?.ops.at(-1)?.progress?.detail;
  return detail && running.every(onlyWaits) ? `Oldest running job: ${withShortIds(detail, formatId)}` : undefined;
}

export function summary(found: readonly JobEntry[], cutStates: readonly string[] = []): string {
  const shown = found.map(({ state, suspended }) => (state === 'running' && suspended ? 'suspended' : state));
  const idle = found.filter((job, at) => shown[at] === 'running' && onlyWaits(job));
  const states: typeof shown = ['running', 'suspended', 'waiting', 'done', 'failed', 'cancelled'];
  const parts = states.flatMap((state) => {
    const number = shown.filter((each) => each === state).length;
    const note = state === 'running' && idle.length > 0 && number > 1 ? ` (${idle.length} of them waiting)` : '';
    return number === 0 ? [] : [`${number}${cutStates.includes(state) ? '+' : ''} ${state}${note}`];
  });
  return `${cutStates.length > 0 ? `${found.length}+ jobs` : count(found.length, 'job')}: ${parts.join(', ')}`;
}
