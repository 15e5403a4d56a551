/** Tells a waiting user why a job has not started. The broker pushes progress, but not this. */

import type { BrokerClient } from '@reelhost/sdk';
import type { ProgressLine } from '../terminal/progress-line.js';
import { remark } from '../terminal/terminal.js';
import { requireStateDir } from './connection.js';
import { findEntries } from './history.js';
import { executorCrashes } from './part-troubles.js';
import { waitText } from './waiting.js';

const LOOK_EVERY_MS = 1_000;
/** A running job seldom waits again, and each query costs the broker CPU time beside an encode. */
const WHILE_RUNNING_EVERY_MS = 5_000;

/** `awaited` returns the id of the job. @returns a function that ends the notes */
export function showWaits(
  client: BrokerClient,
  awaited: () => string,
  line: Pick<ProgressLine, 'note' | 'clear'>,
): () => void {
  let isOver = false;
  let hasWaited = false;
  let running = { id: '', seenAt: 0 };
  let told: readonly string[] = [];
  // The progress line would cut an error short.
  const tellCrashes = (task: string): void => {
    const crashes = executorCrashes(requireStateDir(client), task);
    for (const crash of crashes.filter((each) => !told.includes(each))) {
      line.clear();
      remark(crash);
    }
    if (crashes.length > 0) told = crashes;
  };
  const look = async (): Promise<void> => {
    if (!client.isConnected) {
      hasWaited = true;
      return line.note('waiting for the host to come back', 'no_host');
    }
    const id = awaited();
    if (!hasWaited && id === running.id && performance.now() - running.seenAt < WHILE_RUNNING_EVERY_MS) return;
    const [job] = await findEntries(client, id);
    const op = job?.ops[0];
    if (isOver || job === undefined || op === undefined) return;
    if (op.state === 'running') running = { id, seenAt: performance.now() };
    if (op.waiting?.reason === 'executor') tellCrashes(job.task);
    if (op.waiting !== undefined) line.note(waitText(op.waiting), op.waiting.reason);
    else if (hasWaited && op.state === 'running') line.note('running', 'running');
    hasWaited = op.waiting !== undefined;
  };
  // A look that fails is made up for by the next one.
  const timer = setInterval(() => void look().catch(() => undefined), LOOK_EVERY_MS);
  return () => {
    isOver = true;
    clearInterval(timer);
  };
}
