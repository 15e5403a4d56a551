/** Passes what the engine client needs to know of the local job for which it works. */
import { join } from 'node:path';
import { checkFolder } from '../files/local-files.js';
import { sleep } from '../gateway/gateway-api.js';
import { OpenJobs } from '../gateway/open-jobs.js';
import { hashOf } from '../restart/hash.js';

/** The key of a {@link LocalJob} in the options of `Engine.media` and `Engine.encode`. */
export const LOCAL_JOB: unique symbol = Symbol.for('reelhost.engine.localJob');

export interface LocalJob {
  /** The name for the gateway's operator. Runners do not get it. */
  readonly title?: string | undefined;
  /** Links the job's attempts at the gateway. It changes only if the job's owner retries it. Runners do not get it. */
  readonly jobKey?: string | undefined;
  readonly openJobs: OpenJobs;
}

/** The fields of the broker's view of a job. */
export interface LocalJobView {
  readonly name?: string | undefined;
  readonly named?: boolean | undefined;
  readonly max_attempts?: number | undefined;
  readonly retried_at?: number | undefined;
  readonly created_at?: number | undefined;
  readonly root?: string | undefined;
  readonly step_path?: readonly string[] | undefined;
}

/** The codes of a broker's client that mean that the broker has not answered. */
const NO_ANSWER = ['not_running', 'unavailable', 'connect_timeout', 'request_timeout', 'unknown_outcome'];
const RETRY_MS = 250;

/**
 * Waits for the broker if it has stopped just after it started this job. Without its answer, the work would use the
 * wrong list of gateway jobs, or not know whether the owner has retried the job since that list was written.
 * @param read asks the broker about a job
 * @param folderOf returns the folder for the list of gateway jobs. It gets the id of the job, or for a step that of its
 *   top-level ancestor.
 */
export async function localJob(
  { jobId: id, signal }: { readonly jobId: string; readonly signal: AbortSignal },
  read: (id: string) => Promise<LocalJobView>,
  folderOf: (rootId: string) => string | undefined,
): Promise<{ [LOCAL_JOB]: LocalJob }> {
  const viewOf = async (jobId: string): Promise<LocalJobView> => {
    for (;;) {
      try {
        return await read(jobId);
      } catch (error) {
        if (!NO_ANSWER.includes((error as { code?: string }).code ?? '')) return {};
      }
      await sleep(RETRY_MS, signal).catch(() => signal.throwIfAborted());
    }
  };
  const view = await viewOf(id);
  const { root, step_path: path } = view;
  // Name a step's list after its place in the script, because the step gets a new id when its host restarts.
  const key = root === undefined ? id : hashOf([root, path]);
  const folder = folderOf(root ?? id);
  const outermost = root === undefined ? view : await viewOf(root);
  // Only `reelhost retry` changes the round. It does not raise `max_attempts` if no attempt has counted.
  const round = outermost.retried_at ?? outermost.max_attempts;
  const file = folder && join(folder, `gateway-jobs-${key}`);
  const openJobs = round === undefined ? new OpenJobs() : new OpenJobs(file, round, checkFolder);
  // A submitter can choose a job's id, so the id alone may recur on another host that has the same token.
  const jobKey = round === undefined ? undefined : hashOf([key, outermost.created_at, round]);
  return { [LOCAL_JOB]: { title: view.named === true ? view.name : undefined, jobKey, openJobs } };
}

export function localJobIn(options: object): LocalJob {
  return (options as { readonly [LOCAL_JOB]?: LocalJob })[LOCAL_JOB] ?? { openJobs: new OpenJobs() };
}
