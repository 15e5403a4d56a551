/** Fetches the outcome of a dependency from the broker, if it did not fit into the `execute` message. */
import { BrokerClient } from './client.js';
import type { JobOutcome } from './client-views.js';
import type { OutcomeFetcher } from './dependency.js';

/** The connect timeout, which is long enough for a restart of the broker. */
const CONNECT_WITHIN_MS = 30_000;

/**
 * Returns a function that fetches outcomes one at a time. Each fetch opens its own connection to the broker, so an
 * executor has at most one such connection.
 */
export function outcomeFetcher(socketPath: string | undefined): OutcomeFetcher {
  let last: Promise<unknown> = Promise.resolve();
  return (jobId, signal) => {
    const next = last.then(() => fetchOutcome(socketPath, jobId, signal));
    last = next.then(
      () => undefined,
      () => undefined,
    );
    return next;
  };
}

async function fetchOutcome(socketPath: string | undefined, jobId: string, signal: AbortSignal): Promise<JobOutcome> {
  signal.throwIfAborted();
  const client = await BrokerClient.connect({ socketPath, connectTimeoutMs: CONNECT_WITHIN_MS });
  const close = (): void => void client.close();
  signal.addEventListener('abort', close);
  try {
    signal.throwIfAborted();
    return await client.attach(jobId).outcome;
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}
