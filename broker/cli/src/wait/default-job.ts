/** Chooses the job that `reelhost follow` follows if the user gives no id. */
import type { Broker } from '../client/connect/connection.js';
import type { JobEntry } from '../client/jobs/history.js';
import { isLocal, listJobs, selectJobs } from '../client/jobs/job-filter.js';
import { shortId } from '../client/jobs/job-ids.js';
import { CommandError, ExitCode } from '../exit-codes.js';

/** How many of the newest jobs are searched for a local one. */
const JOBS_SEARCHED = 200;
const MAX_OTHERS_SHOWN = 5;

/**
 * Returns the running local job that started last, or else the newest local job, with a note that names the choice.
 * @throws CommandError usage
 */
export async function defaultJob(client: Broker, hostRuns: boolean): Promise<{ job: JobEntry; note: string }> {
  const { jobs: running } = await selectJobs(client, { states: ['running'] }, hostRuns);
  const [last, ...others] = running.toSorted((a, b) => (b.startedAt ?? '').localeCompare(a.startedAt ?? ''));
  const job = last ?? (await listJobs(client, {}, hostRuns, JOBS_SEARCHED)).jobs.find(isLocal);
  if (job === undefined) throw new CommandError(ExitCode.usage, 'there is no recent local job; see: reelhost jobs');
  const lines = [
    `following ${shortId(job)}, the ${last === undefined ? 'latest' : 'running'} job: ${job.name ?? job.what}`,
  ];
  const ids = others.slice(0, MAX_OTHERS_SHOWN).map(shortId);
  if (others.length > ids.length) ids.push(`${others.length - ids.length} more`);
  if (ids.length > 0) lines.push(`also running, and started earlier: ${ids.join(', ')}`);
  return { job, note: lines.join('\n') };
}
