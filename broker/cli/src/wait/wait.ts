/** Implements `reelhost wait`. The command only reads: it starts no host, and Ctrl-C does not cancel the jobs. */

import type { BrokerClient, JobOutcome } from '@reelhost/sdk';
import { interruptSignal } from '../client/caller/interrupt-signal.js';
import { awaitHost } from '../client/connect/await-host.js';
import { asCommandError, withBroker } from '../client/connect/broker-access.js';
import { type AskOptions, WaitLimit } from '../client/connect/next-broker.js';
import { discreetName } from '../client/jobs/discreet-name.js';
import { furtherFilesNotices } from '../client/jobs/further-files.js';
import { inBatches, type JobEntry, newestFirst } from '../client/jobs/history.js';
import {
  actionFilter,
  type FilterFlags,
  type JobFilter,
  printForeignCount,
  type Selection,
  selectJobs,
  UNFINISHED,
} from '../client/jobs/job-filter.js';
import { findJobs, singleJobIds } from '../client/jobs/job-ids.js';
import { requireQueues } from '../client/jobs/known-queues.js';
import { INTERRUPTED } from '../client/progress/job-progress.js';
import { untilEnd } from '../client/progress/job-wait.js';
import { readStepWarnings } from '../client/steps/step-warnings.js';
import { ExitCode } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { printNotice } from '../terminal/terminal.js';
import { EndPrinter } from './end-printer.js';
import { failedJobName } from './failed-job-name.js';
import { type Failures, watchFailures } from './failure-watch.js';
import { type FollowOptions, follow } from './follow.js';
import { endOf, printEnd } from './job-end.js';
import { OutcomeSpool } from './outcome-spool.js';
import { factsOf, type RunFacts } from './run-facts.js';
import { untilSaved } from './until-saved.js';

/**
 * A job that failed within this time before the wait began gets a notice, because it probably belongs to the same
 * batch.
 */
const JUST_FAILED_MS = 60_000;
/** How long a slow broker may delay the exit after Ctrl-C or SIGTERM. */
const INTERRUPTED_WITHIN_MS = 10_000;
const FINISHED = ['done', 'failed', 'cancelled'] as const;

/** The options of `wait`. */
export interface WaitOptions extends AskOptions, FilterFlags {
  /** How long to wait, in milliseconds. */
  readonly timeout?: number;
  readonly json?: boolean;
}

/** Jobs to wait for. `ends` is set if all have ended, and then no host is needed. */
interface Awaited {
  readonly ids: readonly string[];
  /** The jobs by id, as they were when they were selected. */
  readonly jobs: ReadonlyMap<string, JobEntry>;
  readonly ends?: readonly JobOutcome[];
  /** The names and times of the jobs of `ends`, by id. */
  readonly facts?: ReadonlyMap<string, RunFacts>;
  /** The names of the failed jobs among `ends`, by id. */
  readonly names?: ReadonlyMap<string, string>;
  /** The warnings about the steps of the ended jobs. */
  readonly warnings?: readonly string[];
}

/** The result of a search by a filter. */
interface Matches extends Awaited {
  readonly foreign: number;
  /** The notices about watches that have further files. */
  readonly notices: readonly string[];
}

/** @returns 0 if all jobs succeeded, else 1; 130 after Ctrl-C */
export async function waitForJobs(words: readonly string[], given: WaitOptions): Promise<number> {
  const waitLimit = given.timeout === undefined ? undefined : new WaitLimit(given.timeout);
  const options = { ...given, wait: true, waitLimit };
  const filter = actionFilter(words, options);
  if (filter !== undefined) return waitForMatches(filter, options);
  const awaited = await withBroker(options, async (client, { runs }) =>
    awaitedOf(client, await findJobs(client, words), runs),
  );
  const asRecords = options.json === true || awaited.ids.length > 1;
  return untilEnded(awaited, options, { asRecords, interrupt: interruptSignal() });
}

/**
 * Waits for the jobs that match a filter. Unless the filter names a state, it continues until no match is unfinished,
 * so jobs that are submitted or retried meanwhile count too.
 */
async function waitForMatches(filter: JobFilter, options: WaitOptions): Promise<number> {
  const startedAt = Date.now();
  const isOpen = filter.states === undefined;
  const skipsEnded = isOpen && filter.since === undefined;
  const seen = new Set<string>();
  const unfinished = { ...filter, states: UNFINISHED };
  const search = (...wanted: JobFilter[]): Promise<Matches> =>
    withBroker(options, async (client, host) => {
      const { runs } = host;
      // Check only at first, because the last jobs of a queue may be removed during the wait.
      if (seen.size === 0) await requireQueues(client, host, filter.queues);
      const notices = await furtherFilesNotices(client, filter, host);
      const found: Selection[] = [];
      for (const each of wanted) found.push(await selectJobs(client, each, runs));
      const byId = new Map(found.flatMap(({ jobs }) => jobs.map((job) => [job.id, job] as const)));
      const oldestFirst = [...byId.values()]
        .filter(({ id, endedAt }) => endedAt === null || !seen.has(id))
        .sort(newestFirst)
        .reverse();
      return { ...(await awaitedOf(client, oldestFirst, runs)), foreign: found[0]?.foreign ?? 0, notices };
    });
  let awaited = await search(skipsEnded ? unfinished : filter);
  printForeignCount(awaited.foreign);
  const firstNotices = awaited.notices;
  for (const notice of firstNotices) printNotice(notice);
  if (awaited.ids.length === 0) printNotice('no job to wait for');
  if (skipsEnded) await printFailuresNotice({ ...filter, since: startedAt - JUST_FAILED_MS }, awaited.ids, options);
  const interrupt = interruptSignal();
  const watch =
    isOpen && awaited.ends === undefined
      ? await interruptibly(watchFailures(filter, startedAt, options), interrupt)
      : undefined;
  let code: number = ExitCode.done;
  try {
    while (awaited.ids.length > 0) {
      code = (await untilEnded(awaited, options, { asRecords: true, interrupt })) || code;
      if (interrupt.aborted) return INTERRUPTED;
      for (const id of awaited.ids) seen.add(id);
      if (!isOpen || awaited.ends !== undefined) break;
      const recent = { ...filter, since: startedAt };
      // Also search for unfinished jobs of any age, and for jobs that have ended during the wait. A retried job keeps
      // its old submission time, so the search by `recent` alone would miss it.
      const retried = skipsEnded ? [unfinished, { ...recent, states: FINISHED }] : [];
      awaited = await interruptibly(search(recent, ...retried), interrupt);
    }
    for (const notice of awaited.notices) if (!firstNotices.includes(notice)) printNotice(notice);
    return watch === undefined ? code : reportRemoved(await interruptibly(watch.read(), interrupt), seen, code);
  } finally {
    await watch?.close();
  }
}

/** Prints the failures of jobs that were removed before a search found them. @returns the updated exit code */
function reportRemoved({ ends, hasUnread }: Failures, seen: ReadonlySet<string>, code: number): number {
  const removed = [...ends.values()].filter(({ id }) => !seen.has(id));
  for (const end of removed) printEnd(end, true);
  if (removed.length > 0) return ExitCode.unexpected;
  // Skip the notice if the wait has already failed, because the removed job may be one whose failure was reported.
  if (!hasUnread || code !== ExitCode.done) return code;
  printNotice('a job failed or was cancelled during this wait, and has been removed');
  return ExitCode.unexpected;
}

/**
 * Warns of jobs that failed just before the wait. A job that fails at once has already ended when a script's next line
 * waits for it, so the wait misses it.
 */
async function printFailuresNotice(filter: JobFilter, awaited: readonly string[], options: WaitOptions): Promise<void> {
  const failed = await withBroker(options, (client, { runs }) =>
    selectJobs(client, { ...filter, states: ['failed'] }, runs),
  );
  const counted = new Set(awaited);
  const missed = failed.jobs.filter(({ id }) => !counted.has(id)).length;
  if (missed > 0)
    printNotice(`warning: ${count(missed, 'job')} failed just before this wait; --since 1m would count that`);
}

async function awaitedOf(client: BrokerClient, jobs: readonly JobEntry[], hostRuns: boolean): Promise<Awaited> {
  const ids = singleJobIds(jobs);
  const byId = new Map(jobs.map((job) => [job.id, job]));
  if (jobs.some(({ endedAt }) => endedAt === null)) return { ids, jobs: byId };
  const cutShort = hostRuns ? jobs.filter(({ state, startedAt }) => state !== 'done' && startedAt !== null) : [];
  if ((await inBatches(cutShort, ({ id }) => untilSaved(client, id, 0))).includes(false)) return { ids, jobs: byId };
  const names = new Map(
    jobs.filter(({ state }) => state === 'failed').map((job) => [job.id, discreetName(client, job)]),
  );
  const spool = new OutcomeSpool(client);
  const ends = await inBatches(ids, (id) => spool.hold(client.attach(id)).outcome);
  const facts = new Map(jobs.map((job) => [job.id, factsOf(client, job)]));
  return { ids, jobs: byId, ends, names, facts, warnings: await readStepWarnings(client, ids) };
}

async function untilEnded(awaited: Awaited, options: WaitOptions, followOptions: FollowOptions): Promise<number> {
  const { ids, ends, names, facts, warnings = [] } = awaited;
  if (ends !== undefined) {
    let code: number = ExitCode.done;
    const printer = new EndPrinter((at, outcome) => {
      const end = endOf(ids[at] as string, outcome);
      if (end.state !== 'done') code = ExitCode.unexpected;
      printEnd({ ...end, what: names?.get(end.id), facts: facts?.get(end.id) }, followOptions.asRecords);
    });
    for (const [at, outcome] of ends.entries()) printer.add(at, outcome);
    await printer.finish();
    for (const warning of warnings) printNotice(warning);
    return code;
  }
  const client = await interruptibly(awaitHost(options, 'wait'), followOptions.interrupt);
  try {
    const spool = new OutcomeSpool(client);
    const jobs = ids.map((id) => ({ handle: spool.hold(client.attach(id)), entry: awaited.jobs.get(id) }));
    const nameOf = (id: string, outcome: JobOutcome): Promise<string | undefined> =>
      failedJobName(client, awaited.jobs.get(id), outcome);
    return await follow(client, jobs, { ...followOptions, nameOf, waitLimit: options.waitLimit });
  } catch (error) {
    throw asCommandError(error);
  } finally {
    await client.close();
  }
}

/**
 * Awaits a request, but exits the process if it is still unanswered some time after an interrupt. A handshake cannot be
 * aborted and may take minutes, and exiting is safe because this command only reads.
 */
async function interruptibly<T>(request: Promise<T>, interrupt: AbortSignal | undefined): Promise<T> {
  const answered = request.then(() => true);
  await untilEnd(answered, interrupt);
  if ((await untilEnd(answered, undefined, INTERRUPTED_WITHIN_MS)) !== true) process.exit(INTERRUPTED);
  return request;
}
