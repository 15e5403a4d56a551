/** The warnings below a list of jobs, for somebody who has not waited for a batch. */
import type { BrokerClient } from '@reelhost/sdk';
import type { JobEntry } from '../client/history.js';
import { isLocal, listJobs } from '../client/job-filter.js';
import { shortId } from '../client/job-ids.js';
import { executorWarnings } from '../client/step-warnings.js';

const MAX_UNLISTED = 500;

/** A list that is cut may show only the waiting end of a batch, so the jobs that its tasks have done meanwhile count too. */
export async function listWarnings(
  client: Parameters<typeof listJobs>[0] & Pick<BrokerClient, 'terms'>,
  { jobs, isCut }: { readonly jobs: readonly JobEntry[]; readonly isCut: boolean },
  hostRuns: boolean,
): Promise<string[]> {
  const listed = jobs.filter(isLocal);
  const oldest = listed.at(-1);
  if (oldest === undefined) return [];
  const filter = { keys: [...new Set(listed.map(({ task }) => task))], since: Date.parse(oldest.createdAt) };
  const more = isCut ? (await listJobs(client, { ...filter, states: ['done'] }, hostRuns, MAX_UNLISTED)).jobs : [];
  const done = [...listed, ...more].filter(({ state }) => state === 'done');
  return executorWarnings(client, new Map(done.map((job) => [job.id, shortId(job)])));
}
