/** Finds or submits the job of a watched file, so that the file's work is not done twice. */
import { type BrokerClient, BrokerError, type JobHandle } from '@reelhost/sdk';
import { inspect } from '../../client/connect/connection.js';
import { findEntries } from '../../client/jobs/history.js';
import { readSkippedSteps, type SkippedSteps } from '../../client/steps/step-replays.js';
import { readSteps, readStepViews } from '../../client/steps/steps.js';
import { jobIdOf } from '../records/identity.js';
import type { WatchOptions } from '../watch-options.js';
import type { Attempt } from './backlog.js';
import { type Arrival, type Feed, jobTimeout } from './feed.js';

/** Finds an earlier job of the file that `reelhost retry` has queued again. Ignores failed and cancelled jobs. */
export async function findRetried(
  client: BrokerClient,
  { identity, attempt, firstAttempt = 0 }: Attempt,
): Promise<JobHandle | undefined> {
  for (let earlier = attempt - 1; earlier >= firstAttempt; earlier -= 1) {
    const [job] = await findEntries(client, jobIdOf(identity, earlier));
    if (job !== undefined && job.state !== 'failed' && job.state !== 'cancelled') return client.attach(job.id);
  }
  return undefined;
}

/**
 * Retries the file's last job if some of its steps have succeeded, because a new job would repeat them.
 * @returns the attempt of that job and the steps that it skips, or undefined if the file needs a new job
 */
export async function continueSteps(
  client: BrokerClient,
  memo: Attempt,
  options: WatchOptions,
): Promise<{ readonly memo: Attempt; readonly skipped: SkippedSteps } | undefined> {
  const { firstAttempt = 0 } = memo;
  if (memo.attempt === firstAttempt) return undefined;
  for (let attempt = memo.attempt; attempt >= firstAttempt; attempt -= 1) {
    const [job] = await findEntries(client, jobIdOf(memo.identity, attempt));
    if (job === undefined) continue;
    if (attempt === memo.attempt || !(await readSteps(client, job)).some(({ state }) => state === 'done')) break;
    // A retried job keeps its old timeout, within which a long step may never finish. So prefer a new job with a longer
    // timeout if the user has set one, or if the old job has timed out.
    const { data } = await inspect(client, 'job', { id: job.id });
    const isTooShort = jobTimeout(client, options) > (data.timeout_ms ?? 0);
    if (isTooShort && (options.timeout_sec !== undefined || data.error?.type === 'timeout')) break;
    if (await hasChangedStep(client, job.id)) break;
    const skipped = await readSkippedSteps(client, job.id);
    await client.retry(job.id);
    return { memo: { ...memo, attempt }, skipped };
  }
  return undefined;
}

/**
 * Whether the job's script has called an already finished step with different arguments. Retrying the job cannot run
 * that step again, so the file needs a new job.
 */
export async function hasChangedStep(client: BrokerClient, id: string): Promise<boolean> {
  return (await readStepViews(client, id)).some(({ changed }) => changed);
}

export async function submitOnce(client: BrokerClient, feed: Feed, arrival: Arrival): Promise<JobHandle> {
  try {
    return await feed.submit(client, arrival);
  } catch (error) {
    if (!(error instanceof BrokerError && error.code === 'invalid_enqueue')) throw error;
    // An earlier watch may have submitted the job with other options, such as another priority.
    await client.status(arrival.id).catch(() => Promise.reject(error));
    return client.attach(arrival.id);
  }
}
