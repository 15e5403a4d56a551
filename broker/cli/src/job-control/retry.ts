/**
 * Implements `reelhost retry`, which runs failed jobs again under their ids. The broker also revives the dependents
 * that failed with them.
 */

import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK, readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { type BrokerClient, BrokerError, type JobOutcome } from '@reelhost/sdk';
import { interruptSignal } from '../client/caller/interrupt-signal.js';
import { withBroker } from '../client/connect/broker-access.js';
import { requireStateDir } from '../client/connect/connection.js';
import {
  hasFailedWithDependency,
  inBatches,
  type JobEntry,
  type JobState,
  newestFirst,
} from '../client/jobs/history.js';
import { actionFilter, type FilterFlags, isLocal, printForeignCount, selectJobs } from '../client/jobs/job-filter.js';
import { findJobs, shortId } from '../client/jobs/job-ids.js';
import { requireQueues } from '../client/jobs/known-queues.js';
import { readSkippedSteps, skippedStepsText } from '../client/steps/step-replays.js';
import { stepRefusal } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { fieldsOf } from '../core/json-fields.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { kindOf, type PrintOptions, printOutcome } from '../run/outcome.js';
import { withTaskHost } from '../submit/task-host.js';
import { count } from '../terminal/amounts.js';
import { print, printJson, printJsonText, printNotice } from '../terminal/terminal.js';
import { follow } from '../wait/follow.js';
import { endOf } from '../wait/job-end.js';
import { OutcomeSpool } from '../wait/outcome-spool.js';
import { changedInputRefusals } from './changed-inputs.js';
import { inDependencyOrder, readViews } from './dependency-order.js';
import { renewValues } from './retry-orders.js';

const RETRIABLE: readonly JobState[] = ['failed', 'cancelled'];
/** At most this many refusals are printed when a filter selects the jobs. */
const REFUSALS_SHOWN = 10;

/** The options of `retry`. */
export interface RetryOptions extends PathOptions, FilterFlags {
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** @returns 0, or with `--wait` what `wait` returns @throws CommandError usage if a named job cannot be retried */
export async function retry(ids: readonly string[], options: RetryOptions): Promise<number> {
  const { wait = false, json = false } = options;
  const filter = actionFilter(ids, options, RETRIABLE);
  const states = filter?.states ?? RETRIABLE;
  const { jobs, foreign } = await withBroker({ ...options, submits: true }, async (client, host) => {
    if (filter === undefined) return { jobs: await findJobs(client, ids), foreign: 0 };
    await requireQueues(client, host, filter.queues);
    const found = await selectJobs(client, { ...filter, states }, host.runs);
    return { ...found, jobs: found.jobs.toSorted(newestFirst).reverse() };
  });
  printForeignCount(foreign);
  if (jobs.length === 0) {
    printNotice(`no ${states.join(' or ')} job to retry`);
    return ExitCode.done;
  }
  return withTaskHost({ ...options, isBatch: jobs.length > 1 }, async (client, releaseHost) => {
    // Read the finished steps before the retry, because a running job soon adds new ones.
    const skipped = new Map(await inBatches(jobs, async ({ id }) => [id, await readSkippedSteps(client, id)] as const));
    const changed = changedInputRefusals(requireStateDir(client), jobs, skipped);
    const unchanged = jobs.filter(({ id }) => !changed.has(id));
    await renewValues(client, unchanged);
    const { retried, refusals } = await retryAll(client, jobs, changed);
    releaseHost();
    for (const [id, revived] of retried) {
      const steps = skipped.get(id) ?? { done: [], failed: [] };
      const more = revived.length === 0 ? '' : `, with ${count(revived.length, 'job')} after it`;
      if (json && !wait)
        printJson(
          {
            schema: 'reelhost.retry/1',
            id,
            /** The ids of the dependent jobs that are queued again with it. */
            revived,
            /** The names of the steps that are replayed in place of running. Absent if there are none. */
            skippedSteps: steps.done.length > 0 ? [...steps.done, ...steps.failed] : undefined,
          },
          true,
        );
      else (wait ? printNotice : print)(`${shortId({ id })} is queued again${more}`);
      const note = skippedStepsText(id, steps);
      if (note !== undefined) printNotice(`note: ${shortId({ id })} ${note}`);
    }
    const refused = [...refusals].map(([id, why]) => `${shortId({ id })} cannot be retried: ${why}`);
    if (filter === undefined && refused.length > 0) throw new CommandError(ExitCode.usage, refused.join('\n'));
    const queued = jobs.filter(({ id }) => !refusals.has(id));
    if (filter !== undefined) {
      const total = new Set([...queued.map(({ id }) => id), ...[...retried.values()].flat()]).size;
      const rest = refused.length === 0 ? '' : `; ${refused.length} cannot be retried`;
      printNotice([...refused.slice(0, REFUSALS_SHOWN), `queued ${count(total, 'job')} again${rest}`].join('\n'));
    }
    if (!wait) return ExitCode.done;
    const spool = new OutcomeSpool(client);
    const followed = queued.map(({ id }) => ({ handle: spool.hold(client.attach(id)) }));
    const asRecords = json || filter !== undefined || jobs.length > 1;
    const order = asRecords ? null : readLocalOrder(requireStateDir(client), jobs[0]?.id ?? '');
    const code = await follow(client, followed, {
      asRecords,
      printOutcome: order ? (id, outcome) => printEncodeOutcome(id, outcome, kindOf(order)) : undefined,
      interrupt: interruptSignal(),
    });
    return code || (refused.length === 0 ? ExitCode.done : ExitCode.unexpected);
  });
}

/**
 * Prints an encode's outcome as `run` does. Without a terminal, standard output gets the bare result, as for any job.
 */
function printEncodeOutcome(id: string, outcome: JobOutcome, kind: PrintOptions['kind']): void {
  const isTerminal = process.stdout.isTTY === true;
  const { result } = endOf(id, outcome);
  if (!isTerminal && result !== undefined) printJsonText(result.text);
  // Without a terminal, print nothing more for a dry run, because its plan would go to standard output after the JSON
  // result.
  if (isTerminal || fieldsOf(result?.value())['plan'] === undefined)
    printOutcome(id, outcome, { kind, isLogShown: false, summary: isTerminal ? 'stdout' : 'stderr' });
}

/**
 * Retries the jobs, and prints nothing.
 * @param refused the reasons for which some of the jobs must stay as they are
 * @returns the dependents revived with each job, and the reasons for refusals
 */
export async function retryAll(
  client: BrokerClient,
  jobs: readonly JobEntry[],
  refused: ReadonlyMap<string, string>,
): Promise<{ retried: Map<string, readonly string[]>; refusals: Map<string, string> }> {
  const retried = new Map<string, readonly string[]>();
  const refusals = new Map<string, string>();
  const revived = new Set<string>();
  const blocked = new Set<JobEntry>();
  const retryOne = async (job: JobEntry): Promise<void> => {
    refusals.delete(job.id);
    if (revived.has(job.id)) return;
    try {
      const why = isLocal(job)
        ? (stepRefusal(job, 'retry') ?? refused.get(job.id) ?? encodeRefusal(client, job))
        : 'only the server or program that sent it can do that';
      if (why !== undefined) return void refusals.set(job.id, why);
      const reply = await client.retry(job.id);
      retried.set(job.id, reply.revived);
      for (const id of reply.revived) revived.add(id);
    } catch (error) {
      if (!(error instanceof BrokerError && ['retry_rejected', 'not_found'].includes(error.code))) throw error;
      // Ignore this refusal, because retrying the job's dependency has already revived the job. `revived` may lack it,
      // because the broker lists only as many jobs as fit into a frame.
      if (error.details.reason === 'not_failed' && hasFailedWithDependency(job)) return;
      if (error.details.reason === 'dependency_failed') blocked.add(job);
      const hint = job.state === 'done' && isCommandTask(job.task) ? `; use: reelhost rerun ${shortId(job)}` : '';
      refusals.set(job.id, error.message + hint);
    }
  };
  // Retry dependencies first. There is no need to wait for each reply, because the broker handles requests in order.
  const ordered = inDependencyOrder(jobs, await readViews(client, jobs));
  await inBatches(
    ordered.filter((job) => !hasFailedWithDependency(job)),
    retryOne,
  );
  await inBatches(ordered.filter(hasFailedWithDependency), retryOne);
  // Try again the jobs that were refused for a failed dependency, because that may have been retried since.
  for (let before = 0; retried.size > before; ) {
    const again = ordered.filter((job) => blocked.has(job));
    before = retried.size;
    blocked.clear();
    await inBatches(again, retryOne);
  }
  for (const id of revived) refusals.delete(id);
  return { retried, refusals };
}

/** Returns the reason if the job is an encode that cannot run again. */
function encodeRefusal(client: BrokerClient, { id, task }: JobEntry): string | undefined {
  if (task !== LOCAL_RUN_TASK) return undefined;
  const order = readLocalOrder(requireStateDir(client), id);
  if (order === null) return 'its ffmpeg command is no longer kept, or belongs to another user; run it again';
  return order.pipes && 'it used standard input or output; run the command again';
}
