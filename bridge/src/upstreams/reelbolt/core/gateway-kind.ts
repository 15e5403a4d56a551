/**
 * Distinguishes reelhost's own gateway from others. Up to 0.2.0, reelhost's waits for `complete` after `close`, while
 * at ReelBolt's the same message stores a result that its engine cannot read.
 *
 * Since 0.4.0, reelhost's gateway names itself in `welcome.software`. Its earlier releases are recognised by two signs:
 * they write `welcome.serverTime` with milliseconds, and never name the session in `assign`. ReelBolt's does the
 * opposite of both.
 */
import type { Welcome } from '@reelhost/reelbolt-protocol';
import { GATEWAY_SOFTWARE } from '@reelhost/reelbolt-protocol/internal';
import type { BridgeState, OpenLink } from './state.js';

export function gatewayKindOf({ software, serverTime }: Welcome): OpenLink['gatewayKind'] {
  if (software !== undefined) return software === GATEWAY_SOFTWARE ? 'own' : 'other';
  return /\.\d{3}Z$/.test(serverTime) ? 'maybeOwn' : 'other';
}

/** Whether the bridge is connected to a reelhost gateway. */
export function isOwnGateway({ link, assignsNameSessions }: BridgeState): boolean {
  if (link.phase !== 'open') return false;
  return link.gatewayKind === 'own' || (link.gatewayKind === 'maybeOwn' && !assignsNameSessions);
}
