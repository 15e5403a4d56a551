/** What `run`, `submit`, `wait` and `watch` share when they follow a job. */
import type { JobHandle, ProgressReport } from '@reelhost/sdk';

/** The exit code after Ctrl-C. */
export const INTERRUPTED = 130;
/** How long a command waits for a cancelled job to stop. */
export const CANCEL_WITHIN_MS = 10_000;

/** Resolves after the last report. Never rejects: the job's outcome tells of a lost connection. */
export async function followProgress(job: JobHandle, show: (report: ProgressReport) => void): Promise<void> {
  try {
    for await (const report of job.progress()) show(report);
  } catch {}
}
