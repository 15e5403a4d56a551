/**
 * Lets a supervisor stop idle executors and start them again for a job. docs/reference/local-protocol.md, Standby.
 *
 * An executor gets no more jobs from the moment that the broker declares it idle, so its stop cannot race with a
 * dispatch. A placeholder keeps the executor's registration. A job that is placed on the placeholder triggers the
 * executor's start. An executor that is paused by name goes on standby as soon as it is idle, whatever its rules are.
 */
import { RawJson } from '@reelhost/protocol';
import { LOAD_WITHIN_MS } from '@reelhost/protocol/internal';
import type { Rules } from '../model/needs.js';
import { Peer, PLAIN_DECLARATION, type Standby } from '../model/peer.js';
import type { Registration } from '../model/resident.js';
import { after, type Core, log } from '../state.js';
import { hasFault, isExecutorPaused, isSupervised, rememberedTasks } from './paused-executors.js';
import { endStandby, needsLiveRegistry, registryChanged, serve } from './registry.js';

/** How long a standby executor may take to start. After that its jobs have no executor, and block no later job. */
export const START_TIMEOUT_MS = 30_000;
/** How long a paused executor stays idle. It may register its tasks in several messages. */
const PAUSED_IDLE_MS = 500;
/** The connection id of a placeholder. No real connection has it. */
const NO_CONNECTION = 0;

/**
 * At the broker's start, creates placeholders for the executors that the supervisor starts only for their first job.
 */
export function registerUnstarted(core: Core): void {
  for (const [name, rules] of core.policy.executors) {
    if (rules.standby_tasks === undefined) continue;
    const placeholder = placeholderFor(core, name, { runtimeId: name, software: null, rules, offeredSlots: 1 });
    for (const task of rules.standby_tasks) serve(core, placeholder, task, PLAIN_DECLARATION);
    core.standby.set(name, { placeholder, retired: null, startTimer: null });
  }
}

/** Starts the idle timer of an executor, or restarts it for new rules. */
export function timeIdleness(core: Core, peer: Peer): void {
  peer.idleTimer?.cancel();
  const { name, rules } = peer;
  // residents.ts unloads idle resident executors.
  if (rules.resident_id !== undefined) return;
  const idleMs = isExecutorPaused(core, name) ? PAUSED_IDLE_MS : rules.idle_stop_ms;
  if (name === null || idleMs === undefined || peer.mode === 'client' || peer.isRetired || peer.isPlaceholder) return;
  peer.idleTimer = core.timers.at(peer.workedAt + idleMs, () => {
    if (peer.closed) return;
    if (!mayStop(core, peer)) peer.workedAt = core.now.mono;
    if (core.now.mono < peer.workedAt + idleMs) timeIdleness(core, peer);
    else retire(core, peer, name);
  });
}

function mayStop(core: Core, peer: Peer): boolean {
  const { tasks, inFlight, isForeign, rules, silentSince } = peer;
  if (inFlight > 0 || rules.draining === true) return false;
  // The supervisor stops an executor by name, so the name must be unique.
  const isDuplicate = (other: Peer): boolean => other !== peer && other.name === peer.name && other.mode !== 'client';
  if ([...core.peers.values()].some(isDuplicate)) return false;
  if (isExecutorPaused(core, peer.name)) return isSupervised(peer) && !isStillNeeded(core, peer);
  // An executor that reports a fault is not put on standby, so that it can notice when the fault is gone.
  if (isForeign || silentSince !== null || hasFault(peer)) return false;
  if ([...core.sessions.values()].some(({ state, task }) => state === 'open' && tasks.has(task))) return false;
  return rules.standby_when_watched === true || ![...core.registrySubscribers.keys()].some(needsLiveRegistry);
}

/** Whether a paused executor is starting for a job, has work that is still stopping, or is needed by an open session. */
function isStillNeeded(core: Core, { name, tasks }: Peer): boolean {
  if ((core.standby.get(name ?? '')?.startTimer ?? null) !== null) return true;
  if ([...core.holds.values()].some(({ run }) => run.terms.name === name)) return true;
  const isServedElsewhere = (task: string): boolean =>
    [...(core.servers.get(task)?.others ?? [])].some((other) => !isExecutorPaused(core, other.name));
  const own = [...core.peers.values()].filter((peer) => peer.name === name).map(({ runtimeId }) => runtimeId);
  return [...core.sessions.values()].some(({ state, task, runtimeId }) => {
    if (state !== 'open' || !tasks.has(task)) return false;
    // Without a connection, as after a restart of the broker, any pinned session may be this executor's.
    return runtimeId === null ? !isServedElsewhere(task) : own.length === 0 || own.includes(runtimeId);
  });
}

/** Applies a change of the named pauses. */
export function followPauses(core: Core): void {
  for (const peer of core.peers.values()) timeIdleness(core, peer);
  reconcileStandby(core);
  for (const subscriber of core.registrySubscribers.keys()) startForSubscriber(core, subscriber);
  registryChanged(core);
}

/**
 * Puts the paused executors that are not connected on standby, so that their tasks stay known and their supervisor does
 * not start them. Call it before each round of dispatching.
 */
export function standInForPaused(core: Core): void {
  if (!core.pauses.some(({ kind }) => kind === 'executor')) return;
  for (const [name, rules] of core.policy.executors) {
    if (!isExecutorPaused(core, name) || core.standby.has(name) || core.residents.has(name)) continue;
    if ([...core.peers.values()].some((peer) => peer.name === name && peer.mode !== 'client')) continue;
    // The executor may only have lost its connection, and come back with its jobs.
    if ([...core.executions.values()].some(({ terms }) => terms.name === name)) continue;
    const placeholder = standIn(core, name, rules, rememberedTasks(core, name));
    const isNeeded = isStillNeeded(core, placeholder);
    core.standby.set(name, { placeholder, retired: null, startTimer: null });
    if (isNeeded && core.sessions.size > 0) requestStart(core, placeholder);
    registryChanged(core);
  }
}

/** Creates a placeholder that serves the tasks of a stored registration, or no task without one. */
export function standIn(core: Core, name: string, rules: Rules, registration: Registration | undefined): Peer {
  const { tasks = {}, extension = true, isForeign = false, ...facts } = registration ?? {};
  const unknown = { runtimeId: name, software: null, offeredSlots: 1 };
  const placeholder = placeholderFor(core, name, { ...unknown, ...facts, rules }, isForeign);
  placeholder.extension = extension;
  for (const [task, each] of Object.entries<Registration['tasks'][string]>(tasks))
    serve(core, placeholder, task, { ...each, attributes: RawJson.trusted(each.attributes) });
  return placeholder;
}

function retire(core: Core, peer: Peer, name: string): void {
  peer.isRetired = true;
  endStandby(core, name);
  // Only a paused executor is stopped with a fault. Its placeholder gets the tasks that it had before the fault.
  const isFaulty = hasFault(peer);
  const placeholder = isFaulty
    ? standIn(core, name, peer.rules, rememberedTasks(core, name))
    : placeholderFor(core, name, peer, peer.isForeign);
  for (const [task, declaration] of isFaulty ? [] : peer.tasks) serve(core, placeholder, task, declaration);
  core.standby.set(name, { placeholder, retired: peer, startTimer: null });
  core.dispatchWanted = true;
  log(core, 'debug', 'executor.idle', { name });
  registryChanged(core);
}

function placeholderFor(
  core: Core,
  name: string,
  { runtimeId, software, rules, offeredSlots }: Pick<Peer, 'runtimeId' | 'software' | 'rules' | 'offeredSlots'>,
  isForeign = false,
): Peer {
  const peer = new Peer(NO_CONNECTION, core.now.mono, null, isForeign);
  Object.assign(peer, { name, runtimeId, software, rules, offeredSlots, extension: true, isPlaceholder: true });
  peer.mode = 'worker';
  peer.maxConcurrency = Math.min(offeredSlots, rules.max_concurrency ?? offeredSlots);
  return peer;
}

/** Asks the supervisor to start the executor of this placeholder. */
export function requestStart(core: Core, { name }: Peer): void {
  const standby = core.standby.get(name ?? '');
  if (standby === undefined || standby.startTimer !== null) return;
  const expire = (): void => {
    // Stay on standby while the executor's old process is connected. That process gets no more jobs, and only the
    // standby state tells a slow supervisor to stop it.
    if (standby.retired?.closed === false) standby.startTimer = after(core, START_TIMEOUT_MS, expire);
    else endStandby(core, name);
  };
  // A paused executor would be stopped at the timeout, and it may have a model to load.
  standby.startTimer = after(core, isExecutorPaused(core, name) ? LOAD_WITHIN_MS : START_TIMEOUT_MS, expire);
  registryChanged(core);
}

/** Starts the standby executors that a new subscriber of the registry needs to be running. */
export function startForSubscriber(core: Core, subscriber: Peer): void {
  if (!needsLiveRegistry(subscriber)) return;
  for (const { placeholder, retired } of core.standby.values()) {
    if (isExecutorPaused(core, placeholder.name)) continue;
    // An executor that has never run must start, because it has declared no attributes yet.
    if (retired === null || placeholder.rules.standby_when_watched !== true) requestStart(core, placeholder);
  }
}

/**
 * Starts the standby executors that serve a new session's task and have `standby_when_watched`. The session's ops would
 * otherwise start them one after another.
 */
export function startForSession(core: Core, task: string): void {
  for (const { placeholder } of core.standby.values()) {
    if (isExecutorPaused(core, placeholder.name)) continue;
    if (placeholder.rules.standby_when_watched === true && placeholder.tasks.has(task)) requestStart(core, placeholder);
  }
}

/**
 * Ends each standby that the policy no longer allows. Call it when the policy has changed, and when an executor that
 * was stopped for standby has disconnected.
 */
export function reconcileStandby(core: Core): void {
  for (const [name, standby] of core.standby) if (!isStillValid(core, name, standby)) endStandby(core, name);
}

function isStillValid(core: Core, name: string, { retired, placeholder }: Standby): boolean {
  // The old process gets no more jobs, and only the standby state tells the supervisor to stop it.
  if (retired?.closed === false) return true;
  const rules = core.policy.executors.get(name);
  if (isExecutorPaused(core, name)) return rules !== undefined && rules.resident_id === undefined;
  // No job could start an executor whose tasks were unknown during its pause.
  if (placeholder.tasks.size === 0) return false;
  const isNeeded = [...core.lanes.reserved].some(([job, peer]) => job.isReserved && peer === placeholder);
  return rules?.idle_stop_ms !== undefined && (rules.draining !== true || isNeeded);
}
