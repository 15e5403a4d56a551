/** Deprecated wrappers for the heartbeat of a runner without jobs. */
import { readInbound } from './inbound.js';
import { writeOutbound } from './outbound.js';

/** The free slots in such a heartbeat, or undefined for any other message. @deprecated Use `readInbound`. */
export function freeSlotsOfIdle(data: Uint8Array): number | undefined {
  const inbound = readInbound(data, 'runnerToGateway');
  if (inbound.kind !== 'message' || inbound.message.type !== 'heartbeat') return undefined;
  const { freeSlots, running, ended = [] } = inbound.message.payload;
  return running.length + ended.length === 0 ? freeSlots : undefined;
}

/** The reply to it. `id` is a UUID. @deprecated Use `writeOutbound`. */
export function idleHeartbeatAnswer(id: `${string}-${string}-${string}-${string}-${string}`, at: Date): string {
  const payload = { serverTime: at.toISOString(), leases: [] };
  const written = writeOutbound({ type: 'heartbeat', id, payload }, 'gatewayToRunner');
  if (!written.ok) throw new TypeError(written.detail);
  return written.text;
}
