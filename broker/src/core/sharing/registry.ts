/**
 * Registers the tasks of executors, and sends the list of executors to subscribers. Each update has the whole list, and
 * several changes share one update. docs/reference/local-protocol.md, Registry and inspection.
 */

import type { RegisterTasks, TaskDeclaration } from '@reelhost/protocol';
import { type RuntimeView, SUPERVISOR_RUNTIME_ID } from '@reelhost/protocol/internal';
import { mayOffer } from '../jobs/ownership.js';
import { type Peer, PLAIN_DECLARATION } from '../model/peer.js';
import { spaceView } from '../new-work.js';
import { type Core, log, push, type RequestOf, type RequestRef, refuse, reply } from '../state.js';
import { takenSlots } from './coordinators.js';
import { awaitStop, recordOps, recordRegistration } from './kept-ops.js';
import { type HeldWaiters, isRepeatableWithWaiters, stalledWaiters, waitersOf } from './nested-waits.js';
import { isExecutorPaused, isWhollyPaused, rememberTasks } from './paused-executors.js';

/** A UTF-16 unit has at most this many bytes in UTF-8. */
const BYTES_PER_UNIT = 3;
/**
 * The space, in UTF-16 units, that the list of executors reserves in a frame for all fields except tasks. It is enough
 * for 4,096 executors.
 */
const ENVELOPE_UNITS = 1_048_576;

export function watchRegistry(core: Core, peer: Peer, request: RequestOf<'watch_registry'>): void {
  core.registrySubscribers.set(peer, request.task_prefix);
  reply(core, peer, 'registry', request.request_id, registryFields(core, peer, request.task_prefix));
}

/**
 * Whether a registry subscriber needs the executors to be running, not on standby. All but the supervisor do. A bridge,
 * for example, advertises the executors' capabilities, and only a running executor can notice a fault.
 */
export function needsLiveRegistry({ runtimeId }: Peer): boolean {
  return runtimeId !== SUPERVISOR_RUNTIME_ID;
}

/** Schedules an update for subscribers after the executors have changed, at most once per `registryIntervalMs`. */
export function registryChanged(core: Core): void {
  if (core.registrySubscribers.size === 0 || core.registryDirty) return;
  core.registryDirty = true;
  const next = core.registrySentAt + core.settings.registryIntervalMs;
  core.timers.at(Math.max(core.now.mono, next), () => sendRegistry(core));
}

function sendRegistry(core: Core): void {
  core.registryDirty = false;
  core.registrySentAt = core.now.mono;
  const fields = new Map<string, string>();
  for (const [peer, prefix] of core.registrySubscribers) {
    const key = `${needsLiveRegistry(peer)} ${prefix}`;
    const text = fields.get(key) ?? registryFields(core, peer, prefix);
    fields.set(key, text);
    push(core, peer, 'registry_changed', text);
  }
}

/** Records a measurement of the free disk space. Registry subscribers get an update when `low` changes. */
export function spaceMeasured(core: Core, freeBytes: number): void {
  const reserveBytes = core.settings.hostReserveBytes;
  const low = freeBytes < reserveBytes;
  const changed = low !== core.space.low;
  core.space = { freeBytes, low };
  if (!changed) return;
  log(core, low ? 'warn' : 'info', low ? 'space.low' : 'space.recovered', { freeBytes, reserveBytes });
  registryChanged(core);
}

function registryFields(core: Core, subscriber: Peer, prefix: string): string {
  // Hide an executor that has never run from subscribers other than the supervisor, because its task attributes are not
  // known yet. Their subscription starts that executor, unless it is paused.
  const hasRun = ({ name }: Peer): boolean =>
    core.standby.get(name ?? '')?.retired !== null || isExecutorPaused(core, name);
  const executors = listedExecutors(core).filter((peer) => hasRun(peer) || !needsLiveRegistry(subscriber));
  return `,"runtimes":${runtimesText(core, prefix, null, executors)},"space":${JSON.stringify(spaceView(core))}`;
}

/**
 * Serializes the list of executors as JSON, with those of their tasks whose names begin with `prefix`. If `held` is
 * given, each entry also lists the executor's running jobs, except coordinators. If the list is too large for a frame,
 * the largest entries lose their tasks and jobs, so that one executor with too many tasks cannot hide the others.
 */
export function runtimesText(
  core: Core,
  prefix = '',
  held: HeldWaiters | null = null,
  executors: readonly Peer[] = listedExecutors(core),
): string {
  const units = Math.floor(core.settings.extensionMaxFrameBytes / BYTES_PER_UNIT);
  let capacity = units - Math.min(ENVELOPE_UNITS, Math.floor(units / 2));
  const shown = executors.map((peer) => {
    const tasks = [...peer.tasks].filter(([task]) => task.startsWith(prefix) && mayOffer(core, peer, task));
    let text = runtimeText(core, peer, tasks);
    if (held !== null) text = `${text.slice(0, -1)},"jobs":${jobsText(core, peer, held)}}`;
    capacity -= text.length;
    return { peer, tasks, text };
  });
  for (const each of [...shown].sort((a, b) => b.text.length - a.text.length)) {
    if (capacity >= 0) break;
    capacity += each.text.length;
    each.text = `${runtimeText(core, each.peer, []).slice(0, -1)},"tasks_omitted":${each.tasks.length}}`;
    capacity -= each.text.length;
  }
  return `[${shown.map(({ text }) => text).join(',')}]`;
}

/** Lists each executor once. A placeholder represents a standby executor until its next process has registered. */
export function listedExecutors(core: Core): Peer[] {
  const placeholders = [...core.standby.values(), ...core.residents.values()].flatMap(
    ({ placeholder }) => placeholder ?? [],
  );
  const names = new Set(placeholders.map(({ name }) => name));
  const connected = [...core.peers.values()].filter(
    ({ mode, name, isRetired }) => (mode === 'worker' || mode === 'embedded') && !isRetired && !names.has(name),
  );
  return [...connected, ...placeholders];
}

function standbyPhase(core: Core, { name }: Peer): string | undefined {
  const resident = core.residents.get(name ?? '');
  if (resident?.placeholder) return resident.isActive ? 'starting' : resident.load === null ? 'stopped' : 'stopping';
  const standby = core.standby.get(name ?? '');
  if (standby === undefined) return undefined;
  if (standby.retired?.closed === false) return 'stopping';
  return standby.startTimer === null ? 'stopped' : 'starting';
}

/** Removes the placeholder of an executor, if it has one. The supervisor then keeps that executor running. */
export function endStandby(core: Core, name: string | null): void {
  const standby = core.standby.get(name ?? '');
  if (name === null || standby === undefined) return;
  core.standby.delete(name);
  standby.startTimer?.cancel();
  core.dispatchWanted = true;
  for (const task of [...standby.placeholder.tasks.keys()]) withdraw(core, standby.placeholder, task);
  registryChanged(core);
}

function jobsText(core: Core, peer: Peer, held: HeldWaiters): string {
  const running = [...core.executions.values()].filter(
    (each) => each.connection === peer && each.phase !== 'detached' && !core.coordinators.has(each),
  );
  const stalled = running.length === 0 ? undefined : stalledWaiters(core);
  const views: RuntimeView['jobs'] = running.map((each) => {
    const waiters = waitersOf(core, each.job);
    return {
      job_id: each.job.id,
      task: each.job.definition.task,
      repeatable: isRepeatableWithWaiters(core, each),
      ...(waiters.some(({ connection }) => connection !== peer) && { awaited: true }),
      ...(waiters.length > 0 && { awaited_by: waiters.map(({ job }) => job.id) }),
      ...(stalled?.has(each) === true && { stalled: true }),
      ...(held.byStop.has(each) && { awaits_queue: true }),
      ...(held.byStop.has(each) && !held.byDrain.has(each) && { awaits_own: true }),
      ...(held.byPause.has(each) && { awaits_resume: true }),
    };
  });
  return JSON.stringify(views);
}

function runtimeText(core: Core, peer: Peer, declarations: readonly (readonly [string, TaskDeclaration])[]): string {
  const tasks = declarations.map(
    ([task, declared]) =>
      `${JSON.stringify(task)}:{"attributes":${declared.attributes.text},"sessions":"${declared.sessions}"${declared.idempotent ? ',"idempotent":true' : ''}${declared.ops === null ? '' : `,"ops":${JSON.stringify(declared.ops)}`}}`,
  );
  const standby = standbyPhase(core, peer);
  const head = JSON.stringify({
    runtime_id: peer.runtimeId,
    name: peer.name ?? undefined,
    mode: peer.mode,
    software: peer.software,
    pid: peer.pid,
    max_concurrency: peer.maxConcurrency,
    in_flight: takenSlots(core, peer),
    extension: peer.extension,
    ...(peer.isForeign && { foreign: true }),
    ...(standby !== undefined && { standby }),
    ...(isWhollyPaused(core, peer) && { paused: true }),
    silent_ms: peer.silentSince === null ? null : Math.round(core.now.mono - peer.silentSince),
  } satisfies Omit<RuntimeView, 'tasks'>);
  return `${head.slice(0, -1)},"tasks":{${tasks.join(',')}}}`;
}

/** Handles `register_tasks`, which adds tasks or replaces their declarations. */
export function registerTasks(core: Core, peer: Peer, request: RegisterTasks): void {
  if (peer.mode === 'client') return refuseClient(core, peer, request);
  const more = request.tasks.filter((task) => !peer.tasks.has(task)).length;
  if (peer.tasks.size + more > core.settings.maxTasksPerPeer) {
    const text = `a connection may serve ${core.settings.maxTasksPerPeer} tasks`;
    return refuse(core, peer, request, 'invalid_tasks', text);
  }
  if (!peer.isRetired) endStandby(core, peer.name);
  peer.workedAt = core.now.mono;
  for (const task of request.tasks) serve(core, peer, task, request.declarations?.[task] ?? PLAIN_DECLARATION);
  recordRegistration(core, peer);
  rememberTasks(core, peer);
  core.dispatchWanted = true;
  registryChanged(core);
  reply(core, peer, 'tasks_registered', request.request_id, `,"tasks":${JSON.stringify(request.tasks)}`);
}

function refuseClient(core: Core, peer: Peer, request: RequestRef): void {
  refuse(core, peer, request, 'client_cannot_execute', 'a client has no tasks; say hello as worker or embedded');
}

export function serve(core: Core, peer: Peer, task: string, declaration: TaskDeclaration): void {
  let servers = core.servers.get(task);
  if (servers === undefined) {
    servers = { owners: new Set(), others: new Set() };
    core.servers.set(task, servers);
  }
  core.awaitedTasks.delete(task);
  peer.tasks.set(task, declaration);
  const isOwner = declaration.ops !== null;
  servers[isOwner ? 'owners' : 'others'].add(peer);
  servers[isOwner ? 'others' : 'owners'].delete(peer);
}

/** Handles `unregister_tasks`. Running jobs of those tasks continue. */
export function unregisterTasks(core: Core, peer: Peer, request: RequestOf<'unregister_tasks'>): void {
  if (peer.mode === 'client') return refuseClient(core, peer, request);
  for (const task of request.tasks) withdraw(core, peer, task);
  // An executor with no task left may be stopping. That applies even if this request removed nothing, because the
  // executor may have registered its tasks on an earlier connection.
  if (request.tasks.length > 0 && peer.tasks.size === 0) awaitStop(core, peer);
  else recordOps(core, peer);
  registryChanged(core);
  reply(core, peer, 'tasks_unregistered', request.request_id, `,"tasks":${JSON.stringify(request.tasks)}`);
}

export function withdraw(core: Core, peer: Peer, task: string): void {
  const servers = core.servers.get(task);
  if (servers === undefined || !peer.tasks.delete(task)) return;
  if (servers.owners.delete(peer)) core.ownersAwayUntil = core.now.mono + core.settings.resumeWindowMs;
  servers.others.delete(peer);
  // The task's waiting jobs may have claimed resources, which other jobs can now take.
  core.dispatchWanted = true;
  if (servers.owners.size + servers.others.size === 0) core.servers.delete(task);
}
