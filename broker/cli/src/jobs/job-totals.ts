/** What `jobs` says below its table: how many jobs there are, also beyond the rows that it shows. */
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
import { type JobFilter, LISTS } from '../client/jobs/job-filter.js';
import type { IdFormat } from '../client/jobs/job-ids.js';
import { nameSearch } from '../client/jobs/name-search.js';
import { taskKeys } from '../client/jobs/task-names.js';
import { count } from '../terminal/amounts.js';
import { withShortIds } from '../terminal/wait-reasons.js';
import { withoutHost } from './job-text.js';

/** Of each of the broker's lists, so that a long history does not slow the command down. */
const MOST_READ = 2_000;

export interface Totals {
  readonly jobs: readonly JobEntry[];
  /** The states that may have more jobs. */
  readonly cutStates: readonly JobState[];
}

/**
 * Unlike `listJobs` it sends no request per session, and reads stored commands only for `find`. So an entry may lack
 * ops and a title.
 */
export async function readTotals(client: Broker, filter: JobFilter, hostRuns: boolean): Promise<Totals> {
  const { states, find, since = 0 } = filter;
  const tasks = filter.tasks && (await taskKeys(client, filter.tasks, hostRuns));
  const hasName = nameSearch(client, find);
  const readPages = find === undefined ? newestUntitledJobs : newestJobs;
  const views = new Map<string, JobView>();
  const cutStates: JobState[] = [];
  for (const [shown, lists] of Object.entries(LISTS)) {
    for (const state of lists) {
      let read = 0;
      for await (const page of readPages(client, () => MOST_READ, { state, tasks, topLevel: true })) {
        const named = page.filter((job) => hasName(entryOf([job])));
        if (read >= MOST_READ && named.length > 0) {
          cutStates.push(shown as JobState);
          break;
        }
        read += named.length;
        for (const job of named) if (wholeOf(job) === undefined) views.set(job.id, job);
        // Finished jobs are sorted by their end.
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

/** A job that waits for a runner or for its gateway has the state `running`. */
function onlyWaits({ ops }: JobEntry): boolean {
  return ops.at(-1)?.progress?.stage === 'waiting';
}

/** Why nothing advances, if all running jobs only wait. */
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
