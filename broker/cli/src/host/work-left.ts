/** Finds the work that still runs on this host during a pause, and waits until it is done. */

import { setTimeout as wait } from 'node:timers/promises';
import { inspect } from '../client/connect/connection.js';
import { type AskOptions, askAcrossRestarts } from '../client/connect/next-broker.js';
import { askBroker, type BrokerStatus, readBrokerStatus } from '../client/health/broker-status.js';
import { outagesOf, outageText } from '../client/health/gateway-outages.js';
import type { JobEntry, Progress } from '../client/jobs/history.js';
import { withoutDashes } from '../client/jobs/job-ids.js';
import { readBridgeStatus, readRemoteJobs } from '../client/state-dir/bridge-status.js';
import { readUpStatus } from '../client/state-dir/status-file.js';
import { type RunningHost, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { cut, TITLE_CHARS } from '../terminal/table.js';
import { requirePaused } from './pause-control.js';

const POLL_MS = 500;
/** This timeout is long, because a busy broker answers slowly, and only its answer shows that nothing runs. */
const ANSWER_WITHIN_MS = 10_000;

/** The work that is still in progress. */
export interface WorkLeft {
  readonly jobs: number;
  /** How many scripts only wait for jobs that the pause keeps queued. `jobs` does not count them. */
  readonly heldScripts: number;
  /** How many queued jobs may still start as part of a running script. */
  readonly toStart: number;
  /** The notices about jobs whose gateway is unavailable. */
  readonly outages: readonly string[];
  /** The oldest job, and its progress. */
  readonly first: { readonly what: string; readonly progress: Progress | undefined } | null;
}

/**
 * Reads what runs on the host. A job that waits only for its executor to leave standby counts as running. `activity` is
 * null only if no host runs.
 * @throws CommandError unhealthy if the jobs cannot be listed
 */
export async function askWhatRuns(options: AskOptions): Promise<BrokerStatus> {
  // A stuck broker is an error unless `wait` is set. Waiting for `up` to replace it is slow, because `up` does so only
  // after the broker has been silent for `silent_sec`.
  const isUnavailable = ({ code }: BrokerStatus): boolean =>
    code === 'broker_not_running' || code === 'broker_failed' || (code === 'broker_stuck' && options.wait === true);
  const broker = await askAcrossRestarts(
    options,
    ({ socket }) => readBrokerStatus(socket, ANSWER_WITHIN_MS),
    isUnavailable,
  );
  const { activity, code, reason } = broker;
  if (activity === null && code !== 'broker_not_running') {
    throw new CommandError(ExitCode.unhealthy, `cannot list the running jobs: ${reason}; see: reelhost status`);
  }
  if (activity === null) return broker;
  const { running } = activity;
  // Collect the ids of the running jobs, so that a step that waits for its executor is not listed in addition to its
  // own job. Include the ops of a gateway's job, because the `root` of a step within such a job is an op's id.
  const listed = new Set(
    running.flatMap((job) => [job, ...(job.from === 'gateway' ? job.ops : [])]).map(({ id }) => id),
  );
  const starting = activity.starting.filter((job) => job.endedAt === null && !listed.has(job.root ?? job.id));
  return { ...broker, activity: { ...activity, running: [...running, ...starting] } };
}

/** Counts the ended jobs that still take a slot, such as a cancelled job that its executor has not stopped yet. */
export function stoppingJobs({ connected, activity }: BrokerStatus): number {
  const slots = connected.reduce((sum, { inFlight, jobs }) => sum + Math.max(0, inFlight - jobs.length), 0);
  // A job and its steps count once.
  const roots = activity?.stopping.map(({ id, root }) => root ?? id) ?? [];
  return Math.max(Math.min(slots, 1), slots - roots.length + new Set(roots).size);
}

/**
 * Reads the remaining work from the broker and the bridge. A gateway's job counts even while none of its ops runs,
 * because more ops will follow.
 */
export async function workLeft(options: AskOptions): Promise<WorkLeft> {
  const { stateDir } = runningHost(options);
  const broker = await askWhatRuns(options);
  const held = await readRemoteJobs(stateDir);
  const { activity } = broker;
  const executing = broker.connected.flatMap(({ jobs }) => jobs);
  const resting = new Set(executing.filter(({ awaitsResume }) => awaitsResume).map(({ jobId }) => jobId));
  const begun = activity?.running.filter(({ isIdle }) => isIdle !== true) ?? [];
  const running = begun.filter(({ id, runningStepIds = [] }) =>
    [id, ...runningStepIds].some((each) => !resting.has(each)),
  );
  const ids = new Set([...running.map(({ id }) => id), ...held.map(({ jobId }) => jobId)].map(withoutDashes));
  // If the job list is empty, count the jobs that the executors are running instead. The broker's jobs and executors
  // are read in separate queries, so the two answers may disagree about a job that has just started or ended.
  const unlisted = ids.size > 0 ? [] : executing.filter(({ jobId }) => !resting.has(jobId));
  const stopping = ids.size > 0 ? 0 : stoppingJobs(broker);
  const [job] = running;
  const progress = (job?.currentSteps?.[0] ?? job?.ops.at(-1))?.progress ?? undefined;
  const { alive, model } = await readBridgeStatus(stateDir);
  const relayed = alive ? (model?.active ?? 0) : 0;
  const what =
    (job && cut(job.name ?? job.what, TITLE_CHARS)) ??
    held[0]?.jobType ??
    unlisted[0]?.task ??
    (stopping > 0 ? 'the work of an ended job' : undefined) ??
    (relayed > 0 ? 'model request' : undefined);
  return {
    jobs: ids.size + unlisted.length + stopping + relayed,
    heldScripts: begun.length - running.length,
    toStart: running.length === 0 ? 0 : (broker.stats?.needed_jobs ?? 0),
    outages: outageLines(running),
    first: what === undefined ? null : { what, progress },
  };
}

/** Returns the line in which `pause` and `stop` say how many queued jobs may still start for a running script. */
export function toStartLines(jobs: number): string[] {
  return jobs === 0 ? [] : [`${count(jobs, 'queued job')} may still start, as part of a running script`];
}

/** What `pause` and `stop` say of running jobs that cannot end before their gateway is back. */
export function outageLines(running: readonly JobEntry[]): string[] {
  const jobs = running.filter((job) => outagesOf([job]).length > 0);
  if (jobs.length === 0) return [];
  return [...outagesOf(jobs).map(outageText), `${count(jobs.length, 'job')} will wait for the gateway to return`];
}

/**
 * Lists the resident executors that a pause is about to unload. An executor that has a job is left out, because that
 * job may be a script that cannot finish until the pause ends.
 */
export async function leavingResidents(host: RunningHost, exempt: readonly string[]): Promise<string[]> {
  if (readUpStatus(host.stateDir)?.parts.some(({ resident }) => resident) !== true) return [];
  const answer = await askAcrossRestarts(
    host,
    ({ socket }) => askBroker(socket, ANSWER_WITHIN_MS, (client) => inspect(client, 'resources')).catch(() => null),
    (each) => each === null,
  );
  const holders = answer?.data.resources.flatMap((resource) => resource.holders) ?? [];
  const loaded = new Set(holders.flatMap(({ resident, executor }) => (resident && executor) || []));
  if (loaded.size === 0) return [];
  const busy = (await askWhatRuns(host)).connected.filter(({ inFlight, jobs }) => inFlight + jobs.length > 0);
  return [...loaded].filter((name) => !exempt.includes(name) && !busy.some((each) => each.name === name));
}

/** Shows the progress of the remaining work until none is left. @throws CommandError if the pause ends first */
export async function untilNothingRuns(host: RunningHost, exempt: readonly string[]): Promise<void> {
  let line: ProgressLine | undefined;
  let shown = '';
  try {
    for (;;) {
      const { jobs, first } = await workLeft(host);
      const isIdle = jobs === 0 || first === null;
      const title = isIdle ? (await leavingResidents(host, exempt)).join(', ') : count(jobs, 'job');
      requirePaused(host);
      if (title === '') return;
      if (line === undefined || title !== shown) line = new ProgressLine(title, 'Ctrl-C: do not wait', ': ');
      shown = title;
      const progress = first?.progress;
      line.show(
        progress?.percent ?? undefined,
        progress?.detail ?? (isIdle ? 'unloading' : 'still running'),
        undefined,
        progress,
      );
      await wait(POLL_MS);
    }
  } finally {
    line?.clear();
  }
}
