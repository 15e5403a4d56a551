/** Waits for jobs on behalf of a command. It shows their progress or why they wait, and handles Ctrl-C. */
import type { BrokerClient, JobHandle, ProgressReport } from '@reelhost/sdk';
import type { ProgressLine } from '../../terminal/progress-line.js';
import { EndlessWait } from './endless-wait.js';
import { CANCEL_WITHIN_MS, followProgress, untilStopped } from './job-progress.js';
import { showWaits } from './wait-notes.js';

const MAX_TIMER_MS = 2 ** 31 - 1;

export interface JobWait {
  readonly jobs: readonly JobHandle[];
  /** The wait ends when this promise settles. */
  readonly ended: Promise<unknown>;
  readonly interrupt: AbortSignal;
  /** If true, `interrupt` cancels the jobs. Otherwise it only ends the wait. */
  readonly cancels?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
  /** Receives the reason why the first unfinished job waits. */
  readonly line: Pick<ProgressLine, 'note' | 'clear' | 'around'> | undefined;
  /** Receives the progress reports, if there is only one job. */
  show(report: ProgressReport): void;
}

/**
 * Waits until `wait.ended` settles, the timeout passes or `wait.interrupt` is aborted.
 * @throws CommandError if this command runs inside a job and the wait can never end. With `cancels`, the jobs are
 * cancelled first.
 */
export async function awaitJobs(client: BrokerClient, wait: JobWait): Promise<void> {
  const { jobs, ended, interrupt, line } = wait;
  const unfinished = new Set(jobs);
  for (const job of jobs) job.outcome.then(() => unfinished.delete(job)).catch(() => undefined);
  const [only] = jobs.length === 1 ? jobs : [];
  if (only !== undefined) void followProgress(only, (report) => unfinished.size === 0 || wait.show(report));
  const first = (): string => unfinished.values().next().value?.jobId ?? '';
  const endNotes = line && showWaits(client, first, line);
  // A wait with a timeout cannot be endless.
  const endless = wait.timeoutMs === undefined ? new EndlessWait(client, first) : undefined;
  try {
    await untilEnd(Promise.race([ended, endless?.found ?? ended]), interrupt, wait.timeoutMs);
    if (wait.cancels === true && (interrupt.aborted || endless?.error !== undefined)) {
      const begunAt = Date.now();
      // The jobs whose programs outlast the broker's wait, which is shorter than ours so that its replies come in time.
      const saving: string[] = [];
      // Cancel in reverse order, so that a later job that still waits cannot start in the slot that an earlier one
      // frees.
      const replies = [...unfinished].reverse().map(async (job) => {
        if ((await job.cancel({ waitMs: CANCEL_WITHIN_MS / 2 })).stopped === false) saving.push(job.jobId);
      });
      const stopped = Promise.allSettled([...replies, ended]);
      if (client.isConnected) await untilEnd(stopped, undefined, CANCEL_WITHIN_MS);
      for (const id of saving) if (client.isConnected) await untilStopped(client, id, undefined, begunAt);
    }
    if (endless?.error !== undefined) throw endless.error;
  } finally {
    endless?.stop();
    endNotes?.();
  }
}

/** Resolves with `work`, the signal or the timeout, whichever comes first. */
export function untilEnd(
  work: Promise<unknown>,
  signal: AbortSignal | undefined,
  timeoutMs?: number,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    work.then(resolve, reject).then(() => signal?.removeEventListener('abort', resolve));
    if (signal?.aborted) resolve(undefined);
    signal?.addEventListener('abort', resolve);
    if (timeoutMs !== undefined) setTimeout(resolve, Math.min(timeoutMs, MAX_TIMER_MS)).unref();
  });
}
