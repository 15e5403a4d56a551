/**
 * Computes the SHA-256 of a transfer in a worker thread, so that hashing overlaps with disk and network I/O. Small
 * transfers are hashed in this thread, because starting the worker would cost more.
 *
 * Data is normally not copied: the worker reads shared memory in place, and other buffers are transferred to it. This
 * thread then need not garbage-collect those buffers. For a stream of 64 KiB buffers, collecting them here cost 1.5 ms
 * per MiB, more than the hash itself.
 *
 * The worker starts with the first large transfer and does not keep the process alive. If it cannot start or dies,
 * hashing fails with an error.
 */
import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Worker } from 'node:worker_threads';
import { ownFile } from '../built-file.js';
import { keepSource, startKeptThread } from '../kept-code.js';

/** Transfers of at least this size are hashed in the worker thread. */
export const WORKER_FROM_BYTES = 8 << 20;
/**
 * A longer list of pieces is joined into one buffer first, because passing a piece to the worker costs about as much as
 * copying a few KiB.
 */
const MAX_PIECES = 80;
const THREAD = keepSource(() => readFileSync(new URL('../bundle-hash-worker.cjs', ownFile('transfer/hash-worker'))));

/** An incremental SHA-256. It hashes the pieces in the order of the calls to `update`. */
export interface ContentHash {
  /**
   * Resolves when the pieces are hashed. Until then, shared memory must not change. Pieces in other memory may be
   * transferred to the worker, so never use them again.
   */
  update(pieces: readonly Buffer[]): Promise<void>;
  /** Returns the digest in lower-case hex. Call it after the last `update`. */
  digest(): Promise<string>;
  /** Discards the hash without computing a digest. */
  abandon(): void;
}

/** The messages to the worker. */
export type HashOrder =
  | { kind: 'update'; stream: string; pieces: readonly Uint8Array[] }
  | { kind: 'digest'; stream: string }
  | { kind: 'abandon'; stream: string };
/** The worker's replies, in the order of the messages of a stream. */
export type HashAnswer = { kind: 'hashed'; stream: string } | { kind: 'digest'; stream: string; hex: string };

/** Creates a hash, which runs in the worker thread if `expectedBytes` is large or undefined. */
export function createContentHash(expectedBytes: number | undefined): ContentHash {
  return expectedBytes !== undefined && expectedBytes < WORKER_FROM_BYTES ? inPlace() : byWorker();
}

function inPlace(): ContentHash {
  const hash = createHash('sha256');
  return {
    async update(pieces) {
      for (const piece of pieces) hash.update(piece);
    },
    digest: async () => hash.digest('hex'),
    abandon: () => undefined,
  };
}

interface Waiting {
  resolve(answer: HashAnswer): void;
  reject(error: Error): void;
}

let worker: Worker | undefined;
const streams = new Map<string, Waiting[]>();

function byWorker(): ContentHash {
  worker ??= startWorker();
  const thread = worker;
  const stream = randomUUID();
  const waiting: Waiting[] = [];
  streams.set(stream, waiting);
  const request = (order: HashOrder, given: ArrayBuffer[]): Promise<HashAnswer> =>
    new Promise((resolve, reject) => {
      // Reject at once if the worker has died since the previous message, because no reply would come.
      if (streams.get(stream) !== waiting) return reject(new Error('the hash thread has ended'));
      waiting.push({ resolve, reject });
      thread.postMessage(order, given);
    });
  return {
    async update(pieces) {
      const handed = handOver(pieces);
      await request({ kind: 'update', stream, pieces: handed.pieces }, handed.given);
    },
    async digest() {
      const answer = await request({ kind: 'digest', stream }, []);
      streams.delete(stream);
      if (answer.kind !== 'digest') throw new Error('the hash thread gave no digest');
      return answer.hex;
    },
    abandon() {
      streams.delete(stream);
      thread.postMessage({ kind: 'abandon', stream } satisfies HashOrder);
    },
  };
}

/**
 * Prepares pieces for transfer to the worker. A piece that is only a part of its buffer is copied, because the rest may
 * belong to others.
 */
function handOver(pieces: readonly Buffer[]): { pieces: readonly Uint8Array[]; given: ArrayBuffer[] } {
  const few = pieces.length > MAX_PIECES ? [Buffer.concat(pieces)] : pieces;
  const given: ArrayBuffer[] = [];
  const handed = few.map((piece) => {
    if (piece.buffer instanceof SharedArrayBuffer) return piece;
    const whole = piece.byteLength === piece.buffer.byteLength ? piece : Uint8Array.from(piece);
    given.push(whole.buffer as ArrayBuffer);
    return whole;
  });
  return { pieces: handed, given };
}

function startWorker(): Worker {
  const thread = startKeptThread(THREAD, {
    env: {},
    resourceLimits: { maxOldGenerationSizeMb: 32 },
  });
  thread.on('message', (answer: HashAnswer) => streams.get(answer.stream)?.shift()?.resolve(answer));
  const failed = (error: Error): void => {
    if (worker !== thread) return;
    worker = undefined;
    for (const waiting of streams.values()) for (const each of waiting.splice(0)) each.reject(error);
    streams.clear();
  };
  thread.on('error', failed);
  thread.on('exit', (code) => failed(new Error(`the hash thread ended (${code})`)));
  thread.unref();
  return thread;
}
