/**
 * Detects when the bridge must stay connected to the same replica (server instance) of the gateway. At ReelBolt, a
 * session and its unanswered op belong to one replica. While such a session is open, two more rules apply to replacing
 * the connection (handover.ts):
 *
 * - The old connection stays in use until the new one gets its `welcome`. If that names another replica and a job still
 *   needs the old one, the new connection is dropped.
 * - If the bridge reconnects to undo its `drain`, the answer to a `close` op waits for the new connection. Right after
 *   that answer, the engine chooses a runner for its next workflow step, and it would skip a host that still drains.
 */
import { isOwnGateway } from './gateway-kind.js';
import type { BridgeState } from './state.js';
import { openLink } from './step-context.js';

/** Whether the host can work again, although it has sent `drain` on the current connection. */
export function isDrainOutdated(state: BridgeState): boolean {
  return openLink(state)?.drainSent === true && state.availability.blocker === null && state.drain === null;
}

export function isBoundToReplica(state: BridgeState): boolean {
  return !isOwnGateway(state) && [...state.jobs.values()].some(({ ending }) => ending === null);
}

export function isCloseDeferred({ jobs }: BridgeState): boolean {
  return [...jobs.values()].some(({ op }) => op?.deferred !== undefined);
}
