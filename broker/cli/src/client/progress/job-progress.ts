/** Follows a job's progress and waits for a cancelled job to stop, for `run`, `submit`, `wait` and `watch`. */
import { setTimeout as wait } from 'node:timers/promises';
import type { JobHandle, ProgressReport } from '@reelhost/sdk';
import { type Broker, inspect } from '../connect/connection.js';

/** The exit code after Ctrl-C. */
export const INTERRUPTED = 130;
/** How long a command waits for a cancelled job to stop. */
export const CANCEL_WITHIN_MS = 10_000;
const POLL_MS = 50;

/**
 * Passes each progress report to `show` until the last one. Never rejects, because the job's outcome reports a lost
 * connection.
 */
export async function followProgress(job: JobHandle, show: (report: ProgressReport) => void): Promise<void> {
  try {
    for await (const report of job.progress()) show(report);
  } catch {}
}

/**
 * Waits for a cancelled job's program to stop, which takes longer than the cancel itself.
 * @returns false if the program is known to be still stopping after `withinMs`
 */
export async function untilStopped(client: Broker, id: string, withinMs = CANCEL_WITHIN_MS): Promise<boolean> {
  for (const until = Date.now() + withinMs; ; await wait(POLL_MS)) {
    const reply = await inspect(client, 'job', { id }).catch(() => undefined);
    if (reply?.data.stopping !== true) return true;
    if (Date.now() >= until) return false;
  }
}
