import { alignEnd, alignStart, HeadBuffer, TailBuffer } from '@reelhost/session-ops/core/output-tail';

/** Keeps the beginning and the end of a stream, which usually hold the first error and the last one. */
export class OutputEnds {
  readonly #head: HeadBuffer;
  readonly #tail: TailBuffer;

  constructor(limit: number) {
    this.#head = new HeadBuffer(Math.floor(limit / 2));
    this.#tail = new TailBuffer(this.#head.limit);
  }

  feed(chunk: Uint8Array): void {
    this.#head.feed(chunk);
    this.#tail.feed(chunk);
  }

  /** The number of bytes fed so far. */
  get total(): number {
    return this.#head.total;
  }

  get truncated(): boolean {
    return this.total > 2 * this.#head.limit;
  }

  /** Returns the kept text, with a marker where bytes are omitted. `limit` shortens it further. */
  text(limit: number = 2 * this.#head.limit): string {
    const [head, tail] = [this.#head.bytes(), this.#tail.bytes()];
    const half = Math.min(Math.floor(limit / 2), this.#head.limit);
    if (this.total <= 2 * half)
      return Buffer.concat([head, tail.subarray(head.length + tail.length - this.total)]).toString('utf8');
    const [first, last] = [alignEnd(head.subarray(0, half)), alignStart(tail.subarray(tail.length - half))];
    return `${Buffer.from(first)}\n[${this.total - 2 * half} bytes left out]\n${Buffer.from(last)}`;
  }

  /**
   * Returns as much of the kept text as fits into `jsonBytes` when written as JSON, where escaping can turn one byte
   * into six. The marker for omitted bytes is never cut.
   */
  within(jsonBytes: number): { readonly text: string; readonly truncated: boolean } {
    for (let half = Math.min(Math.ceil(this.total / 2), this.#head.limit); ; ) {
      const text = this.text(2 * half);
      const size = Buffer.byteLength(JSON.stringify(text));
      if (size <= jsonBytes || half === 0) return { text, truncated: this.total > 2 * half };
      half = Math.floor(half * 0.95 * (Math.max(0, jsonBytes) / size));
    }
  }
}
