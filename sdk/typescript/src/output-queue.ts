/**
 * Buffers the output of one execution on its way to the broker. One batch is in flight at a time, and what is printed
 * meanwhile forms the next. Chunks stay until the broker has accepted them, so a reconnect loses nothing.
 *
 * Printing never blocks a handler. If the unsent output exceeds `MAX_UNSENT_BYTES`, chunks are dropped from its middle,
 * and the broker detects the gap from the offsets of the remaining chunks.
 */

export type OutputStream = 'stdout' | 'stderr';

export interface OutputChunk {
  readonly stream: OutputStream;
  readonly offset: number;
  /** The chunk's bytes. Only the first `length` of them are valid. */
  buffer: Buffer;
  length: number;
}

/** Holds the broker's default `max_output_bytes` and the chunks' overhead, so a burst within that limit stays whole. */
export const MAX_UNSENT_BYTES = 65 * 1024 ** 2;
/** The batch in flight counts towards that limit, but leaves at least this much room for the latest output. */
const MIN_ROOM_BYTES = 4 * 1024 ** 2;
/** The size of a chunk, which in base64 fits into the smallest frame limit that a broker may have. */
const CHUNK_BYTES = 32_768;
/** The memory that each chunk is assumed to need in addition to its bytes. */
const OVERHEAD_BYTES = 256;

export class OutputQueue {
  /** The request id of the last message in flight. */
  awaited: string | undefined;
  #sent: OutputChunk[] = [];
  #unsent: OutputChunk[] = [];
  #unsentBytes = 0;
  #sentBytes = 0;
  #offset = 0;

  add(stream: OutputStream, bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      let chunk = this.#unsent.at(-1);
      if (chunk?.stream !== stream || chunk.length === CHUNK_BYTES) {
        chunk = { stream, offset: this.#offset, buffer: Buffer.alloc(0), length: 0 };
        this.#unsent.push(chunk);
        this.#unsentBytes += OVERHEAD_BYTES;
      }
      const part = bytes.subarray(at, at + CHUNK_BYTES - chunk.length);
      const length = chunk.length + part.length;
      if (length > chunk.buffer.length) chunk.buffer = Buffer.concat([chunk.buffer], Math.min(2 * length, CHUNK_BYTES));
      chunk.buffer.set(part, chunk.length);
      chunk.length = length;
      at += part.length;
      this.#offset += part.length;
      this.#unsentBytes += part.length;
      while (this.#unsentBytes > Math.max(MAX_UNSENT_BYTES - this.#sentBytes, MIN_ROOM_BYTES)) {
        const quarter = this.#unsent.length >> 2;
        this.#unsentBytes -= weightOf(this.#unsent.splice(quarter, quarter));
      }
    }
  }

  /** The chunks to send now. */
  take(): OutputChunk[] {
    const chunks = this.#unsent;
    this.#sent = this.#sent.concat(chunks);
    this.#sentBytes += this.#unsentBytes;
    [this.#unsent, this.#unsentBytes] = [[], 0];
    return chunks;
  }

  /** Discards the sent chunks, once the broker has answered them all. */
  answered(): void {
    [this.#sent, this.#sentBytes, this.awaited] = [[], 0, undefined];
  }

  /** Queues the chunks in flight again, after the connection has ended. */
  rewind(): void {
    this.#unsent = this.#sent.concat(this.#unsent);
    this.#unsentBytes = weightOf(this.#unsent);
    this.answered();
  }
}

function weightOf(chunks: readonly OutputChunk[]): number {
  return chunks.reduce((sum, { length }) => sum + length + OVERHEAD_BYTES, 0);
}
