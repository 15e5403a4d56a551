/**
 * At ReelBolt, a session and its waiting op belong to one replica of the gateway. So a handover with such a job has
 * two more rules:
 *
 * - The `hello` waits until the sessions are idle. A busy one's last chance is its `close`, whose answer waits for the
 *   new connection, because the engine chooses a runner for its next step right after it.
 * - The old connection works on until the `welcome`. If that names another replica, the new connection is dropped.
 */
import { isOwnGateway } from './gateway-kind.js';
import type { BridgeState } from './state.js';
import { openLink, type Turn } from './turn.js';

/** An engine sends its ops back to back, so a session counts as idle only after this time without one. */
const IDLE_MS = 2_000;

/** The host can work again, but its connection still carries a `drain`. */
export function isDrainOutdated(state: BridgeState): boolean {
  return openLink(state)?.drainSent === true && state.availability.obstacle === null && state.drain === null;
}

export function isBoundToReplica(state: BridgeState): boolean {
  return !isOwnGateway(state) && [...state.jobs.values()].some(({ ending }) => ending === null);
}

export function waitsForOps({ state, now }: Turn): boolean {
  if (isOwnGateway(state) || isCloseDeferred(state)) return false;
  return [...state.jobs.values()].some(
    ({ ending, op, lastOpAt }) => ending === null && (op !== null || now < lastOpAt + IDLE_MS),
  );
}

export function isCloseDeferred({ jobs }: BridgeState): boolean {
  return [...jobs.values()].some(({ op }) => op?.deferred !== undefined);
}
