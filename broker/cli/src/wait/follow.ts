/**
 * Waits for jobs, shows their progress on standard error, and prints their ends in the given order. The client
 * reconnects by itself, so the wait outlasts restarts of the broker and of the whole host.
 */

import type { BrokerClient, JobHandle, JobOutcome } from '@reelhost/sdk';
import type { WaitLimit } from '../client/connect/next-broker.js';
import type { JobEntry } from '../client/jobs/history.js';
import { shortId } from '../client/jobs/job-ids.js';
import { followProgress, INTERRUPTED, SAVED_WITHIN_MS } from '../client/progress/job-progress.js';
import { awaitJobs } from '../client/progress/job-wait.js';
import { readStepWarnings } from '../client/steps/step-warnings.js';
import { ExitCode } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { canRedraw, printNotice } from '../terminal/terminal.js';
import { EndPrinter } from './end-printer.js';
import { endOf, type JobEnd, printEnd, printFailedLines, stateOf } from './job-end.js';
import { readRunFacts } from './run-facts.js';
import { untilSaved } from './until-saved.js';

export interface FollowedJob {
  /** If there are many jobs, pass handles from an `OutcomeSpool`, which limits the memory for their outcomes. */
  readonly handle: JobHandle;
  readonly line?: number | undefined;
  readonly lineText?: string | undefined;
  /** The job as it was when the caller selected it. */
  readonly entry?: JobEntry | undefined;
}

export interface FollowOptions {
  /** Whether to print a JSON line with the id and state of each job, instead of only its result. */
  readonly asRecords: boolean;
  readonly interrupt: AbortSignal;
  /** Whether an interrupt cancels the jobs. Otherwise it only ends the wait. */
  readonly cancels?: boolean;
  readonly waitLimit?: WaitLimit | undefined;
  /** Prints the end of a single job, in place of its bare result. */
  readonly printOutcome?: ((id: string, outcome: JobOutcome) => void) | undefined;
  /** Names a job that has failed. Never rejects. */
  readonly nameOf?: (id: string, outcome: JobOutcome) => Promise<string | undefined>;
  readonly line?: ProgressLine;
}

/** @returns 0 if all succeeded, else 1, or 130 after an interrupt @throws CommandError timedOut */
export async function follow(
  client: BrokerClient,
  jobs: readonly FollowedJob[],
  options: FollowOptions,
): Promise<number> {
  const { asRecords, interrupt, cancels, waitLimit, printOutcome, nameOf } = options;
  const only = jobs.length === 1 ? jobs[0]?.handle : undefined;
  const name = only === undefined ? count(jobs.length, 'job') : shortId({ id: only.jobId });
  const bar = options.line ?? new ProgressLine(name, cancels ? 'Ctrl-C cancels' : 'Ctrl-C stops waiting');
  // A summary of each ended job, at its index in `jobs`. It omits the result and the error, which may be large.
  const ends: (JobEnd | undefined)[] = [];
  const tally = { done: 0, failed: 0, cancelled: 0 };
  const tallyText = (): string =>
    Object.entries(tally)
      .flatMap(([state, number]) => (number === 0 ? [] : `${number} ${state}`))
      .join(', ');
  const printer = new EndPrinter((at, outcome) => {
    const { handle, line, lineText } = jobs[at] as FollowedJob;
    const { what, facts } = ends[at] ?? {};
    bar.clear();
    if (only !== undefined && printOutcome !== undefined) printOutcome(handle.jobId, outcome);
    else printEnd({ ...endOf(handle.jobId, outcome), line, lineText, what, facts }, asRecords);
  });
  let ended = 0;
  let isOver = false;
  const all = Promise.all(
    jobs.map(async ({ handle, lineText, entry }, at) => {
      const outcome = await handle.outcome;
      const state = stateOf(outcome);
      const facts = asRecords ? await readRunFacts(client, handle.jobId, entry) : undefined;
      const what = state === 'failed' && nameOf !== undefined ? await nameOf(handle.jobId, outcome) : undefined;
      // A job whose dependency failed has not run, and a caller with `printOutcome` waits for the program itself.
      const isCutShort = outcome.state !== 'completed' && outcome.error.type !== 'dependency_failed';
      const maySave = isCutShort && printOutcome === undefined && client.isConnected;
      // The interrupt that has cancelled this job must not end the wait for its program too.
      const endsWait = cancels === true && interrupt.aborted ? undefined : interrupt;
      const isSaved = !maySave || (await untilSaved(client, handle.jobId, SAVED_WITHIN_MS, endsWait));
      if (isOver) return;
      ends[at] = { id: handle.jobId, state, lineText, what, facts };
      tally[state] += 1;
      ended += 1;
      bar.clear();
      if (!isSaved) printNotice(`warning: the program of ${shortId({ id: handle.jobId })} is still stopping`);
      printer.add(at, outcome);
      if (ended < jobs.length) bar.show((100 * ended) / jobs.length, tallyText());
    }),
  );
  if (canRedraw(process.stderr)) bar.show(undefined, 'in progress');
  if (only === undefined && jobs[0] !== undefined) void showFirstWait(jobs[0].handle, bar, () => ended === 0);
  await awaitJobs(client, {
    jobs: jobs.map(({ handle }) => handle),
    ended: all,
    interrupt,
    cancels,
    timeoutMs: waitLimit?.leftMs(),
    line: {
      // Once some jobs have ended, say how many, because the start of the progress line shows only the total.
      note: (sentence, kind) => bar.note(ended === 0 ? sentence : `${tallyText()}; ${sentence}`, kind),
      clear: () => bar.clear(),
      around: (write) => bar.around(write),
    },
    // A job counts as suspended only if `held` is set. Otherwise `paused` is just the name of one of its stages.
    show: ({ stage, percent, detail, held, ...fields }) =>
      bar.show(percent, detail ?? stage, stage === 'paused' && held !== true ? undefined : stage, fields),
  }).finally(() => bar.clear());
  isOver = true;
  await printer.finish();
  const endedIds = interrupt.aborted ? [] : ends.flatMap((end) => end?.id ?? []);
  for (const warning of await readStepWarnings(client, endedIds)) printNotice(warning);
  if (jobs.length > 1 && ended > 0) printNotice(`${name}: ${tallyText()}`);
  if (jobs.length > 1) printFailedLines(ends);
  const left = jobs.length - ended;
  const rest = only ? `the job continues: reelhost wait ${name}` : `${left} unfinished; see: reelhost jobs`;
  if (left > 0 && !interrupt.aborted && waitLimit !== undefined) throw waitLimit.timedOut(rest);
  if (left > 0) printNotice(rest);
  if (tally.done === jobs.length) return ExitCode.done;
  return interrupt.aborted ? INTERRUPTED : ExitCode.unexpected;
}

/**
 * Shows why the first job is waiting for a host of the fleet, until any job ends. The broker counts such a job as
 * running, so nothing else would be printed for a batch that no host can take.
 */
function showFirstWait(first: JobHandle, bar: ProgressLine, hasNoEnd: () => boolean): Promise<void> {
  let isWaiting = false;
  return followProgress(first, ({ stage, detail, ...fields }) => {
    if (!hasNoEnd()) return;
    if (stage === 'waiting') bar.show(undefined, detail, stage, fields);
    else if (isWaiting) bar.note('running', 'running');
    isWaiting = stage === 'waiting';
  });
}
