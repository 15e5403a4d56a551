/**
 * Admits connections and handles `hello`. See Tay v1, section 3.1, and docs/reference/local-protocol.md, Negotiation.
 *
 * At the connection limit, the broker tries to close an idle connection. It first looks at programs (by `runtime_id`)
 * with many connections, so that a program that leaks connections loses its own. Part of the limit is reserved for
 * clients.
 */

import { EXTENSION, type Hello, type ResumeEntry } from '@reelhost/protocol';
import { ownerConnected } from '../dispatch/step-owners.js';
import { stopExecution } from '../jobs/executions.js';
import { reconcileLeftovers } from '../jobs/holds.js';
import { identityOf, mayInherit } from '../model/identity.js';
import { loggedName, Peer } from '../model/peer.js';
import { resumableExecutions } from '../settings.js';
import { recordReturn } from '../sharing/kept-ops.js';
import { identify } from '../sharing/policy.js';
import { after, type Core, disconnect, log, reply } from '../state.js';
import { endForgotten, resumeExecution } from './absent-executors.js';

export function peerConnected(core: Core, id: number, socket: string | null, isForeign: boolean, uid?: number): void {
  const peer = new Peer(id, core.now.mono, socket, isForeign, uid);
  core.peers.set(id, peer);
  peer.helloTimer = after(core, core.settings.helloTimeoutMs, () => {
    log(core, 'info', 'peer.hello_timeout', { connection: id });
    disconnect(core, peer, 'hello_timeout', 'no hello arrived in time');
  });
  admitConnection(core, peer, [...core.peers.values()], core.settings.maxConnections);
}

export function hello(core: Core, peer: Peer, request: Hello): void {
  peer.helloTimer?.cancel();
  peer.mode = request.mode;
  peer.runtimeId = request.runtime_id;
  peer.extension = request.extensions?.includes(EXTENSION) === true;
  // Give the executor no more slots than it can list executions in `hello.resume`. Any further executions would be lost
  // when it reconnects.
  const most = peer.extension ? resumableExecutions(core.settings) : request.max_concurrency;
  peer.offeredSlots = Math.min(request.max_concurrency, most);
  peer.prefetch = Math.min(request.prefetch ?? 0, most - peer.offeredSlots);
  peer.software = request.software ?? null;
  peer.silenceMs = request.max_silence_ms ?? 0;
  peer.wantsResults = request.after_results === true;
  peer.withinJob = request.within_job ?? null;
  peer.fromJob = request.from_job ?? peer.withinJob;
  peer.hasTimedWait = request.timed_wait === true;
  peer.hasPassiveWait = request.passive_wait === true;
  peer.shellPid = request.shell_pid;
  if (peer.mode === 'client') peer.clientPid = request.pid ?? null;
  if (request.owns_steps === true) ownerConnected(core, peer, request);
  identify(core, peer);
  if (peer.mode !== 'client') {
    recognise(core, peer, request);
    const { maxConnections } = core.settings;
    const executors = [...core.peers.values()].filter(({ mode }) => mode === 'worker' || mode === 'embedded');
    if (!admitConnection(core, peer, executors, maxConnections - Math.floor(maxConnections / CLIENT_SHARE))) return;
    recordReturn(core, peer);
  }
  let fields = `,"mode":"${request.mode}","max_concurrency":${peer.maxConcurrency}`;
  if (peer.extension) fields += extensionFields(core, peer, request.resume ?? []);
  reply(core, peer, 'hello_ok', request.request_id, fields);
  // Repeat the stop requests that the executor may have missed while it was disconnected.
  for (const { execution_id: id } of request.resume ?? []) {
    const execution = core.executions.get(id);
    const hold = core.holds.get(id);
    if (execution?.connection === peer && execution.phase === 'stopping') stopExecution(core, execution, 'timeout');
    else if (hold?.isLeftover === true && !hold.run.terms.hasOutcome && isReportPending(core, peer, id))
      stopExecution(core, { connection: peer, executionId: id }, 'cancel', hold.isKilled);
  }
  const { id: connection, mode, runtimeId, extension, software } = peer;
  const peerPid = peer.clientPid ?? peer.pid;
  const level = mode === 'client' ? 'debug' : 'info';
  log(core, level, 'peer.hello', { name: loggedName(peer), connection, mode, runtimeId, extension, software, peerPid });
}

/** Finds an executor's process on this host, and computes the identity by which a reconnect of it is recognised. */
function recognise(core: Core, peer: Peer, request: Hello): void {
  const { pid = null, pid_namespace: namespace = null, instance_id: instanceId = null, resume = [] } = request;
  const found = pid === null ? null : core.world.processes.find(pid, namespace);
  const { runtimeId, extension } = peer;
  peer.pid = found?.pid ?? null;
  peer.mark = found?.mark ?? null;
  peer.sharesPids = found?.pid === pid;
  peer.identity = identityOf(
    { runtimeId, pid, instanceId, extension },
    found,
    `${core.identity.generation}.${peer.id}`,
  );
  for (const { execution_id: id } of resume) {
    const run = core.executions.get(id) ?? core.holds.get(id)?.run;
    const earlier = run?.runtimeId === runtimeId ? run.terms.identity : null;
    if (earlier === null || !mayInherit(peer.identity, earlier)) continue;
    peer.identity = earlier;
    return;
  }
}

/** Whether the broker waits for this connection to report on an execution. */
function isReportPending(core: Core, peer: Peer, id: string): boolean {
  return (core.executions.get(id) ?? core.holds.get(id))?.connection === peer;
}

function extensionFields(core: Core, peer: Peer, entries: readonly ResumeEntry[]): string {
  const { version, generation, instance, sessionsDir } = core.identity;
  const { settings } = core;
  for (const entry of entries) resumeExecution(core, peer, entry);
  peer.owed = entries.filter(({ state }) => state === 'finished').map(({ execution_id: id }) => id);
  if (peer.mode !== 'client') {
    endForgotten(core, peer);
    reconcileLeftovers(core, peer, entries);
  }
  const resume = entries.map(({ execution_id }) => ({
    execution_id,
    wanted: isReportPending(core, peer, execution_id),
  }));
  const limits = {
    max_frame_bytes: settings.extensionMaxFrameBytes,
    max_result_bytes: settings.extensionMaxResultBytes,
    max_error_bytes: settings.extensionMaxErrorBytes,
    max_args_bytes: settings.extensionMaxArgsBytes,
    max_outstanding_requests: settings.maxOutstandingRequests,
    max_tasks_per_message: settings.maxTasksPerMessage,
    max_timeout_ms: settings.extensionMaxTimeoutMs,
    host_reserve_bytes: settings.hostReserveBytes,
    max_output_bytes: settings.maxOutputBytes,
  };
  const broker = { version, generation, instance };
  const fields = { extensions: [EXTENSION], broker, sessions_dir: sessionsDir, accepts_working: true, limits, resume };
  return `,${JSON.stringify(fields).slice(1, -1)}`;
}

/**
 * A program (`runtime_id`) with more connections than this may be leaking them. At the connection limit, its idle
 * connections are closed first, even new ones.
 */
const FEW_CONNECTIONS = 8;
/** One in this many allowed connections is reserved for clients. */
const CLIENT_SHARE = 16;
/** How long a new, unused connection is protected from being closed in favour of another. */
const UNUSED_MS = 2000;

/**
 * Enforces the connection limit `most` by closing another connection or `incoming`. Returns whether the latter stays.
 */
function admitConnection(core: Core, incoming: Peer, all: readonly Peer[], most: number): boolean {
  if (all.length <= most) return true;
  const open = all.filter((peer) => !peer.leaving);
  if (open.length <= most) return true;
  // If no idle connection can be closed, close another user's, so that other users cannot lock the owner out.
  const foreign = incoming.isForeign ? undefined : open.findLast((peer) => peer.isForeign);
  const victim = longestIdle(core, incoming, open) ?? foreign ?? incoming;
  disconnect(core, victim, 'too_many_connections', `the broker serves ${most} connections, more are not allowed`);
  log(core, 'warn', 'peer.refused', { reason: 'too_many_connections', runtimeId: victim.runtimeId });
  return victim !== incoming;
}

/**
 * Chooses an idle connection to close. Programs (by `runtime_id`) with more than {@link FEW_CONNECTIONS} connections
 * come first, starting with the one that has the most. Otherwise it prefers connections without tasks or subscriptions,
 * and spares new ones so that they can begin their work. Among equals, it chooses the oldest.
 */
function longestIdle(core: Core, incoming: Peer, open: readonly Peer[]): Peer | undefined {
  const counts = new Map<string, number>();
  for (const { runtimeId } of open) counts.set(runtimeId, (counts.get(runtimeId) ?? 0) + 1);
  const countOf = ({ runtimeId }: Peer): number => counts.get(runtimeId) ?? 0;
  const idle = open.filter((peer) => peer !== incoming && peer.inFlight + peer.outstanding.size === 0);
  const many = idle.filter((peer) => countOf(peer) > FEW_CONNECTIONS);
  if (many.length > 0) return many.sort((a, b) => countOf(b) - countOf(a) || a.id - b.id)[0];
  const unused = idle.filter((peer) => !isUsed(core, peer));
  const settled = core.now.mono - (unused.length > 0 ? UNUSED_MS : core.settings.helloTimeoutMs);
  return (unused.length > 0 ? unused : idle)
    .filter(({ connectedAt }) => connectedAt <= settled)
    .sort((a, b) => a.id - b.id)[0];
}

/** Whether a connection serves tasks, or subscribes to updates about jobs or executors. */
function isUsed(core: Core, peer: Peer): boolean {
  const awaited = peer.watches.size + peer.owedOutcomes.size;
  return peer.tasks.size + awaited > 0 || core.registrySubscribers.has(peer) || core.endWatchers.has(peer);
}
