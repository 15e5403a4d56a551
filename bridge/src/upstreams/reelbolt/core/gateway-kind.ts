/**
 * Distinguishes reelhost's own gateway from others, because they end a job differently. Up to 0.2.0, reelhost's gateway
 * waits for `complete` after the `close` op. At ReelBolt's gateway, that `complete` stores a result that its engine
 * cannot read.
 *
 * Since 0.4.0, reelhost's gateway names itself in `welcome.software`. Its earlier releases are recognised by two signs:
 * they write `welcome.serverTime` with milliseconds, and never name the session in `assign`. ReelBolt's gateway does
 * the opposite of both.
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
