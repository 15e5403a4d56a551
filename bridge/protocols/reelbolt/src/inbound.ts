/**
 * Reads one WebSocket text message and never throws. It ignores unknown fields, reports unknown types as `ignored`, and
 * keeps unknown strings of open sets. The caller decides about a malformed message; the result has the close code of
 * the specification, if it names one.
 *
 * Order of the checks: size of the message, UTF-8, JSON, object, `v`, `type`, `id`, direction, size of the payload, ids
 * of the scope, payload.
 */
import type { z } from 'zod';
import { type Ids, idFault, type PAYLOADS, schemasOf, type TypeOf } from './envelope.js';
import { isId } from './fields.js';
import { MAX_MESSAGE_BYTES, MAX_PAYLOAD_BYTES } from './limits.js';
import { requestIdText } from './llm-messages.js';
import { CLOSE_CODES, type CloseCode, type Direction, ENVELOPE_VERSION, type MessageType, SCOPES } from './names.js';
import { isJsonObject, type JsonObject, memberText, utf8Bytes } from './raw-json.js';

/** The members of a payload whose exact JSON text is kept beside it, and what stands there when one is missing. */
const KEPT_TEXTS = {
  assign: { member: 'spec', as: 'specText', missing: '{}' },
  'op.request': { member: 'args', as: 'argsText', missing: '{}' },
  'op.response': { member: 'result', as: 'resultText', missing: undefined },
} as const;
type KeptText<T> = T extends keyof typeof KEPT_TEXTS
  ? { readonly [K in (typeof KEPT_TEXTS)[T]['as']]: string | (typeof KEPT_TEXTS)[T]['missing'] }
  : unknown;

type Payload<Schemas> = Schemas extends { readonly read: infer S extends z.ZodType } ? z.output<S> : never;

/** The messages of one direction. */
export type MessageOf<D extends Direction> = {
  [T in TypeOf<D>]: Ids<T> &
    KeptText<T> & {
      readonly v: 1;
      readonly type: T;
      readonly id: string;
      readonly payload: Payload<(typeof PAYLOADS)[D][T]>;
    };
}[TypeOf<D>];
export type RunnerMessage = MessageOf<'runnerToGateway'>;
export type GatewayMessage = MessageOf<'gatewayToRunner'>;

/** The readable parts of a malformed message, without secrets. The answer repeats `opId`, so it has its full length. */
export type Remains = {
  readonly type?: string | undefined;
  readonly id?: string | undefined;
  readonly jobId?: string | undefined;
  readonly sessionId?: string | undefined;
  readonly opId?: string | undefined;
  readonly requestId?: string | undefined;
};

export type Malformed = Remains & {
  readonly kind: 'malformed';
  /** For the log. */
  readonly reason: string;
  /** Names the field and the rule, never a value of the message. */
  readonly detail: string;
  /** With `bad_payload`: the first wrong field, as a path within the payload, such as `auth.sig`. */
  readonly field?: string | undefined;
  /** Set when the specification names a close code for this. */
  readonly closeCode: CloseCode | undefined;
};

export type Inbound<D extends Direction> =
  | { readonly kind: 'message'; readonly message: MessageOf<D> }
  | ({ readonly kind: 'ignored'; readonly reason: 'unknown_type' } & Remains)
  | Malformed;

function shortString(value: unknown): string | undefined {
  return typeof value === 'string' && value.length > 0 && value.length <= 256 ? value : undefined;
}

function idOf(value: unknown): string | undefined {
  return isId(value) ? String(value) : undefined;
}

function remainsOf(envelope: JsonObject): Remains {
  const payload = isJsonObject(envelope['payload']) ? envelope['payload'] : {};
  return {
    type: shortString(envelope['type']),
    id: shortString(envelope['id']),
    jobId: idOf(envelope['jobId']),
    sessionId: idOf(envelope['sessionId']),
    opId: typeof payload['opId'] === 'string' && payload['opId'] !== '' ? payload['opId'] : undefined,
    ...('requestId' in payload && { requestId: requestIdText.safeParse(payload['requestId']).data }),
  };
}

function malformed(reason: string, detail: string, remains: Remains = {}, closeCode?: CloseCode): Malformed {
  return { kind: 'malformed', reason, detail, closeCode, ...remains };
}

/** The first fault that a schema found, as "payload.running[2].jobId: Invalid input". Never holds a value. */
export function issueText(error: z.core.$ZodError, root = 'payload'): string {
  const issue = error.issues[0];
  if (issue === undefined) return `${root}: not valid`;
  const path = issue.path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${String(step)}`)).join('');
  return `${root}${path}: ${issue.code === 'unrecognized_keys' ? 'a field the specification does not name' : issue.message}`;
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function textOf(data: string | Uint8Array): { readonly text: string; readonly bytes: number } | Malformed {
  const bytes = typeof data === 'string' ? utf8Bytes(data, MAX_MESSAGE_BYTES) : data.byteLength;
  if (bytes > MAX_MESSAGE_BYTES) {
    const detail = `the message has more than ${MAX_MESSAGE_BYTES} bytes`;
    return malformed('message_too_large', detail, {}, CLOSE_CODES.tooLarge);
  }
  try {
    return { text: typeof data === 'string' ? data : UTF8.decode(data), bytes };
  } catch {
    return malformed('not_utf8', 'the bytes are not UTF-8');
  }
}

function parse(text: string): { readonly envelope: JsonObject } | Malformed {
  let envelope: unknown;
  try {
    envelope = JSON.parse(text);
  } catch {
    return malformed('not_json', 'the text is not JSON');
  }
  return isJsonObject(envelope) ? { envelope } : malformed('not_object', 'the message is not a JSON object');
}

function payloadOf(text: string): string {
  return memberText(text, 'payload') ?? '{}';
}

function keptText(type: MessageType, message: string): Record<string, string | undefined> | undefined {
  if (!(type in KEPT_TEXTS)) return undefined;
  const { member, as, missing } = KEPT_TEXTS[type as keyof typeof KEPT_TEXTS];
  const text = memberText(payloadOf(message), member);
  return { [as]: text === undefined || text === 'null' ? missing : text };
}

function isMessageType(type: string): type is MessageType {
  return Object.hasOwn(SCOPES, type);
}

/**
 * Reads a message that came in `direction`: a runner reads `gatewayToRunner`, a gateway reads `runnerToGateway`. Set the
 * socket's own limit to MAX_MESSAGE_BYTES, so that it buffers no more.
 */
export function readInbound<D extends Direction>(data: string | Uint8Array, direction: D): Inbound<D> {
  const whole = textOf(data);
  if ('kind' in whole) return whole;
  const { text, bytes } = whole;
  const parsed = parse(text);
  if ('kind' in parsed) return parsed;
  const { envelope } = parsed;
  const remains = remainsOf(envelope);
  const { v, type, payload } = envelope;
  if (typeof v !== 'number' || !Number.isInteger(v)) return malformed('bad_envelope', 'v: must be an integer', remains);
  if (v !== ENVELOPE_VERSION) {
    return malformed('unsupported_version', `v: ${v} is not ${ENVELOPE_VERSION}`, remains, CLOSE_CODES.badHello);
  }
  if (typeof type !== 'string' || type === '') return malformed('bad_envelope', 'type: must be a string', remains);
  if (!isMessageType(type)) return { kind: 'ignored', reason: 'unknown_type', ...remains };
  if (remains.id === undefined)
    return malformed('bad_envelope', 'id: must be a string of 1 to 256 characters', remains);
  const schemas = schemasOf(direction, type);
  if (schemas === undefined) return malformed('wrong_direction', `${type} is not sent in this direction`, remains);
  if (!isJsonObject(payload)) return malformed('bad_envelope', 'payload: must be an object', remains);
  if (bytes > MAX_PAYLOAD_BYTES && utf8Bytes(payloadOf(text), MAX_PAYLOAD_BYTES) > MAX_PAYLOAD_BYTES) {
    const detail = `payload: more than ${MAX_PAYLOAD_BYTES} bytes`;
    return malformed('payload_too_large', detail, remains, CLOSE_CODES.tooLarge);
  }
  const fault = idFault(type, envelope['jobId'], envelope['sessionId'] ?? undefined);
  if (fault !== undefined) return malformed(fault.reason, fault.detail, remains);
  const checked = schemas.read.safeParse(payload);
  if (!checked.success) {
    const field = checked.error.issues[0]?.path.join('.');
    return { ...malformed('bad_payload', issueText(checked.error), remains), field };
  }
  const ids = SCOPES[type] === 'connection' ? undefined : { jobId: remains.jobId, sessionId: remains.sessionId };
  const message = { v, type, id: remains.id, ...ids, payload: checked.data, ...keptText(type, text) };
  // PAYLOADS ties each type to its schema. The compiler cannot follow that through a record.
  return { kind: 'message', message: message as unknown as MessageOf<D> };
}
