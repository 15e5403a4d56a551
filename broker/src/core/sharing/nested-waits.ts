/**
 * Finds the running jobs that wait for another job which is not one of their steps. An example is a script that calls
 * `reelhost run` without `--step`. That command connects as a client, names the script's job in `within_job`, and
 * watches the new job.
 *
 * If a pause or a stop lets the script finish, it must also let the awaited job start. A job that the script has
 * submitted but does not wait for stays queued. So does a job whose watching client sets `passive_wait`, because such a
 * client may be waiting for a whole queue.
 *
 * `stop --drain` makes one exception to `passive_wait`: it starts the awaited jobs that the script itself has
 * submitted. The script would otherwise be interrupted, and its next attempt would submit its finished jobs again.
 */
import { wholeOfQueue } from '@reelhost/protocol';
import { executionOf } from '../jobs/executions.js';
import { type Execution, isRepeatable } from '../model/execution.js';
import { isFinal, type Job } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import type { Core } from '../state.js';
import { serversOf } from './servers.js';

/** How many watched jobs of one client are examined. Its later jobs are examined when earlier ones have ended. */
const MAX_EXAMINED = 1_024;

/** The executions that cannot end while the host takes no new work. */
export interface HeldWaiters {
  /** The executions that wait for a job which would not start during a stop. Computed even if no stop has begun. */
  readonly byStop: ReadonlySet<Execution>;
  /** The subset of `byStop` whose awaited job would not start during `stop --drain` either. */
  readonly byDrain: ReadonlySet<Execution>;
  /** The executions that wait for a job which a current pause keeps queued. */
  readonly byPause: ReadonlySet<Execution>;
}

/**
 * Returns the executions whose programs wait for `job`. Waiting for a job includes waiting for its parts and its
 * dependencies. The result is empty for a step; use `ancestorsOf` to find the executions that wait for one.
 */
export function waitersOf(core: Core, job: Job): Execution[] {
  return findWaiters(core, job, () => true);
}

/**
 * Like {@link waitersOf}, but returns only the waiters for whose sake `job` may start during a pause or a stop. A
 * client with `passive_wait` normally does not qualify. It does if `job` is a part of a running job that it watches.
 * During `stop --drain`, it also does for the jobs that its own script has submitted.
 */
export function activeWaitersOf(core: Core, job: Job): Execution[] {
  return findWaiters(
    core,
    job,
    (client, watched) =>
      watched.state === 'executing' || waitStartsJob(core, client, watched, core.policy.startsOwnJobs),
  );
}

/**
 * The id of the job on whose behalf a client submits jobs. For a step, this is the id of its outermost ancestor, so
 * that a script and its steps count as one submitter.
 */
export function scriptOf(core: Core, { fromJob, isForeign }: Peer): string | null {
  const job = fromJob === null || isForeign ? undefined : core.jobs.get(fromJob);
  return job?.step?.root ?? job?.id ?? null;
}

/**
 * Whether this client's wait for a job lets that job start during a pause or a stop. It does unless the client has set
 * `passive_wait`. If `withOwn` is true, even such a wait counts for the jobs that the client's script has submitted.
 */
function waitStartsJob(core: Core, client: Peer, { fromJob }: Job, withOwn: boolean): boolean {
  return !client.hasPassiveWait || (withOwn && fromJob !== null && fromJob === scriptOf(core, client));
}

function findWaiters(core: Core, job: Job, counts: (client: Peer, watched: Job) => boolean): Execution[] {
  if (waitingClients(core).length === 0) return [];
  const waiters = new Set<Execution>();
  const jobs = new Set([job]);
  for (const each of jobs) {
    if (each.step !== null) continue;
    // Another user's job is not treated as a part, because that user could submit to any job's queue of parts.
    const whole = each.foreign === 'submitted' ? undefined : core.jobs.get(wholeOfQueue(each.definition.queue) ?? '');
    if (whole !== undefined) jobs.add(whole);
    for (const dependent of each.dependents ?? []) jobs.add(dependent);
    for (const client of core.subscribers.get(each.id) ?? []) {
      const waiter = enclosingRun(core, client);
      if (waiter !== undefined && counts(client, each)) waiters.add(waiter);
    }
  }
  return [...waiters];
}

/** The awaited jobs that are due and have not started. */
export function dueAwaitedJobs(core: Core): Job[] {
  return awaitedJobs(core).filter(({ state }) => state === 'available');
}

/**
 * Like {@link dueAwaitedJobs}, but with every client whose wait could keep shares in use, so it must decide about no
 * pause. That includes another user's client, and an SDK's client, which names its job only in `from_job`. Such a
 * client also watches the jobs that it merely submits, so it counts only if its job, or a waiter of that, has resources.
 */
export function dueJobsAwaitedByAnyone(core: Core): Job[] {
  const clients = [...core.peers.values()].filter(({ watches, withinJob, fromJob }) => {
    const run = watches.size > 0 && fromJob !== null && runningExecution(core, withinJob ?? fromJob);
    return run && (withinJob !== null || [...withEnclosingRuns(core, [run])].some(({ terms }) => terms.needs !== null));
  });
  return awaitedJobs(core, clients).filter(({ state }) => state === 'available');
}

/**
 * The executions of the scripts that may wait unseen for a job that they have submitted, as by polling for its file or
 * its port, and those that wait for such a script. That job is unfinished, does not follow its script, and is not
 * known to be awaited, which would let it start on a kept unit.
 */
export function possibleWaiters(core: Core): Set<Execution> {
  let awaited: Set<Job> | undefined;
  const mayPoll = ({ job }: Execution): boolean => {
    const script = job.step === null ? job : core.jobs.get(job.step.root);
    for (const each of script?.submitted ?? []) {
      awaited ??= new Set(awaitedJobs(core));
      if (!awaited.has(each) && script?.dependents?.has(each) !== true) return true;
    }
    return false;
  };
  return withEnclosingRuns(core, [...core.executions.values()].filter(mayPoll));
}

/** How many queued jobs would start during a pause or a stop, because a running job waits for them. */
export function countNeededJobs(core: Core, withOwn: boolean): number {
  return neededJobs(core, withOwn).filter((job) => isQueued(job) && !cannotStart(core, job)).length;
}

/**
 * Returns the executions that a pause or a stop blocks, because they wait with `passive_wait` for a job that stays
 * queued. `isHeld` says whether the pause or stop applies to a job. A job that may start because of some client's wait
 * blocks no execution.
 */
export function passiveWaiters(core: Core, isHeld: (job: Job) => boolean, withOwn: boolean): Execution[] {
  const needed = new Set(neededJobs(core, withOwn));
  const stays = (job: Job): boolean => isQueued(job) && !needed.has(job) && isHeld(job);
  return waitingClients(core)
    .filter((client) => client.hasPassiveWait && awaitedJobs(core, [client]).some(stays))
    .flatMap((client) => enclosingRun(core, client) ?? []);
}

function neededJobs(core: Core, withOwn: boolean): Job[] {
  return awaitedJobs(core, waitingClients(core), (client, job) => waitStartsJob(core, client, job, withOwn));
}

/** Whether a job still waits in the queue. False for a session's job, and once an executor is starting for the job. */
export function isQueued({ state, isReserved, definition }: Job): boolean {
  return state !== 'executing' && !isFinal(state) && !isReserved && definition.sessionId === null;
}

function cannotStart(core: Core, job: Job): boolean {
  return job.state === 'available'
    ? serversOf(core, job).length === 0
    : job.state === 'scheduled' && (job.dueAt ?? 0) > core.now.wall;
}

/**
 * Returns the unfinished jobs that these clients watch, and the jobs that those depend on. Steps are left out. The
 * parts of those jobs, such as chunks, are not added, because the broker queues them in lanes of their own.
 */
export function awaitedJobs(
  core: Core,
  clients: readonly Peer[] = waitingClients(core),
  counts: (client: Peer, watched: Job) => boolean = () => true,
): Job[] {
  const ids = new Set<string>();
  for (const client of clients) {
    let left = MAX_EXAMINED;
    for (const id of client.watches) {
      const job = core.jobs.get(id);
      if (job !== undefined && counts(client, job)) ids.add(id);
      if (--left === 0) break;
    }
  }
  const jobs: Job[] = [];
  for (const id of ids) {
    const job = core.jobs.get(id);
    if (job?.step === null) jobs.push(job);
    for (const dependency of job?.definition.after ?? []) ids.add(dependency);
  }
  return jobs;
}

/** Whether an execution has unfinished steps, or one of its programs waits for a job. */
export function waitsForJobs(core: Core, execution: Execution): boolean {
  if ((execution.job.steps?.size ?? 0) > 0) return true;
  return waitingClients(core).some((client) => enclosingRun(core, client) === execution);
}

/** The executions that wait, directly or not, for a job that has no executor or whose start time has not come. */
export function stalledWaiters(core: Core): Set<Execution> {
  const stalled = awaitedJobs(core).flatMap((job) => (cannotStart(core, job) ? waitersOf(core, job) : []));
  return withEnclosingRuns(core, stalled);
}

/** Returns `runs` and all executions that wait for them, directly or indirectly. */
export function withEnclosingRuns(core: Core, runs: readonly Execution[]): Set<Execution> {
  const all = new Set(runs);
  for (const { job } of all) for (const outer of enclosingRuns(core, job)) all.add(outer);
  return all;
}

/** The executions that see this job's outcome: the parent of a step, or the waiters of any other job. */
export function enclosingRuns(core: Core, job: Job): Execution[] {
  if (job.step === null) return waitersOf(core, job);
  const parent = runningExecution(core, job.step.parent);
  return parent === undefined ? [] : [parent];
}

/** Whether a job and all the jobs that wait for it would run again after a graceful interruption. */
export function isRepeatableWithWaiters(core: Core, run: Parameters<typeof isRepeatable>[0]): boolean {
  const runs = new Set([run]);
  for (const { job } of runs) for (const waiter of waitersOf(core, job)) runs.add(waiter);
  return [...runs].every(isRepeatable);
}

function waitingClients(core: Core): Peer[] {
  const clients: Peer[] = [];
  for (const peer of core.peers.values()) {
    if (peer.watches.size > 0 && enclosingRun(core, peer) !== undefined) clients.push(peer);
  }
  return clients;
}

/**
 * The execution within which a client runs. The `within_job` of another user's client is ignored, because it would let
 * any job bypass a pause.
 */
function enclosingRun(core: Core, { withinJob, isForeign }: Peer): Execution | undefined {
  return withinJob === null || isForeign ? undefined : runningExecution(core, withinJob);
}

function runningExecution(core: Core, jobId: string): Execution | undefined {
  const job = core.jobs.get(jobId);
  const execution = job === undefined ? null : executionOf(core, job);
  return execution?.phase === 'running' ? execution : undefined;
}
