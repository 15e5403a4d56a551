/** Keeps the earlier results of a watched file around a program that writes in place. */
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { answersSoon, waitForDisks } from '@reelhost/daemon/fs/disk-wait';
import type { runScript } from '@reelhost/daemon/platform/fixed-script';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { watchedJobOf } from '../files/watch-order.js';

/** Calls `work`, which must not end before the program has. @throws TaskError `file_error` if a lasting copy fails */
export async function keepingResults<Result>(
  job: TaskContext,
  run: typeof runScript,
  work: () => Promise<Result>,
): Promise<Result> {
  const watched = watchedJobOf(job);
  if (watched === undefined || watched.order.keepsNothing) return work();
  const { files, order } = watched;
  const { copyBeforeJob, copyFailureText, UNSTARTED } = await import('@reelhost/daemon/kept/task-copies');
  const { settleCopies } = await import('@reelhost/daemon/kept/task-settling');
  const folders = [order.out?.folder, order.input?.folder].filter((folder) => folder !== undefined);
  await waitForDisks(folders, job.signal, run);
  await copyBeforeJob(files, order, job.signal).catch((cause: unknown) => {
    job.signal.throwIfAborted();
    // An earlier attempt may have run the program.
    const isUnstarted = isDiskError(cause) && job.attempt === 1;
    throw new TaskError('file_error', copyFailureText(cause), { cause, ...(isUnstarted && { details: UNSTARTED }) });
  });
  let hasFailed = true;
  try {
    const result = await work();
    hasFailed = false;
    return result;
  } finally {
    // A stopped job must not wait for a disk that hangs. Its copies then stay.
    const answers = await Promise.all(job.signal.aborted ? folders.map(answersSoon) : []);
    if (answers.every(Boolean)) await settleCopies(files, order, { hasFailed });
  }
}
