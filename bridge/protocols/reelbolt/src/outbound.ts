/**
 * Writes one message, strictly. It refuses unknown fields, values that we may not send, missing ids and payloads over 4
 * MiB. A refusal is a return value: the sender must decide what to send instead.
 */
import type { z } from 'zod';
import { type Ids, idFault, type PAYLOADS, schemasOf, type TypeOf } from './envelope.js';
import { isName } from './fields.js';
import { issueText } from './inbound.js';
import { MAX_PAYLOAD_BYTES } from './limits.js';
import { type Direction, ENVELOPE_VERSION, SCOPES } from './names.js';
import { isJsonObject, type JsonObject, RawJson, stringifyWithRaw, utf8Bytes } from './raw-json.js';

/** The members of a payload that may be {@link RawJson}. */
const TEXT_MEMBERS = ['args', 'spec', 'result'] as const;
type WithTexts<P> = P extends unknown
  ? { [K in keyof P]: K extends (typeof TEXT_MEMBERS)[number] ? P[K] | RawJson : P[K] }
  : never;
type Payload<Schemas> = Schemas extends { readonly write: infer S extends z.ZodType } ? WithTexts<z.input<S>> : never;

/** The messages of one direction. Each needs a new id, but accept and reject carry the id of the assign they answer. */
export type DraftOf<D extends Direction> = {
  [T in TypeOf<D>]: Ids<T> & {
    readonly type: T;
    readonly id: string;
    readonly payload: Payload<(typeof PAYLOADS)[D][T]>;
  };
}[TypeOf<D>];
export type RunnerDraft = DraftOf<'runnerToGateway'>;
export type GatewayDraft = DraftOf<'gatewayToRunner'>;

/** The text to send, or why it cannot be sent. `detail` names fields and rules, never a value. */
export type Written =
  | { readonly ok: true; readonly text: string; readonly payloadBytes: number }
  | { readonly ok: false; readonly reason: 'bad_message'; readonly detail: string }
  | {
      readonly ok: false;
      readonly reason: 'payload_too_large';
      readonly detail: string;
      readonly payloadBytes: number;
    };

function bad(detail: string): Written {
  return { ok: false, reason: 'bad_message', detail };
}

/** The payload with an empty object in place of each raw member. The schema checks its kind, not its content. */
function schemaView(payload: JsonObject): JsonObject | string {
  const view: JsonObject = {};
  for (const [key, value] of Object.entries(payload)) {
    if (value === undefined) continue;
    if (!(value instanceof RawJson)) view[key] = value;
    else if (!TEXT_MEMBERS.some((member) => member === key)) return `payload.${key}: must not be raw JSON`;
    else if (value.text.trimStart()[0] !== '{') return `payload.${key}: must be an object`;
    else view[key] = {};
  }
  return view;
}

/** Writes a message that goes out in `direction`. `args`, `spec` and `result` may be RawJson: written byte for byte. */
export function writeOutbound<D extends Direction>(draft: DraftOf<D>, direction: D): Written {
  const { type, id, jobId, sessionId, payload } = draft as Partial<Ids<'op.response'>> & RunnerDraft;
  const schemas = schemasOf(direction, type);
  if (schemas === undefined) return bad(`${type} is not sent in this direction`);
  if (!isName(id)) return bad('id: must be a string of 1 to 256 characters');
  if (SCOPES[type] === 'connection' && (jobId !== undefined || sessionId !== undefined)) {
    return bad(`${type} is connection-scoped: it has no jobId and no sessionId`);
  }
  const fault = idFault(type, jobId, sessionId);
  if (fault !== undefined) return bad(fault.detail);
  if (!isJsonObject(payload)) return bad('payload: must be an object');
  const view = schemaView(payload);
  if (typeof view === 'string') return bad(view);
  const checked = schemas.write.safeParse(view);
  if (!checked.success) return bad(issueText(checked.error));
  let payloadText: string;
  try {
    payloadText = stringifyWithRaw(payload);
  } catch {
    return bad('payload: cannot be written as JSON');
  }
  const payloadBytes = utf8Bytes(payloadText, MAX_PAYLOAD_BYTES);
  if (payloadBytes > MAX_PAYLOAD_BYTES) {
    const detail = `payload: ${payloadBytes} bytes or more, ${MAX_PAYLOAD_BYTES} are allowed`;
    return { ok: false, reason: 'payload_too_large', detail, payloadBytes };
  }
  const head = JSON.stringify({ v: ENVELOPE_VERSION, type, id, jobId, sessionId });
  return { ok: true, text: `${head.slice(0, -1)},"payload":${payloadText}}`, payloadBytes };
}
