/**
 * Walks over one JSON text once and checks it against the protocol, without building a value.
 *
 * It checks the grammar (RFC 8259, and no duplicate keys, no half surrogate pairs) and the limits in `JsonLimits`. Bad
 * grammar throws `MalformedJson`. If valid JSON exceeds a limit, the scanner notes it in `excess` and goes on. The
 * caller can then still find the request and reply to it. The caller also checks the UTF-8, if `isAscii` is false.
 *
 * The broker scans every frame. So the scanner never recurses, because the peer chooses the depth, and allocates
 * nothing per value. It reads bytes, which is several times as fast as reading the characters of a string. The scanner
 * appends a zero byte to its copy of the text, which stops each loop without a bounds check.
 */

import { JSON_LIMITS, type JsonLimits } from '../limits.js';
import { decodeString, EMPTY_NAME, grown, hashed, hashOfEscaped, JsonNames } from './names.js';
import { escapeEnd, isOutOfRange, MalformedJson, numberEnd, plainEnd } from './tokens.js';

/** Which limit a well-formed text exceeds. */
export type ExcessReason = 'too_deep' | 'too_many_values' | 'key_too_long' | 'number_out_of_range';

const QUOTE = 34;
const BACKSLASH = 92;
const IN_ARRAY = -1;
/** The size of the reused buffer. A longer text gets its own buffer, which is released after the scan. */
const OWN_BYTES = 65_536;

/**
 * A reusable scanner; one instance serves one text at a time. Its fields use `private`, because `#` fields are slower
 * on this hot path.
 */
class JsonScanner {
  /** The first limit that was exceeded, or undefined. */
  excess: ExcessReason | undefined;
  private readonly own = new Uint8Array(OWN_BYTES + 1);
  private bytes = this.own;
  /** A view of `bytes`, only for a text that is too long for `own`. Such a text often has long strings. */
  private words: DataView | undefined;
  private length = 0;
  private limits: JsonLimits = JSON_LIMITS;
  private values = 0;
  /** All bytes of strings, combined with OR. The highest bit says whether one of them was beyond ASCII. */
  private seen = 0;
  // One entry per open container: IN_ARRAY, or the index of the object's first key in the key stacks.
  private open = new Int32Array(64);
  private depth = 0;
  private readonly names = new JsonNames();
  private keyEscaped = false;

  /** Begins a new text and forgets the last one. */
  begin(text: Uint8Array, limits: JsonLimits): void {
    const { length } = text;
    this.bytes = length > OWN_BYTES ? new Uint8Array(length + 1) : this.own;
    this.words = length > OWN_BYTES ? new DataView(this.bytes.buffer) : undefined;
    this.bytes.set(text);
    this.bytes[length] = 0;
    this.length = length;
    this.limits = limits;
    this.values = 0;
    this.seen = 0;
    this.excess = undefined;
    this.depth = 0;
    this.names.begin(this.bytes);
  }

  /** Releases the last text, so that it can be collected. */
  end(): void {
    this.bytes = this.own;
    this.words = undefined;
    this.names.begin(this.own);
  }

  /** Whether the scanned bytes were all ASCII. */
  get isAscii(): boolean {
    return this.seen < 128;
  }

  /** Returns the index of the first byte from `i` on that is not whitespace. */
  blank(i: number): number {
    const { bytes } = this;
    for (;;) {
      const c = bytes[i];
      if (c === 32 || c === 10 || c === 13 || c === 9) i += 1;
      else return i;
    }
  }

  /** Whether only whitespace follows from `i` on. */
  isEnd(i: number): boolean {
    return this.blank(i) === this.length;
  }

  /**
   * Scans the object whose brace is at `i`, at level 1. Returns the index after the closing brace. `members` gets four
   * indices per member: start and end of the key without its quotes, start and end of the value. The start of a key
   * with escapes is inverted (`~start`).
   */
  object(i: number, members: number[]): number {
    const { bytes } = this;
    this.values = 1;
    this.push(0);
    i = this.blank(i + 1);
    if (bytes[i] === 125) {
      this.depth -= 1;
      return i + 1;
    }
    for (;;) {
      const keyStart = i + 1;
      const keyEnd = this.key(i);
      const escaped = this.keyEscaped;
      const start = this.colon(keyEnd + 1);
      i = this.value(start, 2);
      members.push(escaped ? ~keyStart : keyStart, keyEnd, start, i);
      i = this.blank(i);
      const c = bytes[i];
      if (c === 44) i = this.blank(i + 1);
      else if (c === 125) {
        this.depth -= 1;
        return i + 1;
      } else this.unexpected(i);
    }
  }

  /** Scans the value at `i`, which has nesting level `level`. Returns the index after it. */
  value(i: number, level: number): number {
    const { bytes } = this;
    const { maxDepth, maxValues } = this.limits;
    const floor = this.depth;
    const deepest = maxDepth - level + floor;
    for (;;) {
      // A value begins at i.
      this.values += 1;
      if (this.values > maxValues) this.exceed('too_many_values');
      if (this.depth > deepest) this.exceed('too_deep');
      const c = bytes[i] as number;
      if (c === QUOTE) i = this.string(i + 1) + 1;
      else if (c === 123) {
        i = this.blank(i + 1);
        if (bytes[i] !== 125) {
          this.push(this.names.count);
          i = this.colon(this.key(i) + 1);
          continue;
        }
        i += 1;
      } else if (c === 91) {
        i = this.blank(i + 1);
        if (bytes[i] !== 93) {
          this.push(IN_ARRAY);
          continue;
        }
        i += 1;
      } else if (c === 45 || (c >= 48 && c <= 57)) i = this.number(i);
      else i = this.word(i, c);

      // A value has just ended. Close the arrays and objects that end here, or go to the next member.
      for (;;) {
        if (this.depth === floor) return i;
        let next = bytes[i] as number;
        if (next <= 32) {
          i = this.blank(i);
          next = bytes[i] as number;
        }
        const first = this.open[this.depth - 1] ?? IN_ARRAY;
        if (next === 44) {
          i += 1;
          if ((bytes[i] as number) <= 32) i = this.blank(i);
          if (first !== IN_ARRAY) i = this.colon(this.key(i) + 1);
          break;
        }
        if (next !== (first === IN_ARRAY ? 93 : 125)) this.unexpected(i);
        if (first !== IN_ARRAY) this.names.count = first;
        this.depth -= 1;
        i += 1;
      }
    }
  }

  private push(first: number): void {
    if (this.depth === this.open.length) this.open = grown(this.open);
    this.open[this.depth] = first;
    this.names.open(this.depth);
    this.depth += 1;
  }

  private colon(i: number): number {
    const { bytes } = this;
    if (bytes[i] !== 58) {
      i = this.blank(i);
      if (bytes[i] !== 58) this.unexpected(i);
    }
    i += 1;
    return (bytes[i] as number) <= 32 ? this.blank(i) : i;
  }

  /**
   * Scans the key whose opening quote is at `i`, and throws for a duplicate. Returns the index of its closing quote.
   */
  private key(i: number): number {
    const { bytes } = this;
    if (bytes[i] !== QUOTE) this.unexpected(i);
    const start = i + 1;
    let hash = EMPTY_NAME;
    let end = start;
    let seen = 0;
    let c = bytes[end] as number;
    while (c !== QUOTE && c !== BACKSLASH && c >= 32) {
      hash = hashed(hash, c);
      seen |= c;
      end += 1;
      c = bytes[end] as number;
    }
    this.seen |= seen;
    this.keyEscaped = false;
    if (c !== QUOTE) {
      end = this.string(start);
      this.keyEscaped = true;
      hash = hashOfEscaped(bytes, start, end);
    }
    const { maxKeyBytes } = this.limits;
    if (end - start > maxKeyBytes && Buffer.byteLength(decodeString(bytes, start, end)) > maxKeyBytes) {
      this.exceed('key_too_long');
    }
    const level = this.depth - 1;
    if (!this.names.add(hash, start, end, this.open[level] ?? 0, level))
      throw new MalformedJson('duplicate_key', start);
    return end;
  }

  /** Scans the content of a string from `i` on. Returns the index of the closing quote. */
  private string(i: number): number {
    const { bytes } = this;
    let seen = 0;
    if (this.words !== undefined) i = plainEnd(this.words, i, this.length);
    for (;;) {
      let c = bytes[i] as number;
      while (c !== QUOTE && c !== BACKSLASH && c >= 32) {
        seen |= c;
        i += 1;
        c = bytes[i] as number;
      }
      if (c === QUOTE) break;
      if (c !== BACKSLASH) throw new MalformedJson(i >= this.length ? 'unexpected_end' : 'control_character', i);
      i = escapeEnd(bytes, i, this.length) + 1;
    }
    this.seen |= seen;
    return i;
  }

  private number(i: number): number {
    const end = numberEnd(this.bytes, i, this.length);
    if (isOutOfRange(this.bytes, i, end, this.limits.maxIntegerDigits)) this.exceed('number_out_of_range');
    return end;
  }

  /** Scans the true, false or null that begins with `c` at `i`. */
  private word(i: number, c: number): number {
    const { bytes } = this;
    if (c === 102) {
      if (bytes[i + 1] !== 97 || bytes[i + 2] !== 108 || bytes[i + 3] !== 115 || bytes[i + 4] !== 101)
        this.unexpected(i);
      return i + 5;
    }
    const isTrue = c === 116 && bytes[i + 1] === 114 && bytes[i + 2] === 117 && bytes[i + 3] === 101;
    const isNull = c === 110 && bytes[i + 1] === 117 && bytes[i + 2] === 108 && bytes[i + 3] === 108;
    if (!isTrue && !isNull) this.unexpected(i);
    return i + 4;
  }

  private exceed(reason: ExcessReason): void {
    if (this.excess === undefined) this.excess = reason;
  }

  private unexpected(i: number): never {
    throw new MalformedJson(i >= this.length ? 'unexpected_end' : 'unexpected_character', i);
  }
}

/** The process's only scanner. Sharing it is safe, because no other code runs during a scan. */
export const SCANNER: JsonScanner = new JsonScanner();

/**
 * Checks that `text` is one JSON value, with optional whitespace around it. Returns the first of `limits` that it
 * exceeds, or undefined.
 * @throws MalformedJson if the text is not JSON
 */
export function checkJson(text: string, limits: JsonLimits): ExcessReason | undefined {
  SCANNER.begin(Buffer.from(text), limits);
  try {
    const end = SCANNER.value(SCANNER.blank(0), 1);
    if (!SCANNER.isEnd(end)) throw new MalformedJson('trailing_data', SCANNER.blank(end));
    return SCANNER.excess;
  } finally {
    SCANNER.end();
  }
}
