/** `readInbound` with the size of the message and a closed set of reasons. */
import * as current from '@reelhost/reelbolt-protocol';
import { utf8Bytes } from './text.js';

export type MalformedReason =
  | 'message_too_large'
  | 'not_utf8'
  | 'not_json'
  | 'not_object'
  | 'bad_envelope'
  | 'unsupported_version'
  | 'wrong_direction'
  | 'payload_too_large'
  | 'missing_job_id'
  | 'missing_session_id'
  | 'bad_payload';
export type Remains = Pick<current.Malformed, 'type' | 'id' | 'jobId' | 'sessionId' | 'opId'>;
export type Malformed = current.Malformed & { readonly reason: MalformedReason };
export type MessageOf<D extends current.Direction> = D extends 'gatewayToRunner'
  ? current.GatewayMessage
  : current.RunnerMessage;
export type Inbound<D extends current.Direction> =
  | { readonly kind: 'message'; readonly message: MessageOf<D>; readonly bytes: number }
  | ({ readonly kind: 'ignored'; readonly reason: 'unknown_type' } & Remains)
  | Malformed;

export function readInbound<D extends current.Direction>(data: string | Uint8Array, direction: D): Inbound<D> {
  const read = current.readInbound(data, direction);
  if (read.kind !== 'message') return read as Inbound<D>;
  const bytes = typeof data === 'string' ? utf8Bytes(data) : data.byteLength;
  return { kind: 'message', message: read.message as unknown as MessageOf<D>, bytes };
}
