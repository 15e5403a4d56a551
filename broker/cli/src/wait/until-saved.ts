/** Waits for the program of an ended job while it saves its work, because the job's outcome comes before that. */
import { setTimeout as wait } from 'node:timers/promises';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from '../client/connect/connection.js';
import { maySave } from '../client/progress/job-progress.js';
import { untilEnd } from '../client/progress/job-wait.js';

const POLL_MS = 100;
/** How long a disconnected broker may take to answer. The host may have stopped for good when the program ended. */
const ANSWER_WITHIN_MS = 2_000;

/**
 * Waits while the program of an ended task or queued command, or that of one of its steps, still runs. An interrupt
 * ends the wait.
 * @returns false if the program is known to run after `withinMs`
 */
export async function untilSaved(
  client: BrokerClient,
  id: string,
  withinMs: number,
  interrupt?: AbortSignal,
): Promise<boolean> {
  const deadline = performance.now() + withinMs;
  for (; interrupt?.aborted !== true; await wait(POLL_MS)) {
    const isSaving = inspect(client, 'job', { id }).then(
      ({ data }) => data.stopping === true && maySave(client, String(data.task)),
      () => false,
    );
    let answer: unknown;
    do answer = await untilEnd(isSaving, undefined, ANSWER_WITHIN_MS);
    while (answer === undefined && client.isConnected);
    if (answer !== true) break;
    if (performance.now() >= deadline) return false;
  }
  return true;
}
