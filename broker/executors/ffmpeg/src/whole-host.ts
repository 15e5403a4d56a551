/**
 * Asks the broker whether an exclusive job runs, so that the executor can skip its periodic toolchain check during a
 * benchmark. The broker cannot delay that check itself, because the check is not a job.
 */
import { BrokerClient, type ResourcesView } from '@reelhost/sdk';

const ANSWER_MS = 5_000;

/** Whether a job holds the whole host. False if the broker does not answer. */
export async function isHostTaken(socketPath: string | undefined): Promise<boolean> {
  const timeouts = { connectTimeoutMs: ANSWER_MS, requestTimeoutMs: ANSWER_MS };
  let client: BrokerClient | undefined;
  try {
    client = await BrokerClient.connect({ socketPath, reconnect: false, ...timeouts });
    const { data } = await client.inspect('resources');
    return (data as unknown as ResourcesView).host.holders.length > 0;
  } catch {
    return false;
  } finally {
    await client?.close();
  }
}
