/**
 * Decides whether the broker accepts new work. It accepts none while it cannot write its journal. While it is stopping,
 * it accepts only steps of running jobs. With less free disk space than `host_reserve_bytes`, it refuses new sessions
 * and new jobs outside sessions. Open sessions continue.
 */
import type { Peer } from './model/peer.js';
import { type Core, type RequestRef, refuse } from './state.js';

/** Refuses a request for new work if the broker cannot accept it now. Returns whether it was refused. */
export function refuseNewWork(core: Core, peer: Peer, request: RequestRef, needsSpace: boolean): boolean {
  if (!core.draining) return refuseUnstorable(core, peer, request, needsSpace);
  refuse(core, peer, request, 'unavailable', 'the broker is stopping', ',"reason":"stopping"');
  return true;
}

/** Refuses a request if the journal cannot be written or, with `needsSpace`, the disk is low. True if refused. */
export function refuseUnstorable(core: Core, peer: Peer, request: RequestRef, needsSpace: boolean): boolean {
  const { degraded, settings, space } = core;
  if (degraded !== null) {
    const code = degraded.code === 'disk_full' ? 'disk_full' : 'unavailable';
    refuse(core, peer, request, code, degraded.message, `,"reason":"${degraded.code}"`);
  } else if (needsSpace && space.low) {
    const text = `${space.freeBytes} bytes are free on the disk of the state directory, ${settings.hostReserveBytes} must stay free`;
    refuse(core, peer, request, 'disk_full', text, ',"reason":"host_reserve"');
  } else return false;
  return true;
}

/** Returns the disk's free and reserved bytes, as the protocol's `space` object. */
export function spaceView(core: Core): { free_bytes: number | null; reserve_bytes: number; low: boolean } {
  return { free_bytes: core.space.freeBytes, reserve_bytes: core.settings.hostReserveBytes, low: core.space.low };
}
