/** `reelhost pause --now`: checks what became of the running work, and says so. */
import { setTimeout as wait } from 'node:timers/promises';
import { jobTypeOfTask } from '@reelhost/sdk';
import { BRIDGES, readBridgeStatus } from '../client/bridge-status.js';
import { ANSWER_WITHIN_MS, askBroker } from '../client/broker-status.js';
import { handedBackSessions, type JobEntry } from '../client/history.js';
import { shortId, withoutDashes } from '../client/job-ids.js';
import { fieldsOf, textOf } from '../client/json-fields.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { count } from '../terminal/amounts.js';
import { cut } from '../terminal/table.js';
import { askWhatRuns, stoppingJobs } from './work-left.js';

/** A job that runs on after this counts as one that cannot be suspended. */
const SUSPENDED_WITHIN_MS = 3_000;
const POLL_MS = 100;
const WAIT_POLL_MS = 500;
const MAX_JOBS_SHOWN = 10;
const NAME_CHARS = 64;

/** The host knows its jobs, but not what they have started through a daemon. */
export const NO_JOB_RUNS = 'No job runs now.';

interface NamedJob extends Pick<JobEntry, 'id' | 'from' | 'what'> {
  /** Why it is not suspended, if its executor says so. */
  readonly reason?: string;
}

export interface RemoteWork {
  readonly jobs: readonly NamedJob[];
  readonly modelRequests: number;
}

/** The fields that `--now` adds to `pause --json`. */
export interface PauseEffect {
  readonly suspended: readonly NamedJob[];
  readonly notSuspended: readonly NamedJob[];
  readonly handedBack: readonly NamedJob[];
  /** Bencher's protocol has no hand-back. */
  readonly failed: readonly NamedJob[];
  readonly abortedModelRequests: number;
  /** Jobs that are cancelled or handed back, and that their executors have not stopped yet. */
  readonly stopping: number;
}

export async function readRemoteWork(options: PathOptions): Promise<RemoteWork> {
  const jobs: NamedJob[] = [];
  let modelRequests = 0;
  for (const bridge of BRIDGES) {
    const status = await readBridgeStatus(runningHost(options).stateDir, Date.now(), bridge);
    if (!status.alive) continue;
    const from = bridge === 'bencher' ? bridge : 'gateway';
    for (const { jobId, jobType, name, ending } of status.jobs)
      if (!ending) jobs.push({ id: jobId, from, what: name ?? jobType });
    modelRequests += status.model?.active ?? 0;
  }
  return { jobs, modelRequests };
}

/** Returns when nothing runs any more or, unless `waitsForAll`, when the rest had time enough to stop. */
export async function awaitEffect(options: PathOptions, before: RemoteWork, waitsForAll = false): Promise<PauseEffect> {
  for (const deadline = Date.now() + SUSPENDED_WITHIN_MS; ; await wait(waitsForAll ? WAIT_POLL_MS : POLL_MS)) {
    const isLast = !waitsForAll && Date.now() >= deadline;
    const [broker, remote] = await Promise.all([askWhatRuns(options), readRemoteWork(options)]);
    const effect = effectOf(before, remote, broker.activity?.running ?? [], stoppingJobs(broker));
    if (isLast || effect.notSuspended.length + effect.stopping + remote.modelRequests === 0) return effect;
  }
}

/** A bridge's status file lags, so it may never have listed a job that it had just accepted. The broker has its session. */
export async function withLateHandBacks(
  options: PathOptions,
  known: readonly NamedJob[],
  since: number,
): Promise<NamedJob[]> {
  const { socket } = runningHost(options);
  const sessions = await askBroker(socket, ANSWER_WITHIN_MS, (client) => handedBackSessions(client, since)).catch(
    () => [],
  );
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
  const isAmong = (jobs: readonly NamedJob[], { id }: { readonly id: string }): boolean =>
    jobs.some((job) => withoutDashes(job.id) === withoutDashes(id));
  const gone = before.jobs.filter((job) => !isAmong(now.jobs, job));
  const own = running.filter((job) => !isAmong([...before.jobs, ...now.jobs], job));
  return {
    suspended: own.filter(({ suspended }) => suspended).map(named),
    notSuspended: [...own.filter(({ suspended, isIdle }) => !suspended && !isIdle).map(named), ...now.jobs],
    handedBack: gone.filter(({ from }) => from === 'gateway'),
    failed: gone.filter(({ from }) => from === 'bencher'),
    abortedModelRequests: Math.max(0, before.modelRequests - now.modelRequests),
    stopping,
  };
}

function named({ id, from, what, name, ops }: JobEntry): NamedJob {
  const { stage, detail } = ops.at(-1)?.progress ?? {};
  return { id, from, what: name ?? what, ...(stage === 'partly paused' && detail && { reason: detail }) };
}

export function describeEffect(effect: PauseEffect, isWaiting: boolean): string[] {
  const { suspended, notSuspended, handedBack, failed, abortedModelRequests, stopping } = effect;
  const lines = [
    ...section(suspended, (jobs) => `Suspended ${jobs}. Suspended jobs keep their memory, also on a GPU.`),
    ...(suspended.length > 0 ? ['Anything that they started through a daemon (docker run) is not suspended.'] : []),
    ...section(handedBack, (jobs) => `Handed ${jobs} back to the gateway.`),
    ...section(failed, (jobs) => `Stopped ${jobs} of Bencher, which will show as failed there.`),
    ...(abortedModelRequests > 0 ? [`Aborted ${count(abortedModelRequests, 'model request')}.`] : []),
    ...(stopping > 0 ? [`Still stopping ${count(stopping, 'cancelled job')}.`] : []),
    ...section(notSuspended, (jobs) => `Could not suspend ${jobs}, still running:`),
  ];
  if (notSuspended.length === 0) return stopping > 0 ? lines : [...lines, NO_JOB_RUNS];
  return [
    ...lines,
    'Containers, third-party executors and tasks with ignore_pause are not suspended.',
    isWaiting ? 'Waiting for them to end.' : 'To wait: reelhost pause --now --wait. To end a job: reelhost cancel ID',
  ];
}

function section(jobs: readonly NamedJob[], heading: (counted: string) => string): string[] {
  if (jobs.length === 0) return [];
  const shown = jobs
    .slice(0, MAX_JOBS_SHOWN)
    .flatMap((job) => [
      `  ${shortId(job)}  ${cut(job.what, NAME_CHARS)}`,
      ...(job.reason ? [`    ${job.reason}`] : []),
    ]);
  const more = jobs.length - MAX_JOBS_SHOWN;
  return [heading(count(jobs.length, 'job')), ...shown, ...(more > 0 ? [`  and ${more} more`] : [])];
}
