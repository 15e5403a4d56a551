/**
 * Writes a download to its file and hashes it. A resumed download appends the bodies of several responses to the same
 * file and the same hash.
 */
import { type Readable, Transform, type TransformCallback, Writable } from 'node:stream';
import { finished, pipeline } from 'node:stream/promises';
import type { IncomingFile } from '../session/session-files.js';
import { type ContentHash, createContentHash } from './content-hash.js';

/** How many bytes may be buffered for the disk. They are written in one call. */
const BATCH_BYTES = 1 << 20;
/** Pieces of a response body below this size are merged into one buffer before they are written. */
const SMALL_BYTES = 4096;
/** How many small pieces are merged before the download yields to the event loop. */
const SMALL_PER_TURN = 4096;
/** How many written batches may wait for the hash. */
const MAX_UNHASHED = 4;

export class PartialFile {
  /** Bytes accepted so far. The next response must begin here. */
  bytes = 0;
  readonly #inlet = new Joined();
  readonly #hash: ContentHash;
  readonly #written: Promise<void>;

  /** `onBytes` may reject to end the download. */
  constructor(
    private readonly file: IncomingFile,
    readonly totalBytes: number | undefined,
    signal: AbortSignal,
    onBytes: (bytes: number) => Promise<void>,
  ) {
    this.#hash = createContentHash(totalBytes);
    this.#written = pipeline(this.#inlet, new HashedFile(file, this.#hash, onBytes), { signal });
    this.#written.catch(() => undefined);
  }

  /** False once a write has failed. A broken response leaves the file usable. */
  get isUsable(): boolean {
    return this.#inlet.writable;
  }

  async append(response: Readable): Promise<void> {
    const count = (piece: Buffer): void => {
      this.bytes += piece.length;
    };
    response.on('data', count).pipe(this.#inlet, { end: false });
    try {
      await Promise.race([this.#written, finished(response)]);
    } finally {
      response.off('data', count).unpipe(this.#inlet);
    }
  }

  /** Waits for the last write. @returns the SHA-256 */
  async end(): Promise<string> {
    this.#inlet.end();
    await this.#written;
    return this.#hash.digest();
  }

  /** Renames the complete file from its temporary name to its final one. */
  keep(): Promise<void> {
    return this.file.finish();
  }

  /** Removes the file unless it was kept. */
  async close(): Promise<void> {
    this.#inlet.destroy();
    this.#hash.abandon();
    await this.file.close().catch(() => undefined);
  }
}

/**
 * Merges small pieces of a response body into larger buffers. A store may send each byte as an HTTP chunk of its own,
 * and each such piece would take a hundred bytes of memory until it is written.
 */
class Joined extends Transform {
  #memory = Buffer.alloc(0);
  #filled = 0;
  #copied = 0;

  override _transform(piece: Buffer, _encoding: BufferEncoding, done: TransformCallback): void {
    const isSmall = piece.length < SMALL_BYTES;
    if (!isSmall || this.#filled + piece.length > this.#memory.length) this.#pass();
    if (!isSmall) this.push(piece);
    else {
      if (this.#memory.length === 0) this.#memory = Buffer.allocUnsafeSlow(SMALL_BYTES * 16);
      this.#filled += piece.copy(this.#memory, this.#filled);
      this.#copied += 1;
    }
    // Delay the callback now and then, which makes Node stop reading, so that other work gets a turn.
    if (isSmall && this.#copied % SMALL_PER_TURN === 0) setImmediate(done);
    else done();
  }

  override _flush(done: TransformCallback): void {
    this.#pass();
    done();
  }

  #pass(): void {
    if (this.#filled > 0) this.push(this.#memory.subarray(0, this.#filled));
    this.#memory = Buffer.alloc(0);
    this.#filled = 0;
  }
}

/** Writes pieces to the disk, several at a time, and then hands their memory to the hash. */
class HashedFile extends Writable {
  readonly #hashing: Promise<void>[] = [];
  /** Bytes received so far. */
  bytes = 0;

  constructor(
    private readonly file: IncomingFile,
    private readonly hash: ContentHash,
    private readonly onBytes: (bytes: number) => Promise<void>,
  ) {
    super({ highWaterMark: BATCH_BYTES });
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#take([chunk]).then(() => done(), done);
  }

  override _writev(items: { chunk: Buffer }[], done: (error?: Error | null) => void): void {
    this.#take(items.map(({ chunk }) => chunk)).then(() => done(), done);
  }

  override _final(done: (error?: Error | null) => void): void {
    Promise.all(this.#hashing).then(() => done(), done);
  }

  async #take(pieces: Buffer[]): Promise<void> {
    const from = this.bytes;
    for (const piece of pieces) this.bytes += piece.length;
    // Write the batch while `onBytes` checks the size limits and the free disk space. As the write does not wait for
    // that check, a download can exceed a limit by one batch at most.
    await Promise.all([this.onBytes(this.bytes), this.#store(pieces, from)]);
    const hashed = this.hash.update(pieces);
    hashed.catch(() => undefined);
    this.#hashing.push(hashed);
    if (this.#hashing.length > MAX_UNHASHED) await this.#hashing.shift();
  }

  async #store(pieces: readonly Buffer[], from: number): Promise<void> {
    let left = pieces;
    for (let at = from; at < this.bytes; ) {
      const { bytesWritten } = await this.file.writev(left, at);
      at += bytesWritten;
      // Keep the unwritten rest, because a nearly full disk accepts only a part of a write. The next write stores the
      // rest or fails with ENOSPC.
      if (at < this.bytes) left = [Buffer.concat(left).subarray(bytesWritten)];
    }
  }
}
