/**
 * Distinguishes reelhost's own gateway, which names itself in `welcome.software`, from others. Only the former knows
 * our extensions, and can use a `complete` that follows the `close` op at once. At ReelBolt's gateway, that `complete`
 * stores a result that its engine cannot read.
 */
import type { Welcome } from '@reelhost/reelbolt-protocol';
import { GATEWAY_SOFTWARE } from '@reelhost/reelbolt-protocol/internal';
import type { BridgeState, OpenLink } from './state.js';

export function gatewayKindOf({ software }: Welcome): OpenLink['gatewayKind'] {
  return software === GATEWAY_SOFTWARE ? 'own' : 'other';
}

/** Whether the bridge is connected to a reelhost gateway. */
export function isOwnGateway({ link }: BridgeState): boolean {
  return link.phase === 'open' && link.gatewayKind === 'own';
}
