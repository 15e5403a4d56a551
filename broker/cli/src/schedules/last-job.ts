/** Reads and describes the last job of a schedule. */
import type { Broker } from '../client/connect/connection.js';
import { findEntries, type JobEntry } from '../client/jobs/history.js';
import { shortId } from '../client/jobs/job-ids.js';
import type { ScheduleEntry } from '../client/jobs/schedule-list.js';
import { formatDuration } from '../terminal/amounts.js';

export type LastJob = Pick<JobEntry, 'state' | 'createdAt' | 'startedAt' | 'endedAt'>;

/** Returns null before the schedule's first job, and once its last job has been removed. */
export async function readLastJob(client: Broker, { lastJobId }: ScheduleEntry): Promise<LastJob | null> {
  const job = lastJobId === null ? undefined : (await findEntries(client, lastJobId))[0];
  if (job === undefined) return null;
  const { state, createdAt, startedAt, endedAt } = job;
  return { state, createdAt, startedAt, endedAt };
}

/** "5470b5f2 failed 3 h ago", "5470b5f2 running for 12 s", or only the id of a job that is no longer kept. */
export function lastJobText(id: string | null, job: LastJob | null): string {
  const shown = shortId({ id: id ?? '' });
  if (job === null) return shown;
  const { state, createdAt, startedAt, endedAt } = job;
  const age = formatDuration(Date.now() - Date.parse(endedAt ?? startedAt ?? createdAt));
  const largestUnit = age.split(' ', 2).join(' ');
  return `${shown} ${state} ${endedAt === null ? `for ${largestUnit}` : `${largestUnit} ago`}`;
}
