/**
 * Cleans up at the gateway after a cancelled `run`. The job's own handler cannot do so if it was killed or is waiting
 * for its next start.
 */
import { randomBytes } from 'node:crypto';
import { LOCAL_RUN_TASK, readLocalOrder, writeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { type BrokerClient, partsQueue } from '@reelhost/sdk';

/** With the broker's backoff, these retries cover about an hour in which the gateway is unavailable. */
const RETRIES = 60;

/**
 * Queues a cleanup job that ends this job's work at its gateway and removes its stored files. The cleanup job survives
 * a stop of the host.
 */
export async function clearFleetOf(client: BrokerClient, stateDir: string, jobId: string): Promise<void> {
  const order = readLocalOrder(stateDir, jobId);
  if (order?.gateway === undefined) return;
  const { schema, cwd, umask, gateway } = order;
  const id = randomBytes(16).toString('hex');
  const args = { title: `a step of job ${jobId.slice(0, 8)}` };
  try {
    // An order needs a command, although the executor runs none if `clears` is set.
    writeLocalOrder(stateDir, id, { schema, cwd, umask, gateway, argv: ['-version'], unchecked: false, clears: jobId });
    await client.enqueue({ id, task: LOCAL_RUN_TASK, queue: partsQueue(jobId), args, retries: RETRIES });
  } catch {
    // Ignore the error, because a full disk must not fail the cancel. The job's stored files then stay until they
    // expire.
  }
}
