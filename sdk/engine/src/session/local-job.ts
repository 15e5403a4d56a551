/** Passes what the engine client needs to know of the local job for which it works. */
import { join } from 'node:path';
import { OpenJobs } from '../gateway/open-jobs.js';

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
}

/** @param folder lasts as long as the local job, and keeps the list of its gateway jobs */
export function localJob(id: string, view: LocalJobView, folder: string | undefined): { [LOCAL_JOB]: LocalJob } {
  // `reelhost retry` raises `max_attempts`, and an automatic retry does not.
  const openJobs = new OpenJobs(folder && join(folder, `gateway-jobs-${id}`), view.max_attempts);
  return { [LOCAL_JOB]: { title: view.named === true ? view.name : undefined, openJobs } };
}

export function localJobIn(options: object): LocalJob {
  return (options as { readonly [LOCAL_JOB]?: LocalJob })[LOCAL_JOB] ?? { openJobs: new OpenJobs() };
}
