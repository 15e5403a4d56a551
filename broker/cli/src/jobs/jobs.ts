/** Implements `reelhost jobs`, which shows what ran, what failed, and why. */

import { withBroker } from '../client/connect/broker-access.js';
import { outageText, readOutages } from '../client/health/gateway-outages.js';
import { versionWarnings } from '../client/health/host-version.js';
import type { JobEntry } from '../client/jobs/history.js';
import { type FilterFlags, filterOf, listJobs } from '../client/jobs/job-filter.js';
import { listedName } from '../client/jobs/job-names.js';
import { requireQueues } from '../client/jobs/known-queues.js';
import { stillStopping } from '../client/jobs/stopping-jobs.js';
import { readUniqueIds } from '../client/jobs/unique-ids.js';
import { GATEWAY_PAUSE, readBridgeStatus } from '../client/state-dir/bridge-status.js';
import { readUpStatus } from '../client/state-dir/status-file.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatMoment } from '../terminal/amounts.js';
import { type ColorFlag, colorsFor, lineWidth, plain, print, printJson, printNotice } from '../terminal/terminal.js';
import { jobTable } from './job-table.js';
import { noHostText, resultText, tookText, withoutHost, withResult } from './job-text.js';
import { readTotals, standstillText, summary } from './job-totals.js';
import { listWarnings } from './list-warnings.js';

/** The default number of jobs shown. With `--since`, the default is `SHOWN_SINCE`. */
const SHOWN = 20;
const SHOWN_SINCE = 500;
const LINES_PER_WRITE = 1_000;
const STOPPING = ', still stopping';

/** The options of `jobs`. */
export interface JobsOptions extends PathOptions, FilterFlags {
  readonly limit?: number;
  readonly log?: boolean;
  readonly json?: boolean;
  readonly color?: ColorFlag;
}

/** Lists the newest jobs, or shows one. */
export async function jobs(id: string | undefined, options: JobsOptions): Promise<number> {
  if (id !== undefined) return (await import('./show-job.js')).showJob(id, options);
  const { since, all, json } = options;
  if (options.log === true) throw new CommandError(ExitCode.usage, 'name the job: reelhost jobs ID --log');
  const filter = filterOf(options);
  const usual = since === undefined ? SHOWN : SHOWN_SINCE;
  const limit = options.limit ?? (all === true ? Number.POSITIVE_INFINITY : usual);
  const { found, isCut, hostRuns, stateDir, totals, outages, warnings, failure, formatId, stopping } = await withBroker(
    options,
    async (client, host) => {
      const { runs, stateDir } = host;
      await requireQueues(client, host, filter.queues);
      const { jobs, isCut } = await listJobs(client, filter, runs, limit);
      if (runs && json !== true) await warnAboutHost(stateDir, client.terms.brokerVersion);
      const totals = isCut && json !== true ? await readTotals(client, filter, runs) : undefined;
      const outages = runs && json !== true ? await readOutages(client) : [];
      const failure = isCut ? latestFailure(totals?.jobs ?? jobs, jobs) : undefined;
      const oldestRunning = totals?.jobs.findLast(({ state }) => state === 'running');
      const shown = json === true ? [] : [...jobs, failure, oldestRunning].filter((job) => job !== undefined);
      const formatId = await readUniqueIds(client, shown);
      const warnings = json === true ? [] : await listWarnings(client, jobs, totals?.jobs ?? []);
      return {
        found: runs ? jobs : jobs.map(withoutHost),
        isCut,
        hostRuns: runs,
        stateDir,
        totals,
        outages,
        warnings,
        failure,
        formatId,
        stopping: await stillStopping(client, shown),
      };
    },
  );
  if (json === true) {
    printJson({ schema: 'reelhost.jobs/1', jobs: found, more: isCut });
    return ExitCode.done;
  }
  const [first] = found;
  if (first === undefined) {
    const when = since === undefined ? '' : ` since ${formatMoment(since)}`;
    const states = filter.states?.join();
    const hasOthers =
      (filter.tasks ?? filter.queues ?? filter.find) !== undefined || (states !== undefined && states !== 'failed');
    print(hasOthers ? 'no job matches' : `no ${states === undefined ? '' : 'failed '}jobs in the history${when}`);
    return ExitCode.done;
  }
  const colors = colorsFor(process.stdout, options.color);
  const resultOf = (job: JobEntry): string => `${resultText(job, formatId)}${stopping.has(job.id) ? STOPPING : ''}`;
  const rows = found.map((job) => ({
    when: formatMoment(new Date(job.createdAt)),
    job: formatId(job),
    what: listedName(job, stateDir),
    took: tookText(job),
    result: resultOf(job),
  }));
  const lines = jobTable(rows, lineWidth()).map((line, at) => {
    const job = found[at - 1];
    return job === undefined ? colors.dim(`${line}result`) : withResult(line, job, resultOf(job), colors);
  });
  for (let at = 0; at < lines.length; at += LINES_PER_WRITE) print(...lines.slice(at, at + LINES_PER_WRITE));
  const counted = totals?.jobs ?? found;
  const total = `${summary(counted, totals?.cutStates)}.`;
  const details = `Details: reelhost jobs ${formatId(first)}`;
  if (isCut) print(colors.dim(`Older ones: add --limit ${limit * 5} or --all`), '', total);
  else if (`${total}  ${details}`.length > lineWidth()) print('', total, colors.dim(details));
  else print('', `${total}  ${colors.dim(details)}`);
  const standstill = isCut && outages.length === 0 ? standstillText(counted, formatId) : undefined;
  if (standstill !== undefined) print(plain(standstill));
  if (failure !== undefined)
    print(`Latest failure: ${formatId(failure)} ${colors.red(plain(resultText(failure, formatId)))}`);
  for (const warning of warnings) printNotice(warning);
  for (const outage of outages) printNotice(outageText(outage));
  if (counted.some(({ state }) => state === 'waiting') && !hostRuns) print(noHostText(options));
  return ExitCode.done;
}

async function warnAboutHost(stateDir: string, version: string | undefined): Promise<void> {
  for (const { message, fix } of versionWarnings(version, readUpStatus(stateDir)))
    printNotice(`warning: ${message}; ${fix}`);
  if ((await readBridgeStatus(stateDir)).pausedByGateway) printNotice(`this host is ${GATEWAY_PAUSE}`);
}

/**
 * Finds the job that failed most recently, since the oldest listed job was submitted. `jobs` prints it below the table,
 * because the table may omit that job, or truncate the reason for its failure.
 */
function latestFailure(all: readonly JobEntry[], rows: readonly JobEntry[]): JobEntry | undefined {
  const since = rows.at(-1)?.createdAt ?? '';
  const [latest] = all
    .filter(({ state, endedAt }) => state === 'failed' && (endedAt ?? '') >= since)
    .sort((a, b) => Date.parse(b.endedAt ?? '') - Date.parse(a.endedAt ?? ''));
  return latest;
}
