/**
 * Carries JSON values as text, so that `args` and `result` go into messages byte for byte. Parsing them would turn 2^70
 * into 1.1805916207174113e21 and 1.0 into 1.
 */

import { VALUE_LIMITS_EXTENSION } from '../limits.js';
import { checkJson } from './scanner.js';

/** Any JSON value. */
export type JsonValue = null | boolean | number | string | JsonValue[] | JsonObject;
/** A JSON object. */
export type JsonObject = { [key: string]: JsonValue };

const BRAND = Symbol.for('@reelhost/protocol.RawJson');

/** One JSON value as its text. */
export class RawJson {
  readonly text: string;

  /** @throws MalformedJson or RangeError when `text` is not one JSON value that the protocol can carry. */
  constructor(text: string) {
    const excess = checkJson(text, VALUE_LIMITS_EXTENSION);
    if (excess !== undefined) throw new RangeError(`JSON can not be carried: ${excess.replaceAll('_', ' ')}`);
    this.text = text;
  }

  static {
    Object.defineProperty(RawJson.prototype, BRAND, { value: true });
  }

  /**
   * Recognises values from other copies of this package, such as the one in the SDK's tarball. They would otherwise be
   * sent as ordinary objects.
   */
  static [Symbol.hasInstance](value: unknown): boolean {
    return typeof value === 'object' && value !== null && BRAND in value;
  }

  /** Wraps a text without a check, e.g. a part of a checked frame. */
  static trusted(text: string): RawJson {
    const raw = Object.create(RawJson.prototype) as { text: string };
    raw.text = text;
    return raw as RawJson;
  }

  /** Parses the value. Integers beyond 2^53 lose digits, and 1.0 becomes 1. */
  value(): JsonValue {
    return JSON.parse(this.text) as JsonValue;
  }
}

/** Wraps the JSON text of a value, which is then sent unchanged. @throws MalformedJson */
export function raw(text: string): RawJson {
  return new RawJson(text);
}

/** The JSON value null as text. */
export const RAW_NULL: RawJson = RawJson.trusted('null');

/** What `stringify` accepts: a JSON value that may contain {@link RawJson} or undefined at any depth. */
export type Encodable = JsonValue | RawJson | undefined | readonly Encodable[] | { readonly [key: string]: Encodable };

const PLAIN = /^[\w .:/+-]*$/;

const HALF_PAIRS = /\p{Surrogate}/gu;

/**
 * Returns a string as JSON text. An unpaired surrogate is replaced by U+FFFD, because every peer would reject a message
 * that contains one.
 */
export function quote(text: string): string {
  return text.length < 200 && PLAIN.test(text) ? `"${text}"` : JSON.stringify(text.replace(HALF_PAIRS, '\ufffd'));
}

/** Returns a value as JSON text. It writes a {@link RawJson} unchanged, and omits members that are undefined. */
export function stringify(value: Encodable): string {
  if (typeof value === 'string') return quote(value);
  if (value === null || typeof value !== 'object') return JSON.stringify(value ?? null);
  if (value instanceof RawJson) return value.text;
  if (Array.isArray(value)) return `[${value.map(stringify).join(',')}]`;
  let text = '';
  for (const [key, member] of Object.entries(value as { readonly [key: string]: Encodable })) {
    if (member !== undefined) text += `${text === '' ? '' : ','}${quote(key)}:${stringify(member)}`;
  }
  return `{${text}}`;
}
