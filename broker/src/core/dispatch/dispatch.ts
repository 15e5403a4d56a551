/**
 * Assigns due jobs to executors, once per turn, in the order of {@link runsBefore}. A job takes its slot and all its
 * resources in one step, so there is no deadlock. One that lacks resources claims them against all later jobs.
 *
 * The job and its START are records of this turn. `execute` is an effect of the turn, so it leaves only when they are
 * durable.
 */

import { beginExecution } from '../jobs/executions.js';
import { opOf } from '../jobs/job-contents.js';
import { FIELD_LEVELS, fitsPlainClient } from '../jobs/job-view.js';
import { inheritForeign, markForeign } from '../jobs/ownership.js';
import { isBehind } from '../jobs/pacing.js';
import { Execution } from '../model/execution.js';
import { Heap } from '../model/heap.js';
import { type Job, moveJob, type Secrets } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import { type Peer, PLAIN_DECLARATION } from '../model/peer.js';
import type { Lane } from '../model/ready-lanes.js';
import { limitOf, timeoutOf } from '../model/run-limit.js';
import { stepTitle } from '../model/step-record.js';
import { Budget } from '../sharing/budget.js';
import { activeWaitersOf, dueAwaitedJobs, waitersOf } from '../sharing/nested-waits.js';
import { termsOf } from '../sharing/policy.js';
import { beginLoad, mayLoad, reviewResidents, unloadUnused } from '../sharing/residents.js';
import { makeRoom, type Wish } from '../sharing/room.js';
import { hasOwners } from '../sharing/servers.js';
import { requestStart } from '../sharing/standby.js';
import { orderOfRound } from '../sharing/turns.js';
import { countedNeeds } from '../sharing/units.js';
import { after, type Core, hostTime } from '../state.js';
import { findDeadlock } from '../steps/deadlock.js';
import { ancestorsOf, lendersAmong, loanFault, takeResources } from '../steps/lending.js';
import { parentExecutionOf } from '../steps/step-records.js';
import { sendExecute } from './execute-message.js';
import { beginFirstStarts, queueFirstStarts } from './first-starts.js';
import { seekLateTasks } from './late-tasks.js';
import { awaitCopies } from './pinned-sources.js';
import { lackOfRoom, type Placement, place, stoppingDependency } from './placement.js';
import { awaitSecrets, brokerError, conclude, jobDue } from './settlement.js';
import { limitTime } from './time-limits.js';
import { WithheldJobs } from './withheld-jobs.js';

type Head = { readonly lane: Lane; readonly job: Job };
type Reserved = Head & { readonly peer: Peer };

/** How often a job that cleans up looks whether the work before it has stopped. */
const LOOK_MS = 200;
const DEADLOCK_CHECK_MS = 250;

export function dispatch(core: Core): void {
  while (core.dispatchWanted) {
    core.dispatchWanted = false;
    reviewResidents(core);
    queueFirstStarts(core);
    const isOpen = !core.draining && core.degraded === null;
    const wishes: Wish[] = [];
    keepReserved(core, isOpen ? runRound(core, wishes) : []);
    // Only a whole round shows which resident executors are left without a job.
    if (!isOpen || core.dispatchWanted) continue;
    if (beginFirstStarts(core)) checkDeadlockSoon(core);
    for (const wish of wishes) makeRoom(core, wish);
    seekLateTasks(core);
    unloadUnused(core);
  }
}

/** The jobs go back into lanes of their own, so that no job that a pause holds is ahead of them. */
function keepReserved(core: Core, reserved: readonly Reserved[]): void {
  // A round that must be repeated may not have reached the earlier ones.
  if (!core.dispatchWanted) {
    for (const job of core.lanes.reserved.keys()) job.isReserved = false;
    core.lanes.reserved.clear();
  }
  for (const { lane, job, peer } of reserved) {
    job.isReserved = true;
    core.lanes.reserved.set(job, peer);
    core.lanes.insert(job, lane.route);
  }
}

/** Adds to `wishes` the needs of the jobs that wait only for resident executors to give way. */
function runRound(core: Core, wishes: Wish[]): Reserved[] {
  core.claims = [];
  separateAwaitedJobs(core);
  const heads = servedHeads(core);
  if (heads.items.length === 0) return [];
  const budget = new Budget(core);
  // Jobs whose executor has to start leave their lanes for this round, so that those behind them reserve its other slots.
  const reserved: Reserved[] = [];
  const withheld = new WithheldJobs(core, budget);
  for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
    const { lane, job } = head;
    if (
      job.blockers > 0 ||
      stoppingDependency(core, job) !== undefined ||
      core.outages.probeBefore(job) !== undefined
    ) {
      core.lanes.drop(lane);
      holdBack(core, job);
      pushHead(core, heads, lane);
      continue;
    }
    const placement = place(core, job, lane.route, budget);
    if (placement.obstacle === 'loan') {
      failStep(core, job, loanFault(core, ancestorsOf(core, job), placement.needs) as string);
      // Its end may have changed the heads of other lanes, and asks for another round.
      break;
    }
    if (placement.obstacle !== null) {
      if (job.step !== null) checkDeadlockSoon(core);
      claim(core, job, placement, budget);
      continue;
    }
    const { peer, needs } = placement;
    const wish = lackOfRoom(core, job, needs);
    if (wish !== null) {
      wishes.push(wish);
      claim(core, job, { ...placement, obstacle: 'resource' }, budget);
      continue;
    }
    if (peer.isPlaceholder) {
      if (reserved.filter((other) => other.peer === peer).length >= peer.maxConcurrency) {
        claim(core, job, { ...placement, obstacle: 'slot' }, budget);
        continue;
      }
      const resident = core.residents.get(needs?.shared?.executor ?? '');
      if (resident === undefined) requestStart(core, peer);
      else if (mayLoad(core, resident)) beginLoad(core, resident);
      budget.reserve(job.definition.queue, needs);
      if (needs !== null) core.claims.push({ job, needs, peer });
      reserved.push({ lane, job, peer });
      core.lanes.drop(lane);
      pushHead(core, heads, lane);
      continue;
    }
    if (isBehind(core, peer)) {
      if (withheld.add(lane, job, peer, needs)) pushHead(core, heads, lane);
      continue;
    }
    const { secrets } = job;
    core.lanes.drop(lane);
    if (secrets === 'missing') awaitSecrets(core, job);
    else if (peer.extension || fitsPlainWorker(core, job, secrets)) {
      if (!awaitCopies(core, job, peer)) {
        const { terms } = start(core, job, peer, secrets, needs);
        budget.take(countedNeeds(core, terms));
      }
    } else {
      core.lanes.insert(job, { ...lane.route, large: true });
      core.dispatchWanted = true;
      break;
    }
    pushHead(core, heads, lane);
  }
  withheld.putBack();
  return reserved;
}

/** While a pause or a drain holds new work, an awaited job must not stand in a lane behind a job that is held. */
function separateAwaitedJobs(core: Core): void {
  let isHeld = core.isPaused || core.policy.draining;
  for (const { draining } of core.policy.executors.values()) isHeld ||= draining === true;
  const groups = new Map<Job, string>();
  for (const job of isHeld ? dueAwaitedJobs(core) : []) {
    const waiters = [waitersOf(core, job), activeWaitersOf(core, job)];
    groups.set(job, waiters.map((runs) => runs.map((run) => run.job.id).join()).join(';'));
  }
  core.lanes.regroup(groups);
}

function pushHead(core: Core, heads: Heap<Head>, lane: Lane): void {
  const job = core.lanes.peek(lane);
  if (job !== undefined) heads.push({ lane, job });
}

/** A job waits again: for the end of an outage, or as a cleanup whose dependency was retried or is still stopping. */
function holdBack(core: Core, job: Job): void {
  moveJob(job, 'scheduled');
  if (core.outages.probeBefore(job) !== undefined) core.outages.hold(job);
  else if (job.blockers === 0) job.timer = after(core, LOOK_MS, () => jobDue(core, job));
}

/**
 * A job that only waits for a slot leaves its resources to others. But once it has lacked them, it keeps its claim.
 * Otherwise later jobs could take the slot and the resources in turns for ever.
 */
function claim(core: Core, job: Job, { obstacle, needs, peer }: Placement, budget: Budget): void {
  if (needs === null || peer === null || lendersAmong(ancestorsOf(core, job), needs).length > 0) return;
  if (obstacle === 'resource' || obstacle === 'host') job.isClaiming = true;
  else if (obstacle !== 'slot' && obstacle !== 'queue') return;
  if (!job.isClaiming && !needs.exclusive) return;
  budget.take(needs, job);
  core.claims.push({ job, needs, peer });
}

/**
 * The lanes with jobs that somebody serves. Peers choose the names of tasks. So the shorter one of both lists decides how
 * long this takes, and each turn does it once.
 */
function servedHeads(core: Core): Heap<Head> {
  const isEarlier = orderOfRound(core);
  const served = new Heap<Head>((a, b) => isEarlier(a.job, b.job));
  const { lanes } = core;
  for (const task of lanes.tasks.size < core.servers.size ? lanes.tasks.keys() : core.servers.keys()) {
    if (!core.servers.has(task)) continue;
    if (hasOwners(core, task)) sortByOp(core, task);
    for (const lane of lanes.of(task)) pushHead(core, served, lane);
  }
  return served;
}

/** Whether a plain Tay connection can take the job. Too large a message makes it drop all its work. */
function fitsPlainWorker(core: Core, job: Job, secrets: Secrets | null): boolean {
  return fitsPlainClient(core, job.args ?? core.archive.readArgs(job), FIELD_LEVELS, secrets?.growth);
}

/** Moves the jobs of a task into a lane for each op. */
function sortByOp(core: Core, task: string): void {
  for (const lane of core.lanes.of(task)) {
    if (lane.route.op !== null) continue;
    for (let job = core.lanes.peek(lane); job !== undefined; job = core.lanes.peek(lane)) {
      core.lanes.drop(lane);
      core.lanes.insert(job, { ...lane.route, op: opOf(core, job) });
    }
  }
}

function start(core: Core, job: Job, peer: Peer, secrets: Secrets | null, needs: Needs | null): Execution {
  const { task, sessionId } = job.definition;
  moveJob(job, 'executing');
  if (peer.isForeign) markForeign(core, job, 'served');
  inheritForeign(core, job);
  job.attempt++;
  job.isClaiming = false;
  // A crash in a prefetched job could lose the report of this one, which would be charged again.
  if (job.interruptions > 0) peer.quickTasks.clear();
  job.dueAt = null;
  core.counters.executed++;
  const declaration = peer.tasks.get(task) ?? PLAIN_DECLARATION;
  const session = core.sessions.get(sessionId ?? '') ?? null;
  if (session !== null && session.runtimeId === null && declaration.sessions === 'pinned') {
    session.runtimeId = peer.runtimeId;
    session.runtimeIdentity = peer.identity;
    session.runtimePid = peer.pid;
    session.runtimeMark = peer.mark;
    core.records.sessions.add(session);
  }
  const { runtimeId, pid, extension } = peer;
  const { idempotent_ops: ops } = declaration;
  const isDeclared = declaration.idempotent || (ops.length > 0 && ops.includes(opOf(core, job)));
  // An idempotent parent would repeat an interrupted step itself, but would fail if it saw the step fail first.
  const idempotent = isDeclared || (job.step !== null && ancestorsOf(core, job)[0]?.idempotent === true);
  // The ids must be unguessable, because a resume needs nothing else.
  const id = `${core.identity.instance}.${core.entropy.token()}`;
  const clock = { since: hostTime(core), heldAt: null };
  const execution = new Execution(id, runtimeId, pid, extension, idempotent, core.now.wall, clock, job, session, peer);
  execution.terms = termsOf(core, job, peer, needs, parentExecutionOf(core, job));
  if (needs !== null) execution.terms = { ...execution.terms, ...takeResources(core, job, needs) };
  const limit = limitOf(job, peer.rules);
  if (limit !== undefined) execution.terms = { ...execution.terms, limit };
  beginExecution(core, execution);
  limitTime(core, execution, timeoutOf(execution));
  core.records.jobs.add(job);
  sendExecute(core, execution, peer, needs, secrets);
  return execution;
}

/** Call it when a step cannot start. */
function checkDeadlockSoon(core: Core): void {
  core.deadlockCheck ??= after(core, Math.max(DEADLOCK_CHECK_MS, core.executorsBackAt - core.now.mono), () => {
    core.deadlockCheck = null;
    const found = findDeadlock(core);
    if (found?.wait.client === null) failStep(core, found.wait.job, `can never start: ${found.why}`);
  });
}

/** `what` continues the name of the step. */
function failStep(core: Core, job: Job, what: string): void {
  const title = job.step === null ? 'this part of a step' : stepTitle(job.step);
  conclude(core, job, { to: 'discarded', error: brokerError('deadlock', `${title} ${what}`) });
}
