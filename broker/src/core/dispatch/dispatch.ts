/**
 * Assigns due jobs to executors, once per commit batch, in the order of {@link runsBefore}. A job takes its slot and
 * all its resources atomically, so there is no deadlock. A job that is short of resources claims them, so that no later
 * job gets them. {@link decide} makes the decision for each job, and {@link applyDecision} acts on it.
 *
 * The commit batch writes the job and its start to the journal. The `execute` message is sent only when both are
 * durable.
 */

import { isHostTask } from '../jobs/access.js';
import { beginExecution } from '../jobs/executions.js';
import { opOf } from '../jobs/job-contents.js';
import { inheritForeign, markForeign } from '../jobs/ownership.js';
import { Execution } from '../model/execution.js';
import { Heap } from '../model/heap.js';
import { type Job, moveJob } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import { PLAIN_DECLARATION } from '../model/peer.js';
import { AWAITED, type Lane } from '../model/ready-lanes.js';
import { limitOf, timeoutOf } from '../model/run-limit.js';
import { stepTitle } from '../model/step-record.js';
import { Budget } from '../sharing/budget.js';
import { noteHolders } from '../sharing/card-holders.js';
import { freeSlots } from '../sharing/coordinators.js';
import { type Demand, evictFor } from '../sharing/eviction.js';
import { activeWaitersOf, dueAwaitedJobs, dueJobsAwaitedByAnyone, waitersOf } from '../sharing/nested-waits.js';
import { termsOf } from '../sharing/policy.js';
import { beginLoad, mayLoad, reconcileResidents, unloadUnused } from '../sharing/residents.js';
import { hasOwners } from '../sharing/servers.js';
import { requestStart, standInForPaused } from '../sharing/standby.js';
import { orderOfRound, residentOf } from '../sharing/turns.js';
import { after, type Core, hostTime } from '../state.js';
import { findDeadlock } from '../steps/deadlock.js';
import { ancestorsOf, takeResources } from '../steps/lending.js';
import { parentExecutionOf } from '../steps/step-records.js';
import { claim } from './claims.js';
import { type Decision, decide, type Head, type Reserved, type Round } from './decision.js';
import { sendExecute } from './execute-message.js';
import { beginFirstStarts, queueFirstStarts } from './first-starts.js';
import { discoverLateTasks } from './late-tasks.js';
import { awaitCopies } from './pinned-sources.js';
import { applyTransition, awaitSecrets, brokerError, jobDue } from './settlement.js';
import { limitTime } from './time-limits.js';
import { WithheldJobs } from './withheld-jobs.js';

/**
 * What a round of dispatching does after it has handled the first job of a lane.
 *
 * - `nextJob`: the job has left its lane, so the round also considers the job behind it.
 * - `otherLanes`: the job stays and blocks its lane, so the round continues with the other lanes only.
 * - `newRound`: the first jobs of other lanes may have changed, so a new round must begin.
 */
type Next = 'nextJob' | 'otherLanes' | 'newRound';

/** How often a waiting job checks whether the programs of its dependency, or of its own last attempt, have stopped. */
const POLL_MS = 200;
const DEADLOCK_CHECK_MS = 250;

export function dispatch(core: Core): void {
  while (core.dispatchWanted) {
    core.dispatchWanted = false;
    reconcileResidents(core);
    noteHolders(core);
    standInForPaused(core);
    queueFirstStarts(core);
    const isOpen = !core.draining && core.degraded === null;
    const demands: Demand[] = [];
    keepReserved(core, isOpen ? runRound(core, demands) : []);
    noteHolders(core);
    // The calls below unload resident executors, or start them to learn their tasks. Make them only after a complete
    // round, because a due job that was not considered yet may need those executors or their resources.
    if (!isOpen || core.dispatchWanted) continue;
    if (beginFirstStarts(core)) checkDeadlockSoon(core);
    for (const demand of demands) evictFor(core, demand);
    discoverLateTasks(core);
    unloadUnused(core);
  }
}

/**
 * Puts the jobs that wait for their executor to start back into the queue, and marks them as reserved. A reserved job
 * may start during a pause, so it goes into a separate lane, where no paused job is ahead of it.
 */
function keepReserved(core: Core, reserved: readonly Reserved[]): void {
  // Forget the slots that jobs reserved in earlier rounds only if this round was complete. A round that must be
  // repeated may have ended before those jobs could reserve their slots again.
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

/**
 * Runs one round of dispatching, and returns the jobs that have reserved a slot. Adds to `demands` the needs of the
 * jobs that wait only for the eviction of resident executors.
 */
function runRound(core: Core, demands: Demand[]): Reserved[] {
  core.claims = [];
  core.gpus.hasShutOutJob = false;
  separateAwaitedJobs(core);
  const heads = servedHeads(core);
  if (heads.items.length === 0) return [];
  const budget = new Budget(core);
  const withheld = new WithheldJobs(core, budget);
  const round: Round = { budget, reserved: [], withheld, demands, waitingQueues: new Set() };
  const blocked = new Set<string>();
  for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
    if (blocked.has(head.lane.kin)) continue;
    const decision = decide(core, round, head);
    const next = applyDecision(core, round, head, decision);
    // Only a kept unit lets awaited jobs pass an equal job. Otherwise they stay behind it, and claim nothing.
    const isKept = decision.kind === 'wait' && decision.placement.blocker === 'kept';
    if (next === 'otherLanes' && !isKept) blocked.add(head.lane.kin);
    if (next === 'newRound') break;
    if (next === 'nextJob') pushHead(core, heads, head.lane);
  }
  round.withheld.putBack();
  return round.reserved;
}

function applyDecision(core: Core, round: Round, { lane, job }: Head, decision: Decision): Next {
  const { budget } = round;
  switch (decision.kind) {
    case 'holdBack':
      core.lanes.drop(lane);
      holdBack(core, job);
      return 'nextJob';
    case 'failStep':
      // Failing the step may change the heads of other lanes, so it triggers another round.
      failStep(core, job, decision.why);
      return 'newRound';
    case 'failJob':
      applyTransition(core, job, { to: 'discarded', error: brokerError('no_resource', decision.why) });
      return 'newRound';
    case 'wait':
      if (job.step !== null) checkDeadlockSoon(core);
      claim(core, round, job, decision.placement);
      return 'otherLanes';
    case 'evict':
      round.demands.push(decision.demand);
      claim(core, round, job, { ...decision, blocker: 'resource' });
      return 'otherLanes';
    case 'awaitSlot':
      claim(core, round, job, { ...decision, blocker: 'slot' });
      return 'otherLanes';
    case 'reserve':
      reserve(core, round, { lane, job, peer: decision.peer }, decision.needs);
      core.lanes.drop(lane);
      return 'nextJob';
    case 'withhold':
      return round.withheld.add(lane, job, decision.peer, decision.needs) ? 'nextJob' : 'otherLanes';
    case 'awaitSecrets':
      core.lanes.drop(lane);
      awaitSecrets(core, job);
      return 'nextJob';
    case 'reroute':
      core.lanes.drop(lane);
      core.lanes.insert(job, { ...lane.route, large: true });
      core.dispatchWanted = true;
      return 'newRound';
    case 'awaitCopies':
      core.lanes.drop(lane);
      awaitCopies(core, job);
      return 'nextJob';
    case 'start':
      core.lanes.drop(lane);
      budget.hold(start(core, job, decision, budget).terms);
      return 'nextJob';
  }
}

/** Requests the start of the job's executor, and keeps the job's slot and resources from later jobs meanwhile. */
function reserve(core: Core, round: Round, reserved: Reserved, needs: Needs | null): void {
  const { job, peer } = reserved;
  const resident = residentOf(core, needs);
  if (resident === undefined) requestStart(core, peer);
  else if (mayLoad(core, resident)) beginLoad(core, resident, round.budget);
  round.budget.reserve(job.definition.queue, needs);
  if (needs !== null) core.claims.push({ job, needs, peer });
  round.reserved.push(reserved);
}

/**
 * Moves the jobs that running jobs wait for into separate lanes, so that they are not stuck behind a job that may not
 * start. That matters during a pause or a drain, and wherever a unit can be kept for a job.
 */
function separateAwaitedJobs(core: Core): void {
  let isHeld = core.isPaused || core.pauses.length > 0 || core.policy.draining;
  for (const { draining } of core.policy.executors.values()) isHeld ||= draining === true;
  const groups = new Map<Job, string>();
  for (const job of core.policy.divided.size > 0 ? dueJobsAwaitedByAnyone(core) : []) groups.set(job, AWAITED);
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

/**
 * Returns a due job to `scheduled`. That happens if an external service that it needs is down, if a dependency was
 * retried, or if a dependency or its own last attempt is still stopping.
 */
function holdBack(core: Core, job: Job): void {
  moveJob(job, 'scheduled');
  if (core.outages.probeBefore(job) !== undefined) core.outages.hold(job);
  else if (job.blockers === 0) job.timer = after(core, POLL_MS, () => jobDue(core, job));
}

/**
 * Returns the first job of each lane whose task has an executor or awaits one. Peers can create many task names, and this runs in
 * each round, so it iterates over the smaller set: the queued tasks or the served ones.
 */
function servedHeads(core: Core): Heap<Head> {
  const isEarlier = orderOfRound(core);
  const served = new Heap<Head>((a, b) => isEarlier(a.job, b.job));
  const { lanes } = core;
  for (const task of core.awaitedTasks.keys()) for (const lane of lanes.of(task)) pushHead(core, served, lane);
  for (const task of lanes.tasks.size < core.servers.size ? lanes.tasks.keys() : core.servers.keys()) {
    if (!core.servers.has(task)) continue;
    if (hasOwners(core, task)) sortByOp(core, task);
    for (const lane of lanes.of(task)) pushHead(core, served, lane);
  }
  return served;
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

function start(
  core: Core,
  job: Job,
  { peer, secrets, needs }: Decision & { kind: 'start' },
  budget: Budget,
): Execution {
  const { task, sessionId } = job.definition;
  moveJob(job, 'executing');
  job.isPrivate ||= isHostTask(core, task);
  if (peer.isForeign) markForeign(core, job, 'served');
  inheritForeign(core, job);
  job.attempt++;
  job.isClaiming = false;
  // If this job was interrupted before, stop sending jobs to its executor in advance (prefetching). Such a job could
  // crash the executor before this job's report is sent, and this job would be charged another interruption.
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
  // A step inherits its parent's idempotence. Otherwise an interruption could fail the step, and with it a parent that
  // is safe to run again.
  const idempotent = isDeclared || (job.step !== null && ancestorsOf(core, job)[0]?.idempotent === true);
  // The execution id must be unguessable, because an executor that knows it can resume the execution.
  const id = `${core.identity.instance}.${core.entropy.token()}`;
  const clock = { since: hostTime(core), heldAt: null };
  const execution = new Execution(id, runtimeId, pid, extension, idempotent, core.now.wall, clock, job, session, peer);
  execution.terms = termsOf(core, job, peer, needs, parentExecutionOf(core, job));
  if (needs !== null) execution.terms = { ...execution.terms, ...takeResources(core, job, needs, budget) };
  const limit = limitOf(job, peer.rules);
  if (limit !== undefined) execution.terms = { ...execution.terms, limit };
  execution.isPrefetched = freeSlots(core, peer) <= 0;
  beginExecution(core, execution);
  limitTime(core, execution, timeoutOf(execution));
  core.records.jobs.add(job);
  sendExecute(core, execution, peer, needs, secrets);
  return execution;
}

/** Schedules a search for a deadlock. Call it when a step cannot start. */
function checkDeadlockSoon(core: Core): void {
  core.deadlockCheck ??= after(core, Math.max(DEADLOCK_CHECK_MS, core.executorsBackAt - core.now.mono), () => {
    core.deadlockCheck = null;
    const found = findDeadlock(core);
    if (found?.wait.client === null) failStep(core, found.wait.job, `can never start: ${found.why}`);
  });
}

/** Fails a step with the error `deadlock`. The message is the step's title, followed by `what`. */
function failStep(core: Core, job: Job, what: string): void {
  const title = job.step === null ? 'this part of a step' : stepTitle(job.step);
  applyTransition(core, job, { to: 'discarded', error: brokerError('deadlock', `${title} ${what}`) });
}
