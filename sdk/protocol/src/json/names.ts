/**
 * Detects duplicate member names in JSON objects while the scanner reads a text.
 *
 * Names are compared by their hashes first, with a linear search in a small object and a hash table in a large one.
 * Each process seeds the hash randomly, so a peer cannot choose names that collide. A frame may have half a million
 * names, so a name is decoded into a string only if two hashes are equal.
 */

/** An object with more names than this uses a hash table. */
const LINEAR_NAMES = 12;
const FIRST_SLOTS = 64;
/** The largest stack of names that is reused for the next text. A larger one is released after its scan. */
const KEPT_NAMES = 4096;
const SEED = (Math.random() * 2 ** 32) | 0;
const FACTOR = (Math.random() * 2 ** 30) | 0x40000001;

/** The hash of a name with no bytes. */
export const EMPTY_NAME: number = SEED;

/** Extends a name's hash by one byte. */
export function hashed(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, FACTOR);
}

/** Maps the letter of an escape such as `\n` to its character code. Any other escaped character stands for itself. */
const ESCAPES: Readonly<Record<number, number>> = { 98: 8, 102: 12, 110: 10, 114: 13, 116: 9 };

/** Hashes a name that contains escapes, which must be valid. The result is the hash of the unescaped name. */
export function hashOfEscaped(bytes: Uint8Array, start: number, end: number): number {
  let hash = EMPTY_NAME;
  for (let i = start; i < end; i += 1) {
    const c = bytes[i] ?? 0;
    const letter = bytes[i + 1] ?? 0;
    if (c !== 92) hash = hashed(hash, c);
    else if (letter !== 117) {
      hash = hashed(hash, ESCAPES[letter] ?? letter);
      i += 1;
    } else {
      let code = hexAt(bytes, i + 2);
      i += 5;
      if (code >= 0xd800 && code < 0xdc00) {
        code = 0x10000 + ((code - 0xd800) << 10) + hexAt(bytes, i + 3) - 0xdc00;
        i += 6;
      }
      hash = hashOfCode(hash, code);
    }
  }
  return hash;
}

function hexAt(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let i = at; i < at + 4; i += 1) {
    const c = bytes[i] ?? 0;
    value = value * 16 + (c <= 57 ? c - 48 : (c | 32) - 87);
  }
  return value;
}

/** Extends a hash by the UTF-8 bytes of a code point. */
function hashOfCode(hash: number, code: number): number {
  if (code < 0x80) return hashed(hash, code);
  const last = 0x80 | (code & 63);
  if (code < 0x800) return hashed(hashed(hash, 0xc0 | (code >> 6)), last);
  const third = 0x80 | ((code >> 6) & 63);
  if (code < 0x10000) return hashed(hashed(hashed(hash, 0xe0 | (code >> 12)), third), last);
  return hashed(hashed(hashed(hashed(hash, 0xf0 | (code >> 18)), 0x80 | ((code >> 12) & 63)), third), last);
}

/** Returns a copy of the stack with twice the capacity. */
export function grown(stack: Int32Array<ArrayBuffer>): Int32Array<ArrayBuffer> {
  const larger = new Int32Array(stack.length * 2);
  larger.set(stack);
  return larger;
}

/**
 * A stack of the member names of all open objects. The names of one object are adjacent, because a nested object closes
 * before the outer object's next name.
 */
export class JsonNames {
  /** The number of names on the stack. */
  count = 0;
  private bytes: Uint8Array = new Uint8Array(0);
  private hashes = new Int32Array(FIRST_SLOTS);
  private starts = new Int32Array(FIRST_SLOTS);
  private ends = new Int32Array(FIRST_SLOTS);
  /** The hash table of each open object that has many names, by nesting depth. An entry holds a name's index plus 1. */
  private readonly tables: (Int32Array<ArrayBuffer> | undefined)[] = [];

  /** Begins a new text. */
  begin(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.count = 0;
    if (this.tables.length > 0) this.tables.length = 0;
    if (this.hashes.length <= KEPT_NAMES) return;
    this.hashes = new Int32Array(FIRST_SLOTS);
    this.starts = new Int32Array(FIRST_SLOTS);
    this.ends = new Int32Array(FIRST_SLOTS);
  }

  /** Discards the table of the previous object at this depth. Call it when an object or array opens. */
  open(depth: number): void {
    if (this.tables.length > depth) this.tables[depth] = undefined;
  }

  /**
   * Adds the name in the bytes from `start` to `end` to the object at `depth`. `first` is the stack index of that
   * object's first name. Returns false if the object already has the name.
   */
  add(hash: number, start: number, end: number, first: number, depth: number): boolean {
    const { hashes, count } = this;
    if (count - first < LINEAR_NAMES) {
      for (let at = first; at < count; at += 1) if (hashes[at] === hash && this.isSame(at, start, end)) return false;
    } else if (this.isInTable(hash, start, end, first, depth)) return false;
    if (count === hashes.length) {
      this.hashes = grown(hashes);
      this.starts = grown(this.starts);
      this.ends = grown(this.ends);
    }
    this.hashes[count] = hash;
    this.starts[count] = start;
    this.ends[count] = end;
    this.count = count + 1;
    return true;
  }

  /**
   * Whether the object's hash table contains this name. If not, this reserves a slot, and the caller must then add the
   * name.
   */
  private isInTable(hash: number, start: number, end: number, first: number, depth: number): boolean {
    const { hashes, count } = this;
    let table = this.tables[depth];
    if (table === undefined || (count - first) * 2 >= table.length) {
      table = new Int32Array(table === undefined ? FIRST_SLOTS : table.length * 2);
      while (this.tables.length < depth) this.tables.push(undefined);
      this.tables[depth] = table;
      for (let at = first; at < count; at += 1) {
        let slot = slotOf(hashes[at] ?? 0, table.length);
        while (table[slot] !== 0) slot = (slot + 1) & (table.length - 1);
        table[slot] = at + 1;
      }
    }
    let slot = slotOf(hash, table.length);
    for (let at = table[slot] ?? 0; at !== 0; at = table[slot] ?? 0) {
      if (hashes[at - 1] === hash && this.isSame(at - 1, start, end)) return true;
      slot = (slot + 1) & (table.length - 1);
    }
    table[slot] = count + 1;
    return false;
  }

  private isSame(at: number, start: number, end: number): boolean {
    return decodeString(this.bytes, this.starts[at] ?? 0, this.ends[at] ?? 0) === decodeString(this.bytes, start, end);
  }
}

/**
 * Maps a hash to a table slot. It uses the upper bits, because they depend on every byte. `slots` is a power of two.
 */
function slotOf(hash: number, slots: number): number {
  return Math.imul(hash, 0x9e3779b1) >>> (Math.clz32(slots) + 1);
}

/** Decodes the content of a JSON string, including its escapes. The range excludes the quotes. */
export function decodeString(bytes: Uint8Array, start: number, end: number): string {
  const piece = Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start).toString('utf8');
  return piece.includes('\\') ? (JSON.parse(`"${piece}"`) as string) : piece;
}
