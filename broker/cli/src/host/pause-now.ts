/** Finds out what `reelhost pause --now` has done to the running work, and describes it. */
import { setTimeout as wait } from 'node:timers/promises';
import { jobTypeOfTask } from '@reelhost/sdk';
import { ANSWER_WITHIN_MS, askBroker } from '../client/health/broker-status.js';
import { closedSessions, isWorking, type JobEntry } from '../client/jobs/history.js';
import {
  describePauseLimits,
  HANDED_BACK_REASON,
  NEEDS_ANOTHER_MACHINE,
  PAUSE_TOO_LONG_REASON,
  type PauseLimits,
  withPauseLimits,
  withSuspendLimits,
} from '../client/jobs/interruption-effects.js';
import { shortId, withoutDashes } from '../client/jobs/job-ids.js';
import { stepName } from '../client/jobs/job-names.js';
import { BRIDGES, isLeased, readBridgeStatus } from '../client/state-dir/bridge-status.js';
import type { RunningHost } from '../config/paths.js';
import { fieldsOf, textOf } from '../core/json-fields.js';
import { count } from '../terminal/amounts.js';
import { cut } from '../terminal/table.js';
import { requirePaused } from './pause-control.js';
import { askWhatRuns, stoppingJobs } from './work-left.js';

/** A job that still runs after this time counts as one that cannot be suspended. */
const SUSPENDED_WITHIN_MS = 3_000;
const POLL_MS = 100;
const WAIT_POLL_MS = 500;
const MAX_JOBS_SHOWN = 10;
const NAME_CHARS = 64;
const SOME_OPS_RUN = 'Transfers and short ops run on, and a long op continues before it times out.';
const REMOTION_RUNS_ON = `Remotion runs on. If you cancel it, its ${NEEDS_ANOTHER_MACHINE}`;
const BRIDGE_DRAINS = 'It runs on, because the bridge is stopping and waits for it.';
const CANCEL_FAILS_RUN = 'Cancelling an analysis or a compile fails its workflow run.';
const ENDS_TOO_LATE = 'This pause ends too late for that: run "reelhost resume" in time.';
const NOT_FINISHED = 'Suspended jobs are not finished. They continue when the pause ends.';
const HOST_IS_STOPPING = 'The host is stopping, so it suspends nothing. "reelhost stop --now" ends its jobs.';
const BRIDGE_IS_DOWN = "The bridge is down. Unless it is back within 45 s, the gateway's jobs expire.";

/**
 * The message for a host on which no job runs. It does not say that nothing runs, because programs that jobs have
 * started through a daemon such as Docker may still run.
 */
export const NO_JOB_RUNS = 'No job runs now.';

interface NamedJob extends Pick<JobEntry, 'id' | 'from' | 'what'>, Partial<PauseLimits> {
  /** The job's name, from `--name` or a watch. */
  readonly name?: string;
  /** Why the job is not suspended, if that is known. */
  readonly reason?: string;
  /** A gateway's job that keeps its lease through the pause. */
  readonly staysInPause?: true;
}

export interface RemoteWork {
  readonly jobs: readonly NamedJob[];
  /** The gateway's bridge is down. `jobs` then lists the jobs whose leases it takes over when it restarts. */
  readonly isBridgeDown?: boolean;
  readonly modelRequests: number;
}

/** The fields that `--now` adds to `pause --json`. */
export interface PauseEffect {
  readonly suspended: readonly NamedJob[];
  /** Jobs that run on during the pause. */
  readonly notSuspended: readonly NamedJob[];
  /** Jobs that were handed back to their gateway. */
  readonly handedBack: readonly NamedJob[];
  /**
   * Jobs that have failed because of the pause: Bencher's jobs, and a gateway's jobs that cannot be replayed and
   * reached their session's time limit during the pause.
   */
  readonly failed: readonly NamedJob[];
  /** How many relayed model requests the pause has ended. It can miss one that the bridge had not yet reported. */
  readonly abortedModelRequests: number;
  /** Jobs that are cancelled or handed back, and that their executors have not stopped yet. */
  readonly stopping: number;
  /** The bridge is down, so the gateway learns of the pause only when the bridge has restarted. */
  readonly isBridgeDown?: true;
}

export async function readRemoteWork(host: RunningHost): Promise<RemoteWork> {
  const jobs: NamedJob[] = [];
  let modelRequests = 0;
  let isBridgeDown = false;
  for (const bridge of BRIDGES) {
    const status = await readBridgeStatus(host.stateDir, Date.now(), bridge);
    const from = bridge === 'bencher' ? bridge : 'gateway';
    const isDraining = status.alive && status.state === 'draining';
    for (const job of status.jobs) {
      const { jobId, jobType, name, ending, isReplayed, staysInPause, resumeBy, finishBy, continuesAt } = job;
      if (ending || !(status.alive || (from === 'gateway' && isLeased(status, job)))) continue;
      jobs.push({
        id: jobId,
        from,
        what: name ?? jobType,
        isReplayed,
        ...(resumeBy && finishBy && { resumeBy, finishBy }),
        ...(continuesAt && { continuesAt }),
        ...(staysInPause && { staysInPause }),
        ...(staysInPause && isDraining && { reason: BRIDGE_DRAINS }),
        ...(staysInPause && isReplayed && { reason: REMOTION_RUNS_ON }),
      });
    }
    if (status.alive) modelRequests += status.model?.active ?? 0;
    else if (from === 'gateway') isBridgeDown = true;
  }
  return { jobs, modelRequests, isBridgeDown };
}

/**
 * Waits until no work runs, and returns the pause's effect. Unless `waitsForAll` is set, it gives up waiting after
 * `SUSPENDED_WITHIN_MS`.
 */
export async function awaitEffect(host: RunningHost, before: RemoteWork, waitsForAll = false): Promise<PauseEffect> {
  const deadline = Date.now() + SUSPENDED_WITHIN_MS;
  for (;;) {
    const isLast = !waitsForAll && Date.now() >= deadline;
    const [broker, remote] = await Promise.all([askWhatRuns(host), readRemoteWork(host)]);
    if (waitsForAll) requirePaused(host);
    const effect = effectOf(before, remote, broker.activity?.running ?? [], stoppingJobs(broker));
    if (isLast || effect.notSuspended.length + effect.stopping + remote.modelRequests === 0) return effect;
    await wait(waitsForAll ? WAIT_POLL_MS : POLL_MS);
  }
}

/**
 * Adds to `effect` the jobs whose sessions the bridge has closed because of the pause. The bridge's status file is not
 * enough: it may never have listed a job that was just accepted, and it does not say why a job is gone.
 */
export async function withClosedSessions(host: RunningHost, effect: PauseEffect, since: number): Promise<PauseEffect> {
  const [handedBack, failed] = await Promise.all([
    withClosedFor(host, effect.handedBack, HANDED_BACK_REASON, since),
    withClosedFor(host, effect.failed, PAUSE_TOO_LONG_REASON, since),
  ]);
  return { ...effect, handedBack, failed };
}

async function withClosedFor(
  host: RunningHost,
  known: readonly NamedJob[],
  reason: string,
  since: number,
): Promise<NamedJob[]> {
  const asked = askBroker(host.socket, ANSWER_WITHIN_MS, (client) => closedSessions(client, reason, since));
  const sessions = await asked.catch(() => []);
  const late = sessions.flatMap(({ labels, task }): NamedJob[] => {
    const { jobId, name } = fieldsOf(labels);
    const id = textOf(jobId);
    if (id === null || known.some((job) => withoutDashes(job.id) === withoutDashes(id))) return [];
    return [{ id, from: 'gateway', what: textOf(name) ?? jobTypeOfTask(String(task)) ?? String(task) }];
  });
  return [...known, ...late];
}

export function effectOf(
  before: RemoteWork,
  now: RemoteWork,
  running: readonly JobEntry[],
  stopping: number,
): PauseEffect {
  const isAmong = (jobs: readonly Pick<JobEntry, 'id'>[], { id }: Pick<JobEntry, 'id'>): boolean =>
    jobs.some((job) => withoutDashes(job.id) === withoutDashes(id));
  const gone = before.jobs.filter((job) => !isAmong(now.jobs, job));
  const own = running.filter((job) => !isAmong([...before.jobs, ...now.jobs], job));
  const working = running.filter(({ suspended, isIdle }) => !suspended && !isIdle);
  const kept = withSuspendLimits(now.jobs).filter((job) => !isAmong(working, job));
  const rest = now.jobs.filter((job) => !isAmong(kept, job));
  const forNextBridge = rest.filter(
    (job) => now.isBridgeDown && job.from === 'gateway' && !job.staysInPause && !isAmong(working, job),
  );
  const isGateways = ({ from }: Pick<JobEntry, 'from'>): boolean => from === 'gateway';
  return {
    suspended: [...kept.map(listed), ...own.filter(({ suspended }) => suspended).map(named)],
    notSuspended: [
      ...own.filter((job) => working.includes(job)).map(named),
      ...rest.filter((job) => !isAmong(forNextBridge, job)).map(listed),
    ],
    handedBack: [...gone, ...forNextBridge]
      .filter((job) => isGateways(job) && job.isReplayed !== false && !job.staysInPause)
      .map(listed),
    failed: gone.filter(({ from }) => from === 'bencher').map(listed),
    abortedModelRequests: Math.max(0, before.modelRequests - now.modelRequests),
    stopping,
    ...(now.isBridgeDown && [...now.jobs, ...own].some(isGateways) && { isBridgeDown: true }),
  };
}

/**
 * Returns a gateway's or Bencher's job as `PauseEffect` lists it, without `isReplayed`. A Remotion session keeps that
 * field, because `describePauseLimits` needs it to choose its text.
 */
function listed({ isReplayed, ...job }: NamedJob): NamedJob {
  return { ...job, ...(isReplayed && job.staysInPause && { isReplayed }) };
}

function named({ id, from, what, name, ops, suspended, currentSteps }: JobEntry): NamedJob {
  const step = suspended ? undefined : currentSteps?.find(isWorking);
  const { stage, detail } = (step ?? ops.at(-1))?.progress ?? {};
  const reason = [step && `its step ${stepName(step.stepPath)} runs on`, stage === 'partly paused' && detail]
    .filter(Boolean)
    .join(': ');
  // A remote job's name goes into `what`, while a local job's name has a field of its own.
  const title = from === 'local' && name !== undefined ? { what, name } : { what: name ?? what };
  return { id, from, ...title, ...(reason && { reason }) };
}

/**
 * Returns the lines that say what `pause --now` has done. `until` is the end of the pause, if any, and `isStopping`
 * says whether the host is stopping.
 */
export function describeEffect(
  effect: PauseEffect,
  isWaiting: boolean,
  until: string | null = null,
  isStopping = false,
): string[] {
  const { suspended, notSuspended, handedBack, failed, abortedModelRequests, stopping, isBridgeDown } = effect;
  const [first] = withPauseLimits([...suspended, ...notSuspended]);
  const failedAt = (from: NamedJob['from']): NamedJob[] => failed.filter((job) => job.from === from);
  const lines = [
    ...section(suspended, (jobs) => `Suspended ${jobs}. Suspended jobs keep their memory, also on a GPU.`),
    ...(suspended.some(({ from }) => from === 'local')
      ? ['Anything that they started through a daemon (docker run) is not suspended.']
      : []),
    ...section(handedBack, (jobs) =>
      isBridgeDown ? `The next bridge hands ${jobs} back to the gateway.` : `Handed ${jobs} back to the gateway.`,
    ),
    ...section(failedAt('gateway'), (jobs) => `Stopped ${jobs} with no time left for a pause. The workflow run fails:`),
    ...section(failedAt('bencher'), (jobs) => `Stopped ${jobs} of Bencher, which will show as failed there.`),
    ...(abortedModelRequests > 0 ? [`Aborted ${count(abortedModelRequests, 'model request')}.`] : []),
    ...(stopping > 0 ? [`The work of ${count(stopping, 'ended job')} still runs.`] : []),
    ...section(notSuspended, (jobs) => `Could not suspend ${jobs}, still running:`),
    ...(first !== undefined && until !== null && until > first.resumeBy ? [ENDS_TOO_LATE] : []),
    ...(withSuspendLimits([...suspended, ...notSuspended])[0]?.staysInPause ? [SOME_OPS_RUN] : []),
    ...(isBridgeDown ? [BRIDGE_IS_DOWN] : []),
  ];
  if (notSuspended.length === 0)
    return stopping > 0 ? lines : [...lines, NO_JOB_RUNS, ...(suspended.length > 0 ? [NOT_FINISHED] : [])];
  if (isStopping) return [...lines, HOST_IS_STOPPING];
  return [
    ...lines,
    ...(withSuspendLimits(notSuspended).length > 0 ? [CANCEL_FAILS_RUN] : []),
    ...(notSuspended.some(({ resumeBy, staysInPause }) => resumeBy === undefined && !staysInPause)
      ? ['Containers, third-party executors and tasks with ignore_pause are not suspended.']
      : []),
    isWaiting ? 'Waiting for them to end.' : 'To wait: reelhost pause --now --wait. To end a job: reelhost cancel ID',
  ];
}

function section(jobs: readonly NamedJob[], heading: (counted: string) => string): string[] {
  if (jobs.length === 0) return [];
  const shown = jobs
    .slice(0, MAX_JOBS_SHOWN)
    .flatMap((job) => [
      `  ${shortId(job)}  ${cut(job.name ?? job.what, NAME_CHARS)}`,
      ...(job.reason ? [`    ${job.reason}`] : []),
      ...withPauseLimits([job]).map((limits) => `    ${describePauseLimits(limits)}`),
    ]);
  const more = jobs.length - MAX_JOBS_SHOWN;
  return [heading(count(jobs.length, 'job')), ...shown, ...(more > 0 ? [`  and ${more} more`] : [])];
}
