/**
 * Loads and unloads resident executors. See docs/adr/0029-resident-executors.md.
 *
 * A load is the broker's grant of resources to one process of the executor:
 *
 * 1. The supervisor puts a `start_id` into the policy, which identifies the process that it could start.
 * 2. The broker records a load for that id in the journal. Only then does the supervisor start the process.
 * 3. The load goes from `loading` through `loaded` to `unloading`. A start that times out makes it `overdue`.
 * 4. The supervisor removes that id from the policy once the process and its programs have exited.
 *
 * The resources are never freed before step 4, not even by a timer, a lost connection or a restart of the broker.
 */
import { withoutProcessNumber } from '@reelhost/daemon/pauses/pause-target';
import { LOAD_WITHIN_MS } from '@reelhost/protocol/internal';
import { type Needs, NO_RULES, type Rules } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import { type Load, Resident, type ResidentRecord } from '../model/resident.js';
import { after, type Core, hostTime, log } from '../state.js';
import type { Budget } from './budget.js';
import { pickUnits } from './choosers.js';
import { declaredTasks, isExecutorPaused } from './paused-executors.js';
import { registryChanged, withdraw } from './registry.js';
import { serversOf } from './servers.js';
import { standIn } from './standby.js';

/** The shortest time for which a process stays loaded, because it may register its tasks in several messages. */
const REGISTER_MS = 300;
/** How long after an executor's first registration the broker expects further tasks from it. */
export const LATE_TASK_MS = 60_000;

export function rulesOf(core: Core, { name }: Resident): Rules {
  return core.policy.executors.get(name) ?? NO_RULES;
}

/** Whether the host's pause or one of its own applies to an executor. */
export function isResidentPaused(core: Core, resident: Resident): boolean {
  return (core.isPaused && rulesOf(core, resident).ignore_pause !== true) || isExecutorPaused(core, resident.name);
}

export function restoreResidents(core: Core): void {
  for (const [name, stored] of core.archive.residents()) core.residents.set(name, new Resident(name, stored));
  core.dispatchWanted ||= core.residents.size + core.policy.residents.length > 0;
}

/**
 * Reconciles resident executors with the policy, their connections and their timeouts. Call it before each round of
 * dispatching.
 */
export function reconcileResidents(core: Core): void {
  for (const name of core.policy.residents) if (!core.residents.has(name)) addResident(core, name);
  for (const resident of core.residents.values()) {
    const { name, load } = resident;
    const { resident_id: id, start_id: startId } = rulesOf(core, resident);
    resident.timer?.cancel();
    resident.timer = null;
    if (load !== null && load.startId !== startId) processExited(core, resident, load);
    else if (load?.state === 'loading') limitLoading(core, resident, load);
    // A paused executor keeps its old tasks, because it may not start in order to register them again.
    if (
      resident.record.id !== id &&
      (id === undefined || !isExecutorPaused(core, name) || !resident.record.registration)
    )
      forgetTasks(core, resident, { id, hasFailed: false, failures: undefined });
    completeRegistration(core, resident);
    reconcilePlaceholder(core, resident);
    if (id !== undefined || resident.load !== null) continue;
    core.residents.delete(name);
    core.records.residents.set(name, null);
  }
}

/** A change of `count` adds or renames processes. A paused one cannot register, so it gets the tasks of a sibling. */
function addResident(core: Core, name: string): void {
  const resident = new Resident(name);
  core.residents.set(name, resident);
  if (!isExecutorPaused(core, name)) return;
  for (const [
    other,
    {
      record: { registration },
    },
  ] of core.residents) {
    if (registration !== null && withoutProcessNumber(other) === withoutProcessNumber(name))
      return record(core, resident, { registration: { ...registration, runtimeId: name } });
  }
}

/**
 * Enforces the time within which a resident executor must register. After a start has timed out, the next one gets
 * twice as long, if `timeout_ms` allows that, because the executor may be downloading model weights.
 */
function limitLoading(core: Core, resident: Resident, { since }: Load): void {
  const doubledMs = Math.min(2 * (resident.record.overdueMs ?? 0), rulesOf(core, resident).timeout_ms ?? 0);
  const limitMs = Math.max(LOAD_WITHIN_MS, doubledMs);
  if (!isOver(core, resident, since + limitMs - hostTime(core))) return;
  record(core, resident, { overdueMs: limitMs });
  moveLoad(core, resident, 'overdue');
}

function processExited(core: Core, resident: Resident, { state }: Load): void {
  if (state === 'loading') record(core, resident, { overdueMs: undefined });
  if (state === 'loading' || state === 'overdue') {
    const failures = { count: (resident.record.failures?.count ?? 0) + 1, at: hostTime(core) };
    // Forget the executor's tasks, or their jobs would stay at the head of the queue and trigger one failing start
    // after another.
    forgetTasks(core, resident, { hasFailed: true, failures });
  }
  if (state !== 'unloading') unload(core, resident);
  // Keep the hold while the programs of the executor's jobs may still run.
  if (isBusy(core, resident)) return;
  record(core, resident, { load: null });
  core.finishedJobs.delete(resident.name);
}

function forgetTasks(core: Core, resident: Resident, change: Partial<ResidentRecord>): void {
  const { registration } = resident.record;
  const former = registration && { formerTasks: Object.keys(registration.tasks) };
  record(core, resident, { ...change, ...former, registration: null });
}

/**
 * Forgets a resident executor's old tasks that its current process has not registered within {@link LATE_TASK_MS}.
 * Their jobs would otherwise start the executor again and again.
 */
function completeRegistration(core: Core, resident: Resident): void {
  const { load, registration } = resident.record;
  if (registration === null || load?.state !== 'loaded' || hostTime(core) < load.since + LATE_TASK_MS) return;
  const { lateTasks = [], isComplete } = registration;
  if (isComplete === true && lateTasks.length === 0) return;
  const tasks = Object.fromEntries(Object.entries(registration.tasks).filter(([task]) => !lateTasks.includes(task)));
  record(core, resident, { registration: { ...registration, tasks, lateTasks: [], isComplete: true } });
  resident.searches = 0;
  dropPlaceholder(core, resident);
}

/** Whether a due job of one of these tasks has no executor. */
export function hasUnservedJob(core: Core, tasks: Iterable<string> = core.lanes.tasks.keys()): boolean {
  return [...tasks]
    .flatMap((task) => [...core.lanes.of(task)].flatMap((lane) => core.lanes.peek(lane) ?? []))
    .some((job) => serversOf(core, job).length === 0);
}

/**
 * Whether a due job has no executor, and this resident executor might still register that job's task. The executor's
 * list of tasks counts as incomplete until one of its processes has stayed loaded for {@link LATE_TASK_MS}.
 */
export function needsDiscovery(core: Core, { record: { registration } }: Resident): boolean {
  return registration !== null && registration.isComplete !== true && hasUnservedJob(core);
}

/** Whether the supervisor would start a process for this executor now. */
export function mayLoad(core: Core, resident: Resident): boolean {
  const { start_id: startId, draining, needs } = rulesOf(core, resident);
  return resident.load === null && startId !== undefined && draining !== true && needs !== null;
}

/**
 * Gives the executor its hold, which makes the supervisor start a process. The caller must have checked the capacity.
 */
export function beginLoad(core: Core, resident: Resident, budget: Budget): void {
  const rules = rulesOf(core, resident);
  const needs = rules.needs as Needs;
  const times = { since: hostTime(core), grantedAt: core.now.wall, startMs: 0 };
  const held = { uses: needs.uses, units: pickUnits(core, needs, budget.plannedShares(needs)) };
  record(core, resident, { load: { startId: rules.start_id as string, state: 'loading', ...times, ...held } });
  log(core, 'info', 'resident.loading', { name: resident.name, units: held.units });
  core.dispatchWanted = true;
}

/** Records a resident executor's tasks, and marks it as loaded. Call it after `register_tasks`. */
export function residentRegistered(core: Core, peer: Peer): void {
  const resident = core.residents.get(peer.name ?? '');
  if (resident === undefined || peer.rules.resident_id === undefined || peer.tasks.size === 0) return;
  const { load, registration } = resident.record;
  // Give the process no jobs unless the executor is loading or loaded. Also give none to another user's process on the
  // main socket, because it could use any executor's name there.
  peer.isRetired ||= !resident.isActive || (peer.isForeign && peer.socket === null);
  if (peer.isRetired || load === null) return;
  const isFirst = load.state === 'loading';
  const tasks = { ...registration?.tasks, ...declaredTasks(peer) };
  const expected = isFirst ? Object.keys(tasks) : (registration?.lateTasks ?? []);
  const known = { ...registration, tasks, lateTasks: expected.filter((task) => !peer.tasks.has(task)) };
  const { runtimeId, software, offeredSlots, extension, isForeign } = peer;
  record(core, resident, { registration: { ...known, runtimeId, software, offeredSlots, extension, isForeign } });
  if (isFirst) record(core, resident, { overdueMs: undefined, failures: undefined });
  if (isFirst) moveLoad(core, resident, 'loaded', hostTime(core) - load.since);
  dropPlaceholder(core, resident);
}

/** Begins to unload an executor. Its process gets no job from now on, so its stop cannot race with a dispatch. */
export function unload(core: Core, resident: Resident): void {
  for (const peer of connectionsOf(core, resident)) peer.isRetired = true;
  resident.awaySince = null;
  moveLoad(core, resident, 'unloading');
  reconcilePlaceholder(core, resident);
}

/** Whether an executor is loaded and idle, and has had time to register its tasks. */
export function mayUnload(core: Core, resident: Resident): boolean {
  const { load } = resident;
  if (load?.state !== 'loaded' || isBusy(core, resident)) return false;
  const stayMs = hasUnservedJob(core, resident.record.registration?.lateTasks ?? []) ? LATE_TASK_MS : REGISTER_MS;
  return isOver(core, resident, load.since + stayMs - hostTime(core));
}

/**
 * Unloads idle executors during a pause, after `idle_stop_ms`, or if they do not reconnect. Call it after a whole round
 * of dispatching.
 */
export function unloadUnused(core: Core): void {
  for (const resident of core.residents.values()) {
    if (!mayUnload(core, resident)) continue;
    const { idle_stop_ms: idleMs } = rulesOf(core, resident);
    const peers = connectionsOf(core, resident);
    resident.awaySince = peers.length > 0 ? null : (resident.awaySince ?? core.now.mono);
    let until: number | undefined;
    if (resident.awaySince !== null) until = resident.awaySince + core.settings.resumeWindowMs;
    else if (core.claims.some(({ needs }) => needs.shared?.executor === resident.name)) continue;
    else if (isResidentPaused(core, resident)) until = core.now.mono;
    else if (idleMs !== undefined) {
      const stayMs = Math.max(idleMs, needsDiscovery(core, resident) ? LATE_TASK_MS : 0);
      until = Math.max(...peers.map(({ workedAt }) => workedAt)) + stayMs;
    }
    if (until !== undefined && isOver(core, resident, until - core.now.mono)) unload(core, resident);
  }
}

export function isBusy(core: Core, { name }: Resident): boolean {
  for (const { terms } of core.executions.values()) if (terms.name === name) return true;
  for (const { run } of core.holds.values()) if (run.terms.name === name) return true;
  return false;
}

export function connectionsOf(core: Core, { name }: Resident): Peer[] {
  return [...core.peers.values()].filter((peer) => peer.name === name && peer.mode !== 'client' && !peer.isRetired);
}

/**
 * Returns true if `leftMs` is zero or less. Otherwise schedules a dispatch in `leftMs`, unless the executor already has
 * a timer.
 */
export function isOver(core: Core, resident: Resident, leftMs: number): boolean {
  if (leftMs <= 0) return true;
  resident.timer ??= after(core, leftMs, () => {
    core.dispatchWanted = true;
  });
  return false;
}

/**
 * Creates or drops the placeholder of an executor. During its restart backoff an executor has none, so that its jobs
 * claim no resources that other jobs could use.
 */
function reconcilePlaceholder(core: Core, resident: Resident): void {
  const { registration, load } = resident.record;
  const rules = rulesOf(core, resident);
  if (registration === null || rules.start_id === undefined) return dropPlaceholder(core, resident);
  if (resident.placeholder !== null) resident.placeholder.rules = rules;
  else if (load?.state !== 'loaded' || connectionsOf(core, resident).length === 0) {
    resident.placeholder = standIn(core, resident.name, rules, registration);
    registryChanged(core);
  }
}

function dropPlaceholder(core: Core, resident: Resident): void {
  const { placeholder } = resident;
  if (placeholder === null) return;
  for (const task of [...placeholder.tasks.keys()]) withdraw(core, placeholder, task);
  resident.placeholder = null;
  registryChanged(core);
}

function moveLoad(core: Core, resident: Resident, state: Load['state'], startMs?: number): void {
  const load = resident.load as Load;
  record(core, resident, { load: { ...load, state, since: hostTime(core), startMs: startMs ?? load.startMs } });
  log(core, state === 'overdue' ? 'warn' : 'info', `resident.${state}`, { name: resident.name, startMs });
  core.dispatchWanted = true;
}

function record(core: Core, resident: Resident, change: Partial<ResidentRecord>): void {
  resident.record = { ...resident.record, ...change };
  core.records.residents.set(resident.name, resident.record);
  registryChanged(core);
}
