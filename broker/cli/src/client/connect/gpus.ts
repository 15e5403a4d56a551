/** Asks a running broker about the host's cards. */
import { setTimeout as wait } from 'node:timers/promises';
import type { GpusView } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from './connection.js';

const POLL_MS = 25;

/** Returns what the broker knows, and causes no query. Undefined if the host does not ask `nvidia-smi`. */
export async function knownGpus(client: BrokerClient): Promise<GpusView | undefined> {
  return (await inspect(client, 'resources')).data.gpus;
}

/**
 * Has the broker query the cards, unless it has just done so, and waits for at most `withinMs`. Call it only if
 * {@link knownGpus} has found a view.
 */
export async function freshGpus(client: BrokerClient, withinMs: number): Promise<GpusView | undefined> {
  const until = performance.now() + withinMs;
  let view = (await inspect(client, 'gpus')).data ?? undefined;
  while (view?.asking === true && performance.now() < until) {
    await wait(POLL_MS);
    view = await knownGpus(client);
  }
  return view;
}
