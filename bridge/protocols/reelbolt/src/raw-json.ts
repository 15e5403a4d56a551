/**
 * JSON as text. Op arguments and results pass through a runner byte for byte, so 2^70, 1.0 and the order of keys stay
 * as they are. They are cut out of one message and put into another, never serialized again.
 *
 * The scanner reads only text that `JSON.parse` has accepted. It finds boundaries and does not validate. Nesting is a
 * counter, so depth costs nothing.
 */

export type JsonObject = { [key: string]: unknown };

/** One JSON value as text, checked at construction. Outbound messages accept it for `args`, `spec` and `result`. */
export class RawJson {
  readonly text: string;

  /** @throws SyntaxError when `text` is not exactly one JSON value. */
  constructor(text: string) {
    JSON.parse(text);
    this.text = text;
  }
}

export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/** Index just after the string that opens at `at`. */
export function stringEnd(text: string, at: number): number {
  let close = at;
  for (;;) {
    close = text.indexOf('"', close + 1);
    if (close < 0) throw new SyntaxError('the text is not JSON: a string has no end');
    let slashes = 0;
    while (text.charCodeAt(close - 1 - slashes) === BACKSLASH) slashes += 1;
    if (slashes % 2 === 0) return close + 1;
  }
}

/** Index of the first character from `at` on that is not white space. */
export function skipSpace(text: string, at: number): number {
  let next = at;
  while (next < text.length && text.charCodeAt(next) <= 0x20) next += 1;
  return next;
}

/**
 * The text of the member `key` of the object `text`, exactly as written. Undefined if it is missing. The last of repeated
 * keys counts, as for `JSON.parse`.
 */
export function memberText(text: string, key: string): string | undefined {
  const span = memberSpan(text, key);
  return span && text.slice(...span).trim();
}

/** Where {@link memberText} stands in `text`, with the white space around it. */
export function memberSpan(text: string, key: string): [start: number, end: number] | undefined {
  let found: [number, number] | undefined;
  let depth = 0;
  let name = '';
  /** Where the value of the present member begins, or -1 before its colon. */
  let start = -1;
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) {
      const end = stringEnd(text, at);
      if (depth === 1 && start < 0) name = text.slice(at, end);
      at = end - 1;
    } else if (code === 0x7b || code === 0x5b) depth += 1;
    else if (code === 0x3a && depth === 1) start = at + 1;
    else if (code === 0x2c || code === 0x7d || code === 0x5d) {
      if (depth === 1 && start >= 0) {
        if ((name.includes('\\') ? JSON.parse(name) : name.slice(1, -1)) === key) found = [start, at];
        start = -1;
      }
      if (code !== 0x2c) depth -= 1;
    }
  }
  return found;
}

/** Serializes an object whose own members may be RawJson. @throws TypeError or RangeError as JSON.stringify does */
export function stringifyWithRaw(value: JsonObject): string {
  const members: string[] = [];
  for (const [key, member] of Object.entries(value)) {
    if (member === undefined) continue;
    const text = member instanceof RawJson ? member.text : JSON.stringify(member);
    if (text !== undefined) members.push(`${JSON.stringify(key)}:${text}`);
  }
  return `{${members.join(',')}}`;
}

const UTF8 = new TextEncoder();
/** Texts are measured piece by piece in here, so that none is copied whole. */
const SCRATCH = new Uint8Array(65_536);

/** Size of `text` in UTF-8 bytes. With `limit` the result is exact only up to that limit. */
export function utf8Bytes(text: string, limit = Number.POSITIVE_INFINITY): number {
  if (text.length > limit) return text.length;
  let bytes = 0;
  for (let at = 0; at < text.length; ) {
    // The last character never fits, so no surrogate pair is cut.
    const { read, written } = UTF8.encodeInto(text.slice(at, at + SCRATCH.length + 1), SCRATCH);
    at += read;
    bytes += written;
  }
  return bytes;
}
