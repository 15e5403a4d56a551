/** Passes what the engine client needs to know of the local job for which it works. */
import { join } from 'node:path';
import { OpenJobs } from '../gateway/open-jobs.js';
import { hashOf } from '../restart/hash.js';

/** The key of a {@link LocalJob} in the options of `Engine.media` and `Engine.encode`. */
export const LOCAL_JOB: unique symbol = Symbol.for('reelhost.engine.localJob');

export interface LocalJob {
  /** The name for the gateway's operator. Runners do not get it. */
  readonly title?: string | undefined;
  readonly openJobs: OpenJobs;
}

/** The fields of the broker's view of a job. */
export interface LocalJobView {
  readonly name?: string | undefined;
  readonly named?: boolean | undefined;
  readonly max_attempts?: number | undefined;
  readonly root?: string | undefined;
  readonly step_path?: readonly string[] | undefined;
}

/**
 * @param read asks the broker about a job. The work goes on if it fails, because the broker may have stopped just after
 *   it started this job.
 * @param folderOf returns the folder for the list of gateway jobs. It gets the id of the job, or for a step that of its
 *   top-level ancestor.
 */
export async function localJob(
  id: string,
  read: (id: string) => Promise<LocalJobView>,
  folderOf: (rootId: string) => string | undefined,
): Promise<{ [LOCAL_JOB]: LocalJob }> {
  const viewOf = (jobId: string): Promise<LocalJobView> => read(jobId).catch(() => ({}));
  const view = await viewOf(id);
  const { root, step_path: path } = view;
  // Name a step's list after its place in the script, because the step gets a new id when its host restarts.
  const key = root === undefined ? id : hashOf([root, path]);
  const folder = folderOf(root ?? id);
  // `reelhost retry` raises `max_attempts`, and an automatic retry does not.
  const { max_attempts: round } = root === undefined ? view : await viewOf(root);
  const openJobs = new OpenJobs(folder && join(folder, `gateway-jobs-${key}`), round);
  return { [LOCAL_JOB]: { title: view.named === true ? view.name : undefined, openJobs } };
}

export function localJobIn(options: object): LocalJob {
  return (options as { readonly [LOCAL_JOB]?: LocalJob })[LOCAL_JOB] ?? { openJobs: new OpenJobs() };
}
