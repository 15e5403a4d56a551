/**
 * Keeps the beginning or the end of a byte stream in bounded memory and gives it out as text. A cut never falls inside
 * a UTF-8 character; bytes that are not UTF-8 become U+FFFD.
 */

/** Keeps the last `limit` bytes of what is fed. Memory: at most twice the limit. */
export class TailBuffer {
  #chunks: Uint8Array[] = [];
  #held = 0;
  /** The total number of bytes fed so far. */
  total = 0;

  constructor(readonly limit: number) {}

  feed(chunk: Uint8Array): void {
    this.total += chunk.length;
    // Copy the bytes, because a view, such as a `Buffer`'s `slice`, would keep the whole chunk alive.
    this.#chunks.push(new Uint8Array(chunk.subarray(Math.max(0, chunk.length - this.limit))));
    this.#held += Math.min(chunk.length, this.limit);
    if (this.#held > this.limit * 2 || this.#chunks.length > 1024) {
      const kept = this.bytes();
      this.#chunks = [kept];
      this.#held = kept.length;
    }
  }

  bytes(): Uint8Array {
    const all = join(this.#chunks);
    return all.length > this.limit ? all.slice(all.length - this.limit) : all;
  }

  get truncated(): boolean {
    return this.total > this.limit;
  }
}

/** Keeps the first `limit` bytes of what is fed and counts the rest. */
export class HeadBuffer {
  #chunks: Uint8Array[] = [];
  #held = 0;
  /** The total number of bytes fed so far. */
  total = 0;

  constructor(readonly limit: number) {}

  feed(chunk: Uint8Array): void {
    this.total += chunk.length;
    const capacity = this.limit - this.#held;
    if (capacity <= 0) return;
    const part = chunk.slice(0, capacity);
    this.#chunks.push(part);
    this.#held += part.length;
  }

  bytes(): Uint8Array {
    if (this.#chunks.length > 1) this.#chunks = [join(this.#chunks)];
    return this.#chunks[0] ?? new Uint8Array(0);
  }

  get truncated(): boolean {
    return this.total > this.limit;
  }
}

/** Drops up to three UTF-8 continuation bytes from the front, where a cut has split a character. */
export function alignStart(bytes: Uint8Array): Uint8Array {
  let from = 0;
  while (from < 3 && from < bytes.length && ((bytes[from] ?? 0) & 0xc0) === 0x80) from += 1;
  return bytes.subarray(from);
}

/** Drops an unfinished UTF-8 character, of up to three bytes, from the end of bytes that were cut off. */
export function alignEnd(bytes: Uint8Array): Uint8Array {
  for (let back = 1; back <= 3 && back <= bytes.length; back += 1) {
    const byte = bytes[bytes.length - back] ?? 0;
    if ((byte & 0xc0) === 0x80) continue;
    const needs = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : byte >= 0xc0 ? 2 : 1;
    return needs > back ? bytes.subarray(0, bytes.length - back) : bytes;
  }
  return bytes;
}

/**
 * Rewrites the real paths in a text as paths relative to the session's folders (`roots`), so `<root>/a.mp4` becomes
 * `a.mp4`, and `<root>` becomes `.`. The longest folder is replaced first. A match in the middle of something longer,
 * such as `https://host/session/1`, is left alone.
 */
export function relativePaths(text: string, roots: readonly string[]): string {
  const longestFirst = [...roots].filter((each) => each.length > 1).sort((a, b) => b.length - a.length);
  return longestFirst.reduce(withoutRoot, text);
}

function withoutRoot(text: string, root: string): string {
  let out = '';
  let copied = 0;
  for (let at = text.indexOf(root); at >= 0; at = text.indexOf(root, Math.max(at + 1, copied))) {
    const end = at + root.length;
    if (inName(text[at - 1]) || inName(text[end])) continue;
    const isFolder = text[end] === '/';
    out += text.slice(copied, at) + (isFolder ? '' : '.');
    copied = isFolder ? end + 1 : end;
  }
  return out + text.slice(copied);
}

function inName(character: string | undefined): boolean {
  return character !== undefined && /[\w.-]/.test(character);
}

function join(chunks: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const chunk of chunks) length += chunk.length;
  const out = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    out.set(chunk, at);
    at += chunk.length;
  }
  return out;
}
