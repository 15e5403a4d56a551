/** Finds or submits the job of a watched file, so that the file's work is not done twice. */
import { type BrokerClient, BrokerError, type JobHandle } from '@reelhost/sdk';
import { findEntries } from '../client/history.js';
import type { Attempt } from './backlog.js';
import type { Arrival, Feed } from './feed.js';
import { jobIdOf } from './identity.js';

/** The job of an earlier attempt that `reelhost retry` has queued again, unless it has failed once more. */
export async function findRetried(
  client: BrokerClient,
  { identity, attempt }: Attempt,
): Promise<JobHandle | undefined> {
  for (let earlier = attempt - 1; earlier >= 0; earlier -= 1) {
    const [job] = await findEntries(client, jobIdOf(identity, earlier));
    if (job !== undefined && job.state !== 'failed' && job.state !== 'cancelled') return client.attach(job.id);
  }
  return undefined;
}

export async function submitOnce(client: BrokerClient, feed: Feed, arrival: Arrival): Promise<JobHandle> {
  try {
    return await feed.submit(client, arrival);
  } catch (error) {
    if (!(error instanceof BrokerError && error.code === 'invalid_enqueue')) throw error;
    // An earlier watch may have submitted it with other options, such as another priority.
    await client.status(arrival.id).catch(() => Promise.reject(error));
    return client.attach(arrival.id);
  }
}
