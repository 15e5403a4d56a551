/** What `run`, `submit`, `wait` and `watch` share when they follow a job. */
import { setTimeout as wait } from 'node:timers/promises';
import type { JobHandle, ProgressReport } from '@reelhost/sdk';
import { type Broker, inspect } from '../connect/connection.js';

/** The exit code after Ctrl-C. */
export const INTERRUPTED = 130;
/** How long a command waits for a cancelled job to stop. */
export const CANCEL_WITHIN_MS = 10_000;
const LOOK_EVERY_MS = 50;

/** Resolves after the last report. Never rejects: the job's outcome tells of a lost connection. */
export async function followProgress(job: JobHandle, show: (report: ProgressReport) => void): Promise<void> {
  try {
    for await (const report of job.progress()) show(report);
  } catch {}
}

/** A cancelled job ends at once, but its program needs time to stop. @returns whether it has, as far as is known */
export async function untilStopped(client: Broker, id: string, withinMs = CANCEL_WITHIN_MS): Promise<boolean> {
  for (const until = Date.now() + withinMs; ; await wait(LOOK_EVERY_MS)) {
    const reply = await inspect(client, 'job', { id }).catch(() => undefined);
    if (reply?.data.stopping !== true) return true;
    if (Date.now() >= until) return false;
  }
}
