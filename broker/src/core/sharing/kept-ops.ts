/**
 * Remembers which ops each supervised executor serves, so that their jobs go to no other executor while it is
 * disconnected. The ops are stored in the journal. This applies to executors with the policy rule `keeps_ops`, which
 * says that a supervisor will restart them. See docs/reference/local-protocol.md, Ops have owners.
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
 * Updates an executor's recorded ops after `register_tasks`. If it has unregistered all its tasks and now registers an
 * empty list, its ops are released to other executors. That is safe, because a stopping executor never sends that
 * request. An empty list from a new process or a draining executor changes nothing.
 */
export function recordRegistration(core: Core, peer: Peer): void {
  if (peer.tasks.size > 0) recordOps(core, peer);
  else if (peer.withdrawalTimer !== null && peer.rules.draining !== true) record(core, keeperName(peer));
}

/**
 * Polls an executor that has unregistered its last task, to find out whether it is stopping. If it stays connected and
 * idle for `resumeWindowMs` and is not draining, it is not stopping. Its ops are then released to other executors.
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
 * Handles an executor's reconnect; call it after `hello`. If this same process had declared the recorded ops, it may
 * have dropped its tasks while it was disconnected. So unless it registers a task again, {@link awaitStop} releases its
 * ops to other executors. A new process keeps the recorded ops, because it may still be starting.
 */
export function recordReturn(core: Core, peer: Peer): void {
  const lists = core.keptOps.get(keeperName(peer) ?? '') ?? [];
  if (lists.some(({ identity }) => isSameProcess(identity ?? null, peer.identity))) awaitStop(core, peer);
}

/**
 * Returns the executor name under which a peer's ops are recorded. Returns null for another user's process on the main
 * socket, because it could give any name there.
 */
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

/**
 * Returns the name of the executor for which this op of `task` is reserved, if any. The policy rule `keeps_ops`
 * reserves the ops of an executor even while it is disconnected. Without `op`, any reserved op of the task matches.
 */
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
