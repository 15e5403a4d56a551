/** Extends the operator's cancel of one attempt to all attempts with its job key, including those that arrive later. */
import type { Context } from '../context.js';
import type { Job } from '../store/rows.js';
import type { JobsInHand } from './jobs-in-hand.js';

type Parts = Context & { readonly jobsInHand: JobsInHand };

const BY_OPERATOR = { by: 'operator' } as const;

/** Returns the ids of the attempts that it has cancelled, or undefined if the job has no key. */
export async function cancelOtherAttempts(
  { store, clock, jobsInHand }: Parts,
  job: Job,
): Promise<string[] | undefined> {
  if (job.jobKey == null) return undefined;
  const cancelled: string[] = [];
  for (const id of await store.attempts.cancelKey(job.jobKey, job.id, clock.now())) {
    const other = await jobsInHand.cancel(id, BY_OPERATOR);
    if (other?.cancelBy === 'operator') cancelled.push(id);
  }
  return cancelled;
}

/** Cancels a job that has just been stored if the operator has cancelled its key. Returns the job's current record. */
export async function followCancelledKey({ store, jobsInHand }: Parts, job: Job): Promise<Job> {
  if (job.jobKey == null || job.finishedAt !== null || !(await store.attempts.isCancelled(job.jobKey))) return job;
  return (await jobsInHand.cancel(job.id, BY_OPERATOR)) ?? job;
}
