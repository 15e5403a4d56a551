/** Waits for jobs on behalf of a command. It shows their progress or why they wait, and handles Ctrl-C. */
import type { BrokerClient, JobHandle, ProgressReport } from '@reelhost/sdk';
import type { ProgressLine } from '../../terminal/progress-line.js';
import { printNotice } from '../../terminal/terminal.js';
import { CancelWait } from './cancel-wait.js';
import { EndlessWait } from './endless-wait.js';
import { CANCEL_WITHIN_MS, followProgress } from './job-progress.js';
import { showWaits } from './wait-notes.js';

const MAX_TIMER_MS = 2 ** 31 - 1;
/** How long the broker waits for a cancelled job's program before it replies. {@link CancelWait} waits for the rest. */
const REPLY_WITHIN_MS = 500;
/** How long the caller may take to report a job's end, once its program has stopped. */
const REPORT_WITHIN_MS = 2_000;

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
    if (wait.cancels === true && (interrupt.aborted || endless?.error !== undefined))
      await cancelJobs(client, [...unfinished], wait);
    if (endless?.error !== undefined) throw endless.error;
  } finally {
    endless?.stop();
    endNotes?.();
  }
}

/** Cancels the jobs, and waits for their programs as `reelhost cancel` does. Never rejects. */
async function cancelJobs(client: BrokerClient, jobs: readonly JobHandle[], { ended, line }: JobWait): Promise<void> {
  const waits = new CancelWait((notice) => {
    line?.clear();
    printNotice(notice);
  });
  const saves: Promise<boolean>[] = [];
  // Cancel in reverse order, so that a later job that still waits cannot start in the slot that an earlier one frees.
  const replies = jobs.toReversed().map(async (handle) => {
    const { job, stopped } = await handle.cancel({ waitMs: REPLY_WITHIN_MS });
    if (stopped === false && job !== undefined)
      saves.push(waits.hasStopped(client, job, Promise.resolve(false)).catch(() => false));
  });
  const settled = Promise.allSettled([...replies, ended]);
  if (client.isConnected) await untilEnd(settled, undefined, CANCEL_WITHIN_MS);
  if (saves.length === 0 || !client.isConnected) return;
  await Promise.all(saves);
  await untilEnd(settled, undefined, REPORT_WITHIN_MS);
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
