/**
 * Decides how long a job's processes have between SIGTERM and SIGKILL, and makes the SDK and the job's next attempt wait
 * for that time.
 */
import { SAVE_MS } from '@reelhost/protocol/internal';
import type { TaskContext } from '@reelhost/sdk';
import { allowToSave } from '@reelhost/sdk/internal';
import { KillDeadline } from '@reelhost/session-ops/process/kill-deadline';
import { awaitLeftovers } from '@reelhost/session-ops/process/leftovers';

/** The time until SIGKILL in a forced stop. `reelhost up` kills this process 3 s after it has forced the stop. */
export const FORCED_SAVE_MS = 2_000;
/**
 * How long the remaining processes of a program that has ended by itself, such as the `xz` of `> >(xz > out.xz)`, may
 * run on. They get the same time again after SIGTERM.
 */
const LEFTOVER_MS = 5_000;
/** How long a cancelled job's `docker` or `podman` client may run, before the container's own stop timeout begins. */
export const CLIENT_MS = 5_000;

/** For each job with a running program, a promise that resolves when that program has ended or got SIGKILL. */
const running = new Map<string, Promise<void>>();

/** The time from SIGTERM to SIGKILL for an aborted job. */
export function saveMsOf(job: TaskContext, isContainerClient: boolean): number {
  return isContainerClient && job.reason !== 'stopping' ? CLIENT_MS : SAVE_MS;
}

/**
 * The time that a program's remaining processes get before SIGTERM, and again after it. If the program may have passed
 * a stop signal on to them, they are saving, and an early SIGTERM could interrupt that.
 */
export function leftoverMsOf(wasSignalled: boolean): number {
  return wasSignalled ? SAVE_MS : LEFTOVER_MS;
}

/** Records that the job's program runs. Call the returned function when it has ended or got SIGKILL. */
export function noteProgram({ jobId, signal }: TaskContext): () => void {
  let resolve = (): void => {};
  const over = new Promise<void>((settle) => {
    resolve = settle;
  });
  running.set(jobId, over);
  allowToSave(signal, over);
  return () => {
    if (running.get(jobId) === over) running.delete(jobId);
    resolve();
  };
}

/**
 * Waits until the processes with this marker have ended or have had their time to save, which begins now. A stopping
 * task waits for that too.
 */
export function awaitSave(job: TaskContext, marker: string, forced: AbortSignal | undefined): Promise<void> {
  const deadline = new KillDeadline(forced && { signal: forced, killAfterMs: FORCED_SAVE_MS }, () => {});
  deadline.start(SAVE_MS);
  const grace = { graceMs: Number.POSITIVE_INFINITY, isHeld: () => false };
  const over = awaitLeftovers({ marker, isTrusted: true }, grace, () => deadline.hasPassed).then(() =>
    deadline.cancel(),
  );
  allowToSave(job.signal, over);
  return over;
}

/**
 * Waits while an earlier attempt of the job still saves, because this attempt would read a half-written file. The
 * broker starts such an attempt if it has given the earlier one up. The wait does not count towards the job's timeout.
 */
export async function awaitEarlierSave(job: TaskContext, progress: TaskContext['progress']): Promise<void> {
  if (!running.has(job.jobId)) return;
  progress({ stage: 'waiting', detail: 'waiting for the previous attempt to stop', held: true });
  await running.get(job.jobId);
  progress({ stage: 'resumed' });
}
