/** Implements `reelhost priority`, which reorders waiting jobs, and the steps that a running job has yet to start. */

import { outageIn } from '@reelhost/daemon/gateway/gateway-outage';
import { MAX_PRIORITY } from '@reelhost/protocol';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { withBroker } from '../client/connect/broker-access.js';
import { inspect } from '../client/connect/connection.js';
import { furtherFilesNotices } from '../client/jobs/further-files.js';
import { inBatches, type JobEntry } from '../client/jobs/history.js';
import { actionFilter, type FilterFlags, isLocal, printForeignCount, selectJobs } from '../client/jobs/job-filter.js';
import { findJobs, shortId } from '../client/jobs/job-ids.js';
import { requireQueues } from '../client/jobs/known-queues.js';
import { stepRefusal } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';

/** The options of `priority`. */
export interface PriorityOptions extends PathOptions, FilterFlags {
  readonly json?: boolean;
}

/**
 * Sets the priority of the jobs that are named, or that match the filter.
 * @param words the priority and the job ids
 * @throws CommandError usage if the priority of a named job cannot be changed
 */
export async function changePriority(words: readonly string[], options: PriorityOptions): Promise<number> {
  const { priority, ids } = readOperands(words);
  const filter = actionFilter(ids, options, ['waiting']);
  const { jobs, foreign, refusals, sent, notices } = await withBroker(options, async (client, host) => {
    const { runs } = host;
    await requireQueues(client, host, filter?.queues);
    const found = filter
      ? await selectJobs(client, { ...filter, states: ['waiting'] }, runs)
      : { jobs: await findJobs(client, ids), foreign: 0 };
    // If a filter chose the jobs and the priority is above the default, change the oldest job first, or a later job
    // could start before an earlier one has its new priority.
    const jobs = filter && priority > 0 ? found.jobs.toReversed() : found.jobs;
    const refusals = await inBatches(jobs, (job) => change(client, job, priority));
    const running = filter ? (await selectJobs(client, { ...filter, states: ['running'] }, runs)).jobs : [];
    const notices = filter ? await furtherFilesNotices(client, filter, host) : [];
    return { ...found, jobs, refusals, notices, sent: await waitingAtGateway(client, running) };
  });
  const changed = jobs.filter((_, at) => refusals[at] === undefined);
  for (const { id } of changed) {
    if (options.json === true) printJson({ schema: 'reelhost.priority/1', id, priority }, true);
    else if (filter === undefined) print(`${shortId({ id })} has priority ${priority}`);
  }
  if (filter === undefined) {
    const refused = jobs.flatMap((job, at) =>
      refusals[at] ? `${shortId(job)} keeps its priority: ${refusals[at]}` : [],
    );
    if (refused.length > 0) throw new CommandError(ExitCode.usage, refused.join('\n'));
  } else if (changed.length === 0) printNotice('no waiting job to change');
  else (options.json === true ? printNotice : print)(`set priority ${priority} for ${count(changed.length, 'job')}`);
  if (sent.length > 0)
    printNotice(`left out: ${count(sent.length, 'job')} waiting at a gateway; ${resubmitAdvice('ID', priority)}`);
  printForeignCount(foreign);
  for (const notice of notices) printNotice(notice);
  return ExitCode.done;
}

/** Splits the words into the priority and the ids. The priority comes first, or last where that is unambiguous. */
function readOperands(words: readonly string[]): { priority: number; ids: readonly string[] } {
  const isPriority = (word = ''): boolean => /^[+-]?\d{1,7}$/.test(word) && Math.abs(Number(word)) <= MAX_PRIORITY;
  const last = words.at(-1) ?? '';
  if (isPriority(last) && (!isPriority(words[0]) || !/^\d{4}/.test(last)))
    return { priority: Number(last), ids: words.slice(0, -1) };
  if (isPriority(words[0])) return { priority: Number(words[0]), ids: words.slice(1) };
  const range = `a whole number from -${MAX_PRIORITY} to ${MAX_PRIORITY}`;
  throw new CommandError(ExitCode.usage, `give the priority first, ${range}: reelhost priority 10 ID`);
}

/** Sets a job's priority. @returns the reason if the job keeps its old priority */
async function change(client: BrokerClient, job: JobEntry, priority: number): Promise<string | undefined> {
  // Refuse a gateway's job, because its priority applies only in the gateway's queue, and not on this host.
  if (job.from === 'gateway')
    return "it is a gateway's job; to start it sooner, lower the local jobs: reelhost priority -1 ID";
  if (!isLocal(job)) return 'the server or program that sent it decides';
  if (job.root !== undefined) return stepRefusal(job, `priority ${priority}`);
  try {
    await client.setPriority(job.id, priority);
    return undefined;
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    if (error.code !== 'priority_rejected') throw error;
    if (error.details.reason !== 'running') return 'it has already ended';
    const isSent = (await waitingAtGateway(client, [job])).length > 0;
    return isSent ? `it waits at a gateway; ${resubmitAdvice(shortId(job), priority)}` : 'it is already running';
  }
}

/**
 * Returns the jobs that this host has sent to a gateway, and that no runner has taken yet. The broker counts them as
 * running. Jobs that report a gateway outage are omitted, because a runner may be working on them, and the advice to
 * cancel and resubmit would waste that work.
 */
async function waitingAtGateway(client: BrokerClient, jobs: readonly JobEntry[]): Promise<JobEntry[]> {
  const waiting = jobs.filter(({ ops }) => {
    const progress = ops.at(-1)?.progress;
    return progress?.stage === 'waiting' && outageIn(progress) === undefined;
  });
  if (waiting.length === 0) return [];
  const executors = (await inspect(client, 'runtimes')).data;
  return waiting.filter(({ task }) => executors.some(({ tasks }) => tasks[task]?.attributes['sentTo'] !== undefined));
}

function resubmitAdvice(id: string, priority: number): string {
  return `run "reelhost cancel ${id}", and submit it again with "reelhost submit --priority ${priority}"`;
}
