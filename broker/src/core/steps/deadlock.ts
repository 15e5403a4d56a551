/**
 * Finds waits that can never end. A running job waits for its steps, and for the jobs that its programs watch. The
 * running job is stuck if an awaited job could not end even after all work that is not stuck has ended.
 *
 * One wait is aborted at a time, because that may free the others. If the awaited job is a step, the broker fails it.
 * Otherwise the broker only notifies the client, because the awaited job is independent.
 */
import { executionOf } from '../jobs/executions.js';
import type { Execution } from '../model/execution.js';
import { type Job, runsBefore } from '../model/job.js';
import type { Peer } from '../model/peer.js';
import { Budget, type Counts } from '../sharing/budget.js';
import { nextPart } from '../sharing/coordinators.js';
import { waitersOf } from '../sharing/nested-waits.js';
import { needsOn, queueLimit } from '../sharing/policy.js';
import { listedExecutors } from '../sharing/registry.js';
import { serversOf } from '../sharing/servers.js';
import type { Core } from '../state.js';
import { ancestorsOf, lendersAmong, stepShortage } from './lending.js';

/** How many awaited jobs of one parent or client are examined. Later jobs are examined when earlier ones have ended. */
const MAX_EXAMINED = 1_024;

interface Wait {
  readonly waiter: Execution;
  readonly job: Job;
  /** The client that watches `job`, or null if `job` is a step of the waiter. */
  readonly client: Peer | null;
}

type Stuck = ReadonlySet<Execution>;

/** Describes the deadlock for which this client must stop waiting for a job, if there is one. */
export function endlessWait(core: Core, client: Peer, job: Job): string | undefined {
  const found = client.withinJob === null ? undefined : findDeadlock(core);
  return found?.wait.client === client && found.wait.job === job ? found.why : undefined;
}

export function findDeadlock(core: Core): { readonly wait: Wait; readonly why: string } | undefined {
  // Report nothing soon after a restart, because an executor that has not reconnected yet may have a free slot.
  if (core.now.mono < core.executorsBackAt) return undefined;
  const waits = allWaits(core);
  const stuck = stuckAmong(core, waits);
  // Pick one deadlocked wait of each execution as a candidate to abort. Never pick the wait for a running step. That
  // step is stuck in a wait of its own, and aborting that one lets it end.
  const found = new Map<Execution, { readonly wait: Wait; readonly why: string }>();
  for (const wait of waits) {
    if (!stuck.has(wait.waiter) || found.has(wait.waiter)) continue;
    const why = wait.client === null && wait.job.state === 'executing' ? undefined : whyEndless(core, wait.job, stuck);
    if (why !== undefined) found.set(wait.waiter, { wait, why });
  }
  const newestFirst = [...found.values()].sort((a, b) => b.wait.job.seq - a.wait.job.seq);
  // Prefer a wait that is part of the cycle to one that is only blocked by it.
  const isCause = ({ waiter, job }: Wait): boolean => {
    const others = waits.filter((other) => other.waiter !== waiter);
    return whyEndless(core, job, stuckAmong(core, others)) === undefined;
  };
  return newestFirst.find(({ wait }) => isCause(wait)) ?? newestFirst[0];
}

function allWaits(core: Core): Wait[] {
  const waits: Wait[] = [];
  for (const waiter of core.executions.values()) {
    if (waiter.phase !== 'running' || waiter.job.steps === null) continue;
    for (const job of [...waiter.job.steps].slice(0, MAX_EXAMINED)) waits.push({ waiter, job, client: null });
  }
  for (const client of core.peers.values()) {
    const outer = core.jobs.get(client.withinJob ?? '');
    const waiter = outer === undefined ? null : executionOf(core, outer);
    if (waiter?.phase !== 'running' || client.hasTimedWait) continue;
    for (const id of [...client.watches].slice(0, MAX_EXAMINED)) {
      const job = core.jobs.get(id);
      if (job !== undefined && outer?.steps?.has(job) !== true) waits.push({ waiter, job, client });
    }
  }
  return waits;
}

/**
 * Returns the executions that may have to wait for a queued step before they can end. These are:
 *
 * - executions with unfinished steps, if neither they nor their ancestors hold resources that the steps could borrow
 * - executions that wait for a job other than their own step, because that job may be queued behind a step
 * - executions that cannot end before one of the above does
 *
 * Coordinators are left out, because they hold no slot and no resources.
 */
export function runsBehindSteps(core: Core): Execution[] {
  const scripts = [...core.executions.values()].filter(
    (run) => (run.job.steps?.size ?? 0) > 0 && lendersAmong([run, ...ancestorsOf(core, run.job)]).length === 0,
  );
  const waits = allWaits(core);
  const holdsSlot = (run: Execution): boolean => !core.coordinators.has(run);
  const waiters = waits.flatMap(({ waiter, client }) => (client !== null && holdsSlot(waiter) ? [waiter] : []));
  return [...stuckAmong(core, waits, [...scripts, ...waiters])].filter(holdsSlot);
}

/** These executions, and those that cannot end before one of them, for example because they need its slot. */
export function runsBehind(core: Core, runs: readonly Execution[]): Stuck {
  return runs.length === 0 ? new Set() : stuckAmong(core, allWaits(core), runs);
}

/**
 * Finds the stuck executions. It assumes that all waiters are stuck, and repeatedly drops those that can end anyway.
 * The executions in `given` always count as stuck.
 */
function stuckAmong(core: Core, waits: readonly Wait[], given: readonly Execution[] = []): Stuck {
  let stuck = new Set([...waits.map(({ waiter }) => waiter), ...given]);
  for (;;) {
    const left = new Set(given);
    for (const { waiter, job } of waits) {
      if (stuck.has(waiter) && !left.has(waiter) && whyEndless(core, job, stuck) !== undefined) left.add(waiter);
    }
    if (left.size === stuck.size) return stuck;
    stuck = left;
  }
}

/** Explains why `awaited` cannot end until one of the `stuck` executions has ended. Returns undefined if it can. */
function whyEndless(core: Core, awaited: Job, stuck: Stuck): string | undefined {
  const jobs = new Set([awaited]);
  for (const job of jobs) {
    const execution = executionOf(core, job);
    if (execution !== null && stuck.has(execution)) return `job ${job.id} cannot end before this wait does`;
    const why = execution === null && job.blockers === 0 ? whyWaiting(core, job, stuck) : undefined;
    if (why !== undefined) return why;
    const part = execution !== null && core.coordinators.has(execution) ? nextPart(core, job) : undefined;
    if (part !== undefined) jobs.add(part);
    for (const id of job.definition.after) {
      const dependency = core.jobs.get(id);
      if (dependency !== undefined && jobs.size < MAX_EXAMINED) jobs.add(dependency);
    }
  }
  return undefined;
}

/**
 * Why a job cannot start while the stuck executions run. Resources that earlier blocked jobs have claimed count as
 * taken.
 */
function whyWaiting(core: Core, job: Job, stuck: Stuck): string | undefined {
  if (stuck.size === 0) return undefined;
  const isStep = ancestorsOf(core, job).length > 0;
  if (core.policy.draining && !job.isReserved && isNewWork(core, job))
    return 'the host is stopping, and starts no further job';
  const runs = [...stuck].filter((execution) => !core.coordinators.has(execution));
  if (runs.length === 0) return undefined;
  const budget = new Budget(core, among(runs));
  for (const claim of isStep ? [] : core.claims) {
    if (runsBefore(claim.job, job) && whyBlocked(core, claim.job, runs, budget) !== undefined) budget.take(claim.needs);
  }
  return whyBlocked(core, job, runs, budget);
}

/**
 * Whether a job is new work, which a drain does not start. It is, unless it belongs to a session, is a step, or is
 * awaited by a running job.
 *
 * During a drain, a client's wait for new work is aborted. That happens only to another user's client, because
 * `waitersOf` ignores its waits. A wait with `passive_wait` is not aborted, because the script could ignore the error
 * and succeed. The host's stop interrupts that script instead.
 */
function isNewWork(core: Core, job: Job): boolean {
  return job.definition.sessionId === null && ancestorsOf(core, job).length + waitersOf(core, job).length === 0;
}

export function among(runs: readonly Execution[]): Counts {
  return (id) => runs.some(({ executionId }) => executionId === id);
}

/**
 * Why a job cannot start until one of `runs` has ended. A missing executor alone is no reason, because one may still
 * connect.
 */
export function whyBlocked(
  core: Core,
  job: Job,
  runs: readonly Execution[],
  budget: Budget,
  servers: readonly Peer[] = serversOf(core, job),
): string | undefined {
  const ancestors = ancestorsOf(core, job);
  const isStep = ancestors.length > 0;
  const { queue, sessionId } = job.definition;
  const isInSession = sessionId !== null;
  if (!isInSession && runs.filter((run) => run.job.definition.queue === queue).length >= queueLimit(core, queue))
    return `all places of queue ${queue} are held by jobs that wait for others`;
  if (servers.length === 0) return whyNotStarted(core, job, runs);
  const reasons = servers.map((peer) => {
    const executor = `executor ${peer.name ?? peer.runtimeId}`;
    const taken = runs.filter(({ connection }) => connection === peer).length;
    if (taken >= peer.maxConcurrency) return `all slots of ${executor} are held by jobs that wait for others`;
    if (taken > 0 && peer.rules.draining === true && isNewWork(core, job)) return `${executor} is stopping`;
    const needs = needsOn(core, job, peer);
    const shortage = isStep ? stepShortage(core, ancestors, needs, among(runs)) : budget.lack(needs);
    if (shortage === 'host') return 'it, or a job ahead of it, needs the whole host, where jobs wait for others';
    return shortage === null ? undefined : 'its resources are held by jobs that wait for others';
  });
  return reasons.includes(undefined) ? undefined : reasons[0];
}

/**
 * Explains why a job that has no executor is blocked by `runs`. That is the case if they hold the resources that a
 * resident executor needs to start, and that executor may serve the job's task. Returns undefined otherwise.
 */
function whyNotStarted(core: Core, { definition }: Job, runs: readonly Execution[]): string | undefined {
  const blocked = new Map<string, string>();
  for (const { name, needs } of core.holdWaiters.values()) {
    const resident = core.residents.get(needs.shared?.executor ?? '');
    if (resident === undefined || new Budget(core, among(runs)).lack(needs) === null) continue;
    const why = `the resources of ${name} are held by jobs that wait for others`;
    if (resident.record.formerTasks?.includes(definition.task)) return why;
    blocked.set(resident.name, why);
  }
  if (blocked.size === 0) return undefined;
  // None of the blocked executors is known to serve the job's task. So report no deadlock while another executor in the
  // policy has yet to register, because that one may serve it.
  const present = listedExecutors(core).flatMap(({ name, tasks }) => (tasks.size > 0 ? name : []));
  if ([...core.policy.executors.keys()].some((name) => !blocked.has(name) && !present.includes(name))) return undefined;
  return `no executor serves ${definition.task}, and ${[...blocked.values()][0]}`;
}
