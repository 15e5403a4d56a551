/**
 * Tells reelhost's own gateway from others. Ours up to 0.2.0 waits for `complete` after `close`; at ReelBolt's the same
 * message stores a result that its engine cannot read.
 *
 * Ours names itself in `welcome.software` since 0.4.0. Without that field two habits decide: our earlier gateways write
 * `welcome.serverTime` with milliseconds and never name the session in `assign`. ReelBolt's does the opposite of both.
 */
import type { Welcome } from '@reelhost/reelbolt-protocol';
import { GATEWAY_SOFTWARE } from '@reelhost/reelbolt-protocol/internal';
import type { BridgeState, OpenLink } from './state.js';

export function gatewayKindOf({ software, serverTime }: Welcome): OpenLink['gatewayKind'] {
  if (software !== undefined) return software === GATEWAY_SOFTWARE ? 'own' : 'other';
  return /\.\d{3}Z$/.test(serverTime) ? 'maybeOwn' : 'other';
}

/** False without a connection. */
export function isOwnGateway({ link, assignsNameSessions }: BridgeState): boolean {
  if (link.phase !== 'open') return false;
  return link.gatewayKind === 'own' || (link.gatewayKind === 'maybeOwn' && !assignsNameSessions);
}
