/** Writes messages as JSON text. {@link RawJson} values (`args`, `result`, `details`) are written unchanged. */
import type { WireError } from './broker-messages.js';
import type { ErrorCode } from './error-codes.js';
import { type Encodable, quote, RawJson, stringify } from './json/raw.js';

/**
 * The fields of a message other than `version`, `type` and `request_id`. A {@link RawJson} value is written unchanged,
 * and a field whose value is undefined is omitted.
 */
export type MessageFields = { readonly [key: string]: Encodable };

/** Any message as JSON text. */
export function encode(type: string, requestId: string | undefined, fields: MessageFields = {}): string {
  let text = `{"version":1,"type":${quote(type)}`;
  if (requestId !== undefined) text += `,"request_id":${quote(requestId)}`;
  for (const key in fields) {
    const value = fields[key];
    if (value !== undefined) text += `,${quote(key)}:${value instanceof RawJson ? value.text : stringify(value)}`;
  }
  return `${text}}`;
}

/** Returns an `error` message as JSON text. An error without a request id is the last message on its connection. */
export function encodeError(
  requestId: string | undefined,
  code: ErrorCode,
  more: Omit<WireError, 'code'> = {},
): string {
  return encode('error', requestId, { error: { code, ...more } as unknown as Encodable });
}
