import { alignEnd, alignStart, HeadBuffer, TailBuffer } from '@reelhost/session-ops/core/output-tail';

/** Keeps the beginning and the end of a stream: the first error and the last one. */
export class OutputEnds {
  readonly #head: HeadBuffer;
  readonly #tail: TailBuffer;

  constructor(limit: number) {
    this.#head = new HeadBuffer(limit / 2);
    this.#tail = new TailBuffer(limit / 2);
  }

  feed(chunk: Uint8Array): void {
    this.#head.feed(chunk);
    this.#tail.feed(chunk);
  }

  /** Bytes that are missing in the middle. */
  get missing(): number {
    return Math.max(0, this.#head.total - this.#head.limit - this.#tail.limit);
  }

  get truncated(): boolean {
    return this.missing > 0;
  }

  text(): string {
    const [head, tail] = [this.#head.bytes(), this.#tail.bytes()];
    if (!this.truncated) {
      const rest = tail.subarray(head.length + tail.length - this.#head.total);
      return Buffer.concat([head, rest]).toString('utf8');
    }
    const [first, last] = [alignEnd(head), alignStart(tail)].map((bytes) => Buffer.from(bytes).toString('utf8'));
    return `${first}\n[${this.missing} bytes left out]\n${last}`;
  }
}
