/** `reelhost jobs`: what ran, what failed, and why. */

import { withBroker } from '../client/broker-access.js';
import { type JobEntry, type JobState, readHistory } from '../client/history.js';
import { shortId } from '../client/job-ids.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count, formatMoment } from '../terminal/amounts.js';
import { table } from '../terminal/table.js';
import { type ColorFlag, colorsFor, print, printJson } from '../terminal/terminal.js';
import { NO_HOST, stateText, tookText, withoutHost, withResult } from './job-text.js';

/** Jobs that are shown when nobody asks for a number; with `--since` all of that time. */
const SHOWN = 20;
const SHOWN_SINCE = 500;

/** The options of `jobs`. */
export interface JobsOptions extends PathOptions {
  readonly since?: Date;
  readonly limit?: number;
  readonly failed?: boolean;
  readonly log?: boolean;
  readonly json?: boolean;
  readonly color?: ColorFlag;
}

/** Lists the newest jobs, or shows one. */
export async function jobs(id: string | undefined, options: JobsOptions): Promise<number> {
  if (id !== undefined) return (await import('./show-job.js')).showJob(id, options);
  const { since, failed, json } = options;
  if (options.log === true) throw new CommandError(ExitCode.usage, 'name the job: reelhost jobs ID --log');
  const limit = options.limit ?? (since === undefined ? SHOWN : SHOWN_SINCE);
  const { found, isCut, hostRuns } = await withBroker(options, async (client, { runs }) => {
    const { jobs, isCut } = await readHistory(client, { limit, since: since?.getTime(), failed });
    return { found: runs ? jobs : jobs.map(withoutHost), isCut, hostRuns: runs };
  });
  if (json === true) {
    printJson({ schema: 'reelhost.jobs/1', jobs: found, more: isCut });
    return ExitCode.done;
  }
  const [first] = found;
  if (first === undefined) {
    const when = since === undefined ? 'yet' : `since ${formatMoment(since)}`;
    print(failed === true ? `no job has failed ${when}` : `no job has run ${when}`);
    return ExitCode.done;
  }
  const colors = colorsFor(process.stdout, options.color);
  const rows = found.map((job) => [formatMoment(new Date(job.createdAt)), shortId(job), job.what, tookText(job)]);
  const lines = table(['when', 'job', 'what', 'took'], rows).map((line, at) => {
    const job = found[at - 1];
    return job === undefined ? colors.dim(`${line}result`) : withResult(line, job, resultText(job), colors);
  });
  print(...lines);
  const next = isCut
    ? `Older ones: reelhost jobs --limit ${limit * 5}`
    : `More on one: reelhost jobs ${shortId(first)}`;
  print('', `${summary(found)}.  ${colors.dim(next)}`);
  if (found.some(({ state }) => state === 'waiting') && !hostRuns) print(NO_HOST);
  return ExitCode.done;
}

function resultText({ state, reason, ops, failedOps }: JobEntry): string {
  const last = ops.at(-1);
  if (last?.state === state && (ops.length === 1 || last.progress || last.waiting)) return stateText(last);
  const failures = failedOps === 0 ? '' : `, ${failedOps} of ${count(ops.length, 'op')} failed: ${reason ?? ''}`;
  return `${state === 'failed' ? 'ended' : state}${failures}`;
}

function summary(found: readonly JobEntry[]): string {
  const states: readonly JobState[] = ['running', 'waiting', 'done', 'failed', 'cancelled'];
  const parts = states.flatMap((state) => {
    const number = found.filter((job) => job.state === state).length;
    return number === 0 ? [] : [`${number} ${state}`];
  });
  return `${count(found.length, 'job')}: ${parts.join(', ')}`;
}
