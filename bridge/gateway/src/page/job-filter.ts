/** Parses the filter of the dashboard's job list. Unlike the API's, its `find` and `failed` mean what the rows show. */
import { runnerIdOf } from '../core/routing.js';
import { reasonOf, stateOf } from '../core/row-words.js';
import { hasWords, type Searched, searchedOfJob, wordsOf } from '../core/search.js';
import type { Waiting } from '../core/waiting.js';
import { cancelView } from '../fleet/views.js';
import { filterOf, type JobsParts, waitsOf } from '../http/jobs-api.js';
import type { JobFilter, ListedJob } from '../store/history.js';

/** @throws {HttpError} 400 */
export function jobFilterOf(parts: JobsParts, query: URLSearchParams): JobFilter {
  const filter = filterOf(query);
  const words = wordsOf(filter.find ?? '');
  const narrow = async (jobs: ListedJob[]): Promise<ListedJob[]> => {
    const waits = await waitsOf(parts, jobs);
    return jobs.filter((job) => hasWords(searchedOf(job, waits.get(job.id) ?? null), words));
  };
  return {
    ...filter,
    withoutHandedBack: query.get('state') === 'failed',
    find: undefined,
    ...(words.length > 0 && { narrow }),
  };
}

function searchedOf(job: ListedJob, waiting: Waiting | null): Searched {
  const { id, state, finishedAt, failure, runnerName, runnerKey } = job;
  const error = failure === null ? null : JSON.parse(failure);
  const outcome = { state, finishedAt, error, cancel: cancelView(job), waiting };
  const runner = runnerName ?? (runnerKey === null ? null : runnerIdOf(runnerKey));
  return searchedOfJob(id, job, [runner, stateOf(outcome), reasonOf(outcome)]);
}
