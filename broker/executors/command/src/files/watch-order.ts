/** Finds the order in which a watch says what a job must keep. */
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { type KeepOrder, WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import type { TaskContext } from '@reelhost/sdk';

/** Returns the order with which a watch of the host's owner has submitted this job. @throws if it cannot be read */
export function watchedJobOf(
  job: Pick<TaskContext, 'jobId'> & Partial<Pick<TaskContext, 'terms' | 'isForeign'>>,
): { readonly files: WatchedJob; readonly order: KeepOrder } | undefined {
  const stateDir = stateDirOf(job.terms);
  const files = stateDir === undefined || job.isForeign === true ? undefined : new WatchedJob(stateDir, job.jobId);
  const order = files?.readOrder();
  return files && order && { files, order };
}
