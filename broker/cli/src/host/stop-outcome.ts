/**
 * Reports, after the host has exited, which of the jobs that a stop waited for did not finish. That is not known when
 * the stop begins: a running script may later wait for a job that the stop keeps queued, and is then interrupted.
 */

import { serviceStart } from '../client/caller/own-service.js';
import { withBroker } from '../client/connect/broker-access.js';
import { findEntries, inBatches, type JobEntry } from '../client/jobs/history.js';
import { shortId } from '../client/jobs/job-ids.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError } from '../exit-codes.js';
import { cut, TITLE_CHARS } from '../terminal/table.js';
import { plain } from '../terminal/terminal.js';

/** Describes the jobs among `ids` that did not finish. Call it after the host has exited. */
export async function unfinishedLines(host: PathOptions, ids: readonly string[]): Promise<string[]> {
  if (ids.length === 0) return [];
  let jobs: JobEntry[];
  try {
    jobs = (
      await withBroker({ ...host, isBrief: true }, (client) => inBatches(ids, (id) => findEntries(client, id)))
    ).flat();
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return [`warning: cannot tell whether all jobs have finished: ${error.message}`];
  }
  const failed = jobs.filter(({ state, ops }) => state === 'failed' && ops[0]?.errorType === 'executor_lost');
  const queued = jobs.filter(({ endedAt }) => endedAt === null);
  const start = serviceStart(host) ?? 'reelhost up';
  return [
    ...queued.map((job) => `${title(job)} did not finish; it runs again at the next start (${start})`),
    ...failed.map((job) => `warning: ${title(job)} was interrupted, and has failed`),
    ...(failed.length === 0 ? [] : [`to resume, run: reelhost retry ${failed.map((job) => shortId(job)).join(' ')}`]),
  ];
}

function title(job: JobEntry): string {
  return `${shortId(job)} (${cut(plain(job.name ?? job.what), TITLE_CHARS)})`;
}
