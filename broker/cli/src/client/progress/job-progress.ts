/** Follows a job's progress and waits for a cancelled job to stop, for `run`, `submit`, `wait` and `watch`. */
import { setTimeout as wait } from 'node:timers/promises';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import type { BrokerClient, JobHandle, ProgressReport } from '@reelhost/sdk';
import { inspect } from '../connect/connection.js';
import { readUpStatus } from '../state-dir/status-file.js';

/** The exit code after Ctrl-C. */
export const INTERRUPTED = 130;
/** How long a command waits for the broker to confirm that a cancelled job has stopped. */
export const CANCEL_WITHIN_MS = 10_000;
/** How long a command waits in all for a cancelled job whose program may be saving its work. */
export const SAVED_WITHIN_MS = SCRIPT_SAVE_MS + 5_000;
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

/** Whether this is a `[[task]]` or a queued command, whose program gets time to save its work after SIGTERM. */
export function maySave(client: BrokerClient, task: string): boolean {
  const stateDir = stateDirOf(client.terms);
  return (
    stateDir !== undefined && readUpStatus(stateDir)?.parts.some((part) => part.executor === `task:${task}`) === true
  );
}

/** How long a command waits for a cancelled job of this task to stop. */
function stopLimitMs(client: BrokerClient, task: string): number {
  return maySave(client, task) ? SAVED_WITHIN_MS : CANCEL_WITHIN_MS;
}

/**
 * Waits for a cancelled job's program to stop, which takes longer than the cancel itself.
 * @returns false if the program is known to be still stopping after `withinMs`, which defaults to {@link stopLimitMs}
 */
export async function untilStopped(
  client: BrokerClient,
  id: string,
  withinMs?: number,
  begunAt = Date.now(),
): Promise<boolean> {
  for (; ; await wait(POLL_MS)) {
    const reply = await inspect(client, 'job', { id }).catch(() => undefined);
    if (reply?.data.stopping !== true) return true;
    if (Date.now() - begunAt >= (withinMs ?? stopLimitMs(client, String(reply.data.task)))) return false;
  }
}
