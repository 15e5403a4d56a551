/** Implements `reelhost cancel`, which ends running and waiting jobs. */

import { chunkParentOf, hasReachableChunks } from '@reelhost/daemon/encodes/chunk-notes';
import { jobsWithChunks, removeChunks } from '@reelhost/daemon/encodes/kept-chunks';
import { LOCAL_RUN_TASK, sweepWorkFolders } from '@reelhost/daemon/encodes/local-run';
import type { BridgeJob } from '@reelhost/daemon/host/host-files';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { type AskedHost, withBroker } from '../client/connect/broker-access.js';
import { inspect } from '../client/connect/connection.js';
import { clearFleetOf } from '../client/jobs/cancelled-encode.js';
import { furtherFilesNotices } from '../client/jobs/further-files.js';
import {
  hasFailedWithDependency,
  inBatches,
  type JobEntry,
  type JobState,
  newestFirst,
  readHistory,
} from '../client/jobs/history.js';
import {
  HANDED_BACK_REASON,
  NEEDS_ANOTHER_MACHINE,
  OWNER_STOPPED_REASON,
} from '../client/jobs/interruption-effects.js';
import {
  actionFilter,
  type FilterFlags,
  isLocal,
  type JobFilter,
  printForeignCount,
  selectJobs,
  UNFINISHED,
} from '../client/jobs/job-filter.js';
import { shortId } from '../client/jobs/job-ids.js';
import { requireQueues } from '../client/jobs/known-queues.js';
import { CancelWait } from '../client/progress/cancel-wait.js';
import { CANCEL_WITHIN_MS, untilStopped } from '../client/progress/job-progress.js';
import { readSteps } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { findJobsOrHeld, type HandBack, handBack } from './hand-back.js';

const REJECTS = 'This host rejects it for 2 minutes. To keep all gateway jobs away: reelhost pause';
const DRAINS = `Its ${NEEDS_ANOTHER_MACHINE}. This host takes no gateway job for 2 minutes, so that another one is chosen.`;
const RUN_FAILS = 'Its workflow run fails, and must be started again: no other host can take this job over.';
const UNWRITTEN = 'the request to the bridge cannot be written to the state directory';

/** The fields of `cancel --json`. */
type Cancelled = { readonly id: string; readonly stopped: boolean } & Pick<JobEntry, 'handedBack' | 'failedRun'>;

type Cancellation = ({ readonly text: string } & Cancelled) | { readonly refusal: string };

/** The options of `cancel`. */
export interface CancelOptions extends PathOptions, FilterFlags {
  readonly json?: boolean;
}

/** Cancels the jobs that are named, or that match the filter. If an id or task is unknown, nothing is cancelled. */
export async function cancel(ids: readonly string[], options: CancelOptions): Promise<number> {
  const filter = actionFilter(ids, options, UNFINISHED);
  return filter === undefined ? cancelNamed(ids, options) : cancelMatches(filter, options);
}

async function cancelNamed(ids: readonly string[], options: CancelOptions): Promise<number> {
  const startedAt = Date.now();
  let jobs: JobEntry[] | undefined;
  const waits = new CancelWait();
  const { ends, dependents } = await withBroker(options, async (client, host) => {
    // Look the jobs up only once, because this callback is repeated if the broker restarts. A second lookup would
    // report the jobs that the first call has cancelled as already ended.
    jobs ??= await findJobsOrHeld(client, ids, host.stateDir);
    // Cancel waiting jobs before running ones, or they could start in a freed slot. Cancel newer jobs before older
    // ones, or a dependent job would fail with its dependency instead of being cancelled.
    const rank = ({ state }: JobEntry): number => Number(state !== 'waiting');
    const order = jobs.toSorted((a, b) => rank(a) - rank(b) || newestFirst(a, b));
    const begun = new Map(order.map((job) => [job, cancelJob(client, job, host, waits)]));
    const ends = await Promise.all(jobs.flatMap((job) => begun.get(job) ?? []));
    return { ends, dependents: await finish(client, startedAt) };
  });
  const refusals: string[] = [];
  for (const end of ends) {
    if ('refusal' in end) refusals.push(end.refusal);
    else if (options.json !== true) print(end.text);
    else printCancelled(end, ends.length > 1);
  }
  printDependentsNotice(dependents);
  if (refusals.length > 0) throw new CommandError(ExitCode.usage, refusals.join('\n'));
  return ExitCode.done;
}

/**
 * Cancels the matching jobs, the waiting ones first so that none starts in a freed slot. It then looks for matches
 * again, but ignores jobs that were submitted after the command began.
 */
async function cancelMatches(filter: JobFilter, options: CancelOptions): Promise<number> {
  const startedAt = Date.now();
  const { states = UNFINISHED } = filter;
  const ends = new Map<string, { readonly state: JobState } & Cancelled>();
  const waits = new CancelWait();
  const { foreign, dependents, notices } = await withBroker(options, async (client, host) => {
    await requireQueues(client, host, filter.queues);
    const notices = await furtherFilesNotices(client, filter, host);
    const cancelState = async (state: JobState, until: number): Promise<number> => {
      const { jobs, foreign } = await selectJobs(client, { ...filter, states: [state] }, host.runs);
      const earlier = jobs.filter(({ createdAt }) => Date.parse(createdAt) <= until);
      await inBatches(earlier, async (job) => {
        const end = await cancelJob(client, job, host, waits, job.state === 'waiting');
        if ('id' in end) ends.set(job.id, { ...end, state });
      });
      return foreign;
    };
    for (let until = Number.POSITIVE_INFINITY; ; until = startedAt) {
      const before = ends.size;
      let foreign = 0;
      for (const state of states) foreign += await cancelState(state, until);
      // Repeat until nothing changes, because a running job may go back to waiting after the waiting jobs were listed.
      if (states.length === 1 || ends.size === before)
        return { foreign, notices, dependents: await finish(client, startedAt) };
    }
  });
  if (options.json === true) for (const end of ends.values()) printCancelled(end, true);
  const all = [...ends.values()];
  const parts = [
    ...states.map((state) => `${all.filter((end) => end.state === state).length} ${state}`),
    ...(all.some(({ stopped }) => !stopped) ? ['some programs are still stopping'] : []),
  ];
  if (ends.size === 0) printNotice(`no ${states.join(' or ')} job to cancel`);
  else (options.json === true ? printNotice : print)(`cancelled ${count(ends.size, 'job')}: ${parts.join(', ')}`);
  const failedRuns = all.filter(({ failedRun }) => failedRun).length;
  if (failedRuns > 0) printNotice(`this fails ${count(failedRuns, 'workflow run')}, which must be started again`);
  printForeignCount(foreign);
  for (const notice of notices) printNotice(notice);
  printDependentsNotice(dependents);
  return ExitCode.done;
}

function printCancelled({ id, stopped, handedBack, failedRun }: Cancelled, isOneOfMany: boolean): void {
  printJson(
    {
      schema: 'reelhost.cancel/1',
      id,
      /** False while its program is still stopping. */
      stopped,
      /** True if the job was handed back to its gateway. */
      handedBack,
      /** True if no other host can replay the job, so its workflow run has failed. */
      failedRun,
    },
    isOneOfMany,
  );
}

/** Removes abandoned work folders. @returns how many jobs have failed with a dependency since the command began */
async function finish(client: BrokerClient, since: number): Promise<number> {
  // Sweep the work folders, in which a killed executor may have left the unfinished output of a job of `run`.
  const stateDir = stateDirOf(client.terms);
  if (stateDir !== undefined) await sweepWorkFolders(stateDir);
  const { jobs } = await readHistory(client, { limit: Number.POSITIVE_INFINITY, since, failed: true });
  return jobs.filter(hasFailedWithDependency).length;
}

function printDependentsNotice(dependents: number): void {
  if (dependents > 0)
    printNotice(`${count(dependents, 'dependent job')} failed too; a retry of the dependency revives them`);
}

/**
 * Cancels one job. If the job is a session with no running or waiting op, and no bridge holds it, this closes the
 * session. If the job has already ended, this removes the chunks that it has kept for a retry.
 */
async function cancelJob(
  client: BrokerClient,
  job: JobEntry,
  host: AskedHost,
  waits: CancelWait,
  ifWaiting = false,
): Promise<Cancellation> {
  const { stateDir } = host;
  const refused = (why: string): Cancellation => ({ refusal: `${shortId(job)} cannot be cancelled: ${why}` });
  if (job.endedAt !== null && job.from === 'local' && (await removeKeptChunks(client, job, stateDir))) {
    return { id: job.id, stopped: true, text: `the kept chunks of ${shortId(job)} are removed` };
  }
  if (job.state === 'cancelled' && isLocal(job) && !(await untilStopped(client, job.id, 0))) {
    // Only wait, because another cancel request could end a retry that has begun meanwhile.
    const stopped = await waits.hasStopped(client, job, Promise.resolve(false));
    return { id: job.id, stopped, text: cancelledText(job, stopped) };
  }
  if (job.endedAt !== null) return refused(`it has already ended (${job.state})`);
  const answer = job.from === 'gateway' ? await handBack(job.id, stateDir) : undefined;
  if (answer === 'ending') return refused('it has just ended');
  if (typeof answer === 'object') return endedByBridge(client, job, answer);
  const live = job.ops.filter(({ state }) => state === 'running' || state === 'waiting');
  if (live.length === 0) {
    if (answer === 'unwritten') return refused(`${UNWRITTEN}; free some disk space, or run: reelhost stop --now`);
    if (answer === 'ignored') return refused('the bridge does not answer, and no op runs now; see: reelhost status');
    if (job.ops.length === 0) return refused('it has just ended');
    const { stopped } = await closeSession(client, job);
    return { id: job.id, stopped, text: `the session of ${shortId(job)} is closed, and its files are removed` };
  }
  try {
    const cancelOptions = ifWaiting ? { ifWaiting } : { waitMs: CANCEL_WITHIN_MS };
    const replying = Promise.all(live.map((op) => client.cancel(op.id, cancelOptions)));
    const confirmed = replying.then((all) => all.every((reply) => reply.stopped !== false));
    const stopped = await (ifWaiting || job.from !== 'local' ? confirmed : waits.hasStopped(client, job, confirmed));
    const replies = await replying;
    // A reply shows another state than `cancelled` if the cancel was repeated after a lost reply, and the job was
    // retried in between. Keep the job's files then, because they belong to the new run.
    if (replies.some((reply) => reply.job !== undefined && reply.job.state !== 'cancelled'))
      return { id: job.id, stopped, text: `${shortId(job)} was cancelled, and has been retried since` };
    const steps = await stepsWithChunks(client, job, stateDir);
    for (const { id, task, state } of [job, ...steps]) {
      if (task !== LOCAL_RUN_TASK || state === 'done') continue;
      // Check that the chunks' disk answers before removing them, but only for a running job, whose disk is awake. A
      // waiting job's disk may fail that check just because it needs time to spin up.
      if (stopped && (state !== 'running' || (await hasReachableChunks(stateDir, id))))
        await removeChunks(stateDir, id);
      await clearFleetOf(client, stateDir, id);
    }
    if (stopped && chunkParentOf(stateDir, job.id) !== undefined)
      printNotice(`the chunks of ${shortId(job)} could not be removed; cancel it again when their disk answers`);
    return { id: job.id, stopped, text: `${cancelledText(job, stopped)}${consequenceOf(job, answer)}` };
  } catch (error) {
    if (error instanceof BrokerError && ['cancel_rejected', 'not_found'].includes(error.code))
      return refused('it has just ended');
    throw error;
  }
}

function cancelledText(job: JobEntry, stopped: boolean): string {
  return `${shortId(job)} is cancelled${stopped ? '' : ', and its program is still stopping'}`;
}

async function stepsWithChunks(client: BrokerClient, job: JobEntry, stateDir: string): Promise<JobEntry[]> {
  // Read the steps of a running job even if no job has chunks. A step that was encoding has removed its own chunks at
  // the cancel, but may have left files at its gateway, which the caller must clean up.
  return job.state === 'running' || jobsWithChunks(stateDir).length > 0 ? await readSteps(client, job) : [];
}

/** Removes the chunks that an ended job and its steps have kept. @returns whether any were removed */
async function removeKeptChunks(client: BrokerClient, job: JobEntry, stateDir: string): Promise<boolean> {
  let hadChunks = false;
  for (const { id } of [job, ...(await stepsWithChunks(client, job, stateDir))]) {
    if (!(await removeChunks(stateDir, id))) continue;
    await clearFleetOf(client, stateDir, id);
    hadChunks = true;
  }
  return hadChunks;
}

async function endedByBridge(client: BrokerClient, job: JobEntry, held: BridgeJob): Promise<Cancellation> {
  const { id } = job;
  const reason = held.isReplayed === false ? OWNER_STOPPED_REASON : HANDED_BACK_REASON;
  // The bridge has already closed the session. Close it again, because that request waits for the program to stop.
  const { stopped } = job.ops.length === 0 ? { stopped: true } : await closeSession(client, job, reason);
  if (held.isReplayed === false) {
    const text = `${shortId(job)} is ${stopped ? 'stopped' : 'still stopping'}. ${RUN_FAILS}`;
    return { id, stopped, failedRun: true, text };
  }
  const text = stopped
    ? 'is stopped here and handed back to the gateway'
    : 'is handed back to the gateway once its program has stopped';
  return {
    id,
    stopped,
    handedBack: true,
    text: `${shortId(job)} ${text}. ${held.drainsAfterCancel ? DRAINS : REJECTS}`,
  };
}

function consequenceOf({ from }: JobEntry, answer: HandBack | undefined): string {
  if (from === 'bencher') return '; Bencher records it as failed, and its submitter must submit it again';
  if (answer === 'unwritten') return `; ${UNWRITTEN}, so the job may fail at the gateway`;
  return answer === 'ignored' ? '; the bridge did not confirm the cancel, so the job may fail at the gateway' : '';
}

async function closeSession(
  client: BrokerClient,
  { ops }: JobEntry,
  reason?: string,
): Promise<{ readonly stopped: boolean }> {
  const { data } = await inspect(client, 'job', { id: ops[0]?.id });
  return client.closeSession(String(data.session_id), { reason });
}
