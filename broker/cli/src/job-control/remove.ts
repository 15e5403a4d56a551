/**
 * Implements `reelhost remove` and `reelhost clean`, which remove finished jobs with their output. The broker decides
 * which jobs must stay.
 */

import type { JobView } from '@reelhost/protocol/internal';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { withBroker } from '../client/connect/broker-access.js';
import { requireStateDir } from '../client/connect/connection.js';
import { inBatches, type JobEntry, type JobState } from '../client/jobs/history.js';
import {
  actionFilter,
  type FilterFlags,
  isLocal,
  OWN_SUBMITTERS,
  printForeignCount,
  selectJobs,
} from '../client/jobs/job-filter.js';
import { findJobs, shortId } from '../client/jobs/job-ids.js';
import { requireQueues } from '../client/jobs/known-queues.js';
import { isAwaited } from '../client/state-dir/awaited-jobs.js';
import { stepRefusal } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { inDependencyOrder, type JobViews, readViews } from './dependency-order.js';

const FINISHED: readonly JobState[] = ['done', 'failed', 'cancelled'];
/** At most this many refusals are printed when a filter selects the jobs. */
const REFUSALS_SHOWN = 10;

/** The options of `remove` and `clean`. */
export interface RemoveOptions extends PathOptions, FilterFlags {
  readonly json?: boolean;
}

/** @throws CommandError usage if a named job must stay */
export async function remove(ids: readonly string[], options: RemoveOptions): Promise<number> {
  const filter = actionFilter(ids, options, FINISHED);
  // These variables are outside the callback, because `withBroker` may call it again.
  const removed = new Set<string>();
  let named: readonly JobEntry[] | undefined;
  const { refusals, foreign, ofPrograms } = await withBroker(options, async (client, host) => {
    if (filter === undefined) {
      named ??= await findJobs(client, ids);
      return {
        refusals: await removeAll(client, named, await readViews(client, named), removed),
        foreign: 0,
        ofPrograms: 0,
      };
    }
    if (removed.size === 0) await requireQueues(client, host, filter.queues);
    const { jobs, foreign } = await selectJobs(client, { ...filter, states: filter.states ?? FINISHED }, host.runs);
    const views = await readViews(client, jobs);
    const own = jobs.filter(
      ({ id }) => filter.tasks !== undefined || (!isAwaited(requireStateDir(client), id) && isFromCli(views.get(id))),
    );
    return { refusals: await removeAll(client, own, views, removed), foreign, ofPrograms: jobs.length - own.length };
  });
  if (options.json === true) for (const id of removed) printJson({ schema: 'reelhost.remove/1', id }, true);
  else if (removed.size > 0 || filter !== undefined) print(`removed ${count(removed.size, 'job')}`);
  const refused = [...refusals].map(([id, why]) => `${shortId({ id })} is kept: ${why}`);
  if (filter === undefined && refused.length > 0) throw new CommandError(ExitCode.usage, refused.join('\n'));
  for (const line of refused.slice(0, REFUSALS_SHOWN)) printNotice(line);
  if (refused.length > REFUSALS_SHOWN) printNotice(`${refused.length - REFUSALS_SHOWN} more are kept`);
  printForeignCount(foreign);
  if (ofPrograms > 0) {
    const why = 'which may not have fetched the result; to remove those too, name their --task';
    printNotice(`left out: ${count(ofPrograms, 'job')} of a program, a watch or another user, ${why}`);
  }
  return ExitCode.done;
}

function isFromCli(view: JobView | undefined): boolean {
  // Treat a job that is already gone as submitted by the CLI, because removing it again is harmless.
  if (view === undefined) return true;
  // Accept only the CLI's own jobs, because any other submitter may still want to fetch the result.
  return OWN_SUBMITTERS.some((own) => own === view.submitter) && view.foreign !== 'submitted';
}

/** Removes the jobs, and adds their ids to `removed`. @returns the reason for each job that must stay */
async function removeAll(
  client: BrokerClient,
  jobs: readonly JobEntry[],
  views: JobViews,
  removed: Set<string>,
): Promise<Map<string, string>> {
  const refusals = new Map<string, string>();
  let needed: JobEntry[] = [];
  const removeOne = async (job: JobEntry): Promise<void> => {
    if (!isLocal(job))
      return void refusals.set(job.id, 'the server or program that sent it may still ask for its result');
    const ofStep = stepRefusal(job, 'remove');
    if (ofStep !== undefined) return void refusals.set(job.id, ofStep);
    try {
      await client.remove(job.id);
      removed.add(job.id);
      refusals.delete(job.id);
    } catch (error) {
      if (!(error instanceof BrokerError && ['remove_rejected', 'not_found'].includes(error.code))) throw error;
      if (error.details.reason === 'owner_only') throw new CommandError(ExitCode.usage, error.message);
      if (error.details.reason === 'needed') needed.push(job);
      if (error.code !== 'not_found')
        refusals.set(job.id, error.message.replace(/\b([0-9a-f]{8})[0-9a-f]{24}\b/, '$1'));
    }
  };
  // Remove dependents before their dependencies, which the broker may otherwise refuse to remove. It handles requests
  // in the order sent, but the loop still has to retry refusals, because the sorting misses a dependency on another
  // job's step.
  let round = inDependencyOrder(jobs.toReversed(), views).reverse();
  while (round.length > 0) {
    const before = removed.size;
    await inBatches(round, removeOne);
    if (removed.size === before) break;
    round = needed;
    needed = [];
  }
  return refusals;
}
