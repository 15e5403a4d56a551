/** Queries the broker for open sessions, because an executor learns of a session only with its first op. */
import { BrokerClient } from '@reelhost/sdk';

const REPLY_TIMEOUT_MS = 5_000;

/** Whether a session of `task` is open. Undefined if the broker does not reply. */
export async function hasOpenSession(socketPath: string | undefined, task: string): Promise<boolean | undefined> {
  const timeouts = { connectTimeoutMs: REPLY_TIMEOUT_MS, requestTimeoutMs: REPLY_TIMEOUT_MS };
  let client: BrokerClient | undefined;
  try {
    client = await BrokerClient.connect({ socketPath, reconnect: false, ...timeouts });
    let cursor: string | null = null;
    do {
      const page = await client.inspect('sessions', { state: 'open', ...(cursor !== null && { cursor }) });
      if ((page.data as { task: string }[]).some((session) => session.task === task)) return true;
      cursor = page.nextCursor;
    } while (cursor !== null);
    return false;
  } catch {
    return undefined;
  } finally {
    await client?.close();
  }
}
