/**
 * Sorts jobs so that each follows its dependencies. Sorting by creation time is not enough, because a job and its
 * dependency may be created in the same millisecond.
 */
import type { JobView } from '@reelhost/protocol/internal';
import { type Broker, inspect } from '../client/connect/connection.js';
import { inBatches, type JobEntry, newestFirst } from '../client/jobs/history.js';

/** The broker's view of each job, by its id. Undefined for a job that is gone. */
export type JobViews = ReadonlyMap<string, JobView | undefined>;

export async function readViews(client: Broker, jobs: readonly Pick<JobEntry, 'id'>[]): Promise<JobViews> {
  return new Map(
    await inBatches(jobs, async ({ id }) => [id, (await inspect(client, 'jobs', { id, limit: 1 })).data[0]] as const),
  );
}

/** Sorts jobs oldest first, except that each job comes after its dependencies. */
export function inDependencyOrder(jobs: readonly JobEntry[], views: JobViews): JobEntry[] {
  const oldestFirst = new Map(jobs.toSorted((a, b) => newestFirst(b, a)).map((job) => [job.id, job]));
  return [...dependenciesFirst(oldestFirst, ({ id }) => views.get(id)?.after ?? []).values()];
}

/** Keeps the given order, except that each job comes after those of its dependencies that are among `jobs`. */
export function dependenciesFirst<Job>(
  jobs: ReadonlyMap<string, Job>,
  afterOf: (job: Job) => readonly string[],
): Map<string, Job> {
  const ordered = new Map<string, Job>();
  const visited = new Set<string>();
  // Use a stack and not recursion, because a chain may have any length.
  const stack = [...jobs.keys()].reverse();
  while (stack.length > 0) {
    const id = stack.pop() as string;
    const job = jobs.get(id) as Job;
    if (visited.has(id)) ordered.set(id, job);
    else {
      visited.add(id);
      stack.push(id, ...afterOf(job).filter((parent) => jobs.has(parent) && !visited.has(parent)));
    }
  }
  return ordered;
}
