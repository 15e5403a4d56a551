/** Decides the umask under which a job's files are created. */
import type { TaskContext } from '@reelhost/sdk';

export const OWN_UMASK = process.umask();

/**
 * For another user's job, this process's umask is added, which may be stricter than the umask that the broker has applied.
 * @returns undefined if the job has none, so that this process's umask applies
 */
export function umaskOf(job: Pick<TaskContext, 'umask'> & Partial<Pick<TaskContext, 'isForeign'>>): number | undefined {
  return job.isForeign && job.umask !== undefined ? job.umask | OWN_UMASK : job.umask;
}
