/**
 * Tells reelhost's own gateway from others. Ours up to 0.2.0 waits for `complete` after `close`; at ReelBolt's the same
 * message stores a result that its engine cannot read.
 *
 * Neither names itself, so two habits decide: ours writes `welcome.serverTime` with milliseconds and never names the
 * session in `assign`. ReelBolt's does the opposite of both.
 */
import type { BridgeState } from './state.js';

export function hasMilliseconds(serverTime: string): boolean {
  return /\.\d{3}Z$/.test(serverTime);
}

/** False without a connection. */
export function isOwnGateway({ link, assignsNameSessions }: BridgeState): boolean {
  return link.phase === 'open' && link.hasMilliseconds && !assignsNameSessions;
}
