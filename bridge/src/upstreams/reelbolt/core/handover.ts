/**
 * Moves held jobs to a new connection without a gap, because ReelBolt's gateway reports a session as lost when an op
 * finds its runner disconnected.
 *
 * Order: dial while the old connection works on → retire the old one when the new one is upgraded → `hello` → destroy
 * the old one at the next `welcome`. A retired connection stays open and unread. The gateway repeats its ops after the
 * resume, and its 4409 is not taken for another host.
 */
import type { Auth } from '@reelhost/reelbolt-protocol';
import { backoffMs } from '../../../core/back-off.js';
import { DIAL_MS, detach, upgraded } from './connection.js';
import { declineAll } from './offers.js';
import type { OpenLink } from './state.js';
import { log, type Turn } from './turn.js';

const MIN_RETRY_MS = 1_000;

export function beginHandover(turn: Turn, link: OpenLink): void {
  const { state, now, orders } = turn;
  state.dials += 1;
  link.successor = { generation: state.dials, giveUpAt: now + DIAL_MS };
  orders.push({ kind: 'dial', generation: state.dials, keep: state.generation });
}

export function successorUpgraded(turn: Turn, link: OpenLink, skewMs: number | null, auth: Auth | null): void {
  const { state, now } = turn;
  if (link.successor === null) return;
  if (auth === null) return successorFailed(turn, link, 'the identity file cannot be read any more');
  if (state.drain !== null) return successorFailed(turn, link, 'this runner is shutting down');
  const { generation } = link.successor;
  link.successor = null;
  declineAll(turn, { reason: 'busy', message: 'this runner reconnects' });
  detach(turn);
  state.retired = state.generation;
  state.generation = generation;
  state.link = { phase: 'dialling', giveUpAt: now };
  upgraded(turn, skewMs, auth);
}

/** The old connection goes on, and the next try follows after a back-off of at least `waitSec`. */
export function successorFailed(turn: Turn, link: OpenLink, reason: string, waitSec = 0): void {
  if (link.successor === null) return;
  log(turn, 'warn', 'link.failed', { reason });
  turn.orders.push({ kind: 'destroyLink', generation: link.successor.generation });
  link.successor = null;
  link.failedHandovers += 1;
  const waitMs = Math.max(MIN_RETRY_MS, waitSec * 1_000, backoffMs(link.failedHandovers, turn.random, false));
  link.renewAfter = turn.now + waitMs;
}
