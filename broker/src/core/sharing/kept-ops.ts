/**
 * Reserves the ops of a supervised executor while it is disconnected, so that no other executor gets them. The journal
 * records each executor's last registration, and the policy says whether its supervisor will restart it.
 * docs/reference/local-protocol.md, Ops have owners.
 */
import { isSameProcess } from '../model/identity.js';
import type { Policy } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import { after, type Core } from '../state.js';

const POLL_MS = 1000;

/**
 * Records a peer's ops after its tasks have changed. A peer without tasks may be starting or stopping, so it keeps its
 * recorded ops.
 */
export function recordOps(core: Core, peer: Peer): void {
  if (peer.tasks.size === 0) return;
  peer.withdrawalTimer?.cancel();
  record(core, keeperName(peer));
}

/**
 * Records which ops an executor lists after `register_tasks`. An executor that has withdrawn its tasks and now
 * registers none gives its ops up to other executors. It is not stopping, because a stopping executor never sends that
 * request. A new process that registers no task keeps the recorded ops, and so does a draining executor.
 */
export function recordRegistration(core: Core, peer: Peer): void {
  if (peer.tasks.size > 0) recordOps(core, peer);
  else if (peer.withdrawalTimer !== null && peer.rules.draining !== true) record(core, keeperName(peer));
}

/**
 * Watches an executor that has unregistered its last task, as it does before a stop. If it stays connected and idle for
 * `resumeWindowMs` without draining, it is not stopping. Other executors may then take the ops that it had listed.
 */
export function awaitStop(core: Core, peer: Peer, since = core.now.mono): void {
  peer.withdrawalTimer?.cancel();
  if (peer.closed || peer.rules.keeps_ops !== true) return;
  const mayBeStopping = peer.inFlight > 0 || peer.rules.draining === true;
  if (!mayBeStopping && core.now.mono >= Math.max(since, peer.workedAt) + core.settings.resumeWindowMs)
    record(core, keeperName(peer));
  else peer.withdrawalTimer = after(core, POLL_MS, () => awaitStop(core, peer, since));
}

/**
 * Handles an executor's reconnect; call it after `hello`. A process that had listed ops may have withdrawn them while
 * it was disconnected. So {@link awaitStop} frees those ops for other executors unless the process registers a task
 * again.
 */
export function recordReturn(core: Core, peer: Peer): void {
  const lists = core.keptOps.get(keeperName(peer) ?? '') ?? [];
  if (lists.some(({ identity }) => isSameProcess(identity ?? null, peer.identity))) awaitStop(core, peer);
}

/** The name under which a peer's ops are kept. Null for another user on the main socket, who could claim any name. */
function keeperName({ name, isForeign, socket }: Peer): string | null {
  return isForeign && socket === null ? null : name;
}

function record(core: Core, name: string | null): void {
  if (name === null || !keepsOps(core, name)) return;
  const lists = [...core.peers.values()]
    .filter((peer) => keeperName(peer) === name)
    .flatMap(({ tasks, identity }) =>
      [...tasks].flatMap(([task, { ops }]) => (ops === null ? [] : { task, ops, identity })),
    );
  if (JSON.stringify(lists) === JSON.stringify(core.keptOps.get(name))) return;
  core.keptOps.set(name, lists);
  core.records.keptOps.set(name, lists);
  core.dispatchWanted = true;
}

/**
 * Records again which ops each connected executor has listed. Call it after a change of the policy, because an executor
 * may have registered before it got the rule `keeps_ops`.
 */
export function reconcileKeptOps(core: Core, before: Policy): void {
  for (const name of before.executors.keys()) {
    if (!core.policy.executors.has(name) && core.keptOps.delete(name)) core.records.keptOps.set(name, null);
  }
  for (const peer of core.peers.values()) recordOps(core, peer);
}

/** The name of the executor that keeps this op to itself even while disconnected. Without `op`, any op counts. */
export function keeperOf(core: Core, task: string, op?: string): string | undefined {
  for (const [name, lists] of core.keptOps) {
    const isListed = lists.some((list) => list.task === task && (op === undefined || list.ops.includes(op)));
    if (isListed && keepsOps(core, name)) return name;
  }
  return undefined;
}

/** Whether the policy expects an executor that has never registered, so that its ops are unknown. */
export function awaitsFirstRegistration(core: Core): boolean {
  return [...core.policy.executors.keys()].some((name) => keepsOps(core, name) && !core.keptOps.has(name));
}

function keepsOps(core: Core, name: string): boolean {
  return core.policy.executors.get(name)?.keeps_ops === true;
}
