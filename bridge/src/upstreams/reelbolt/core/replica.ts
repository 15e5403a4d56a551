/**
 * Detects when a job binds the bridge to one replica. At ReelBolt, a session and its waiting op belong to one replica
 * of the gateway. So a handover with such a job has two more rules:
 *
 * - The old connection stays in use until the `welcome`. If that names another replica, the new connection is dropped.
 * - The answer to a `close` waits for the new connection, because the engine chooses a runner for its next step right
 *   after it.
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
