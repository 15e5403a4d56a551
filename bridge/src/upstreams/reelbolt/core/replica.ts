/**
 * Detects when a job binds the bridge to one replica. At ReelBolt, a session and its waiting op belong to one replica
 * of the gateway. So a handover with such a job has two more rules:
 *
 * - The old connection stays in use until the `welcome`. If the `welcome` names another replica and a job still needs
 *   the old one, the new connection is dropped.
 * - If the bridge reconnects to undo a `drain`, the answer to a `close` op waits for the new connection. The engine
 *   chooses a runner for its next step right after that answer.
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
