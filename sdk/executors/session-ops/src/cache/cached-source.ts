/** Reads an entry into a session. The session gets a copy or a reflink, never the entry's own file. */
import { constants, lstatSync, rmSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import type { IncomingHttpHeaders } from 'node:http';
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import type { IncomingFile, OutgoingFile, TargetFile } from '../session/session-files.js';
import { BLOCK_BYTES, type Block, giveBackBlocks, takeBlocks } from '../transfer/blocks.js';
import { type DigestCheck, mayChangeUnseen } from './cache-rules.js';
import { readTrailer, type SourceFacts, TRAILER_BYTES } from './entry-trailer.js';

/** The op flushes the copy in the end. Flushing on the way lets the disk work during the copy, not after it. */
const BLOCKS_PER_FLUSH = 16;
/** An entry's file is created a moment after the store has answered. */
const CREATION_DELAY_MS = 2_000;

class DamagedEntry extends Error {
  readonly code = 'damaged';
}

/** An open entry. It stays readable if it is evicted or replaced. */
export class CachedSource {
  private constructor(
    private readonly path: string,
    private readonly file: FileHandle,
    private readonly inode: number,
    private readonly createdMs: number,
    readonly facts: SourceFacts,
  ) {}

  /** @throws DamagedEntry, or the error of the file system */
  static async open(path: string): Promise<CachedSource> {
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      const { size, ino, birthtimeMs, mtimeMs } = await file.stat();
      const trailer = Buffer.alloc(TRAILER_BYTES);
      await file.read(trailer, 0, TRAILER_BYTES, Math.max(0, size - TRAILER_BYTES));
      const facts = readTrailer(basename(path), trailer);
      if (facts?.bytes !== size - TRAILER_BYTES) throw new DamagedEntry();
      return new CachedSource(path, file, ino, Math.min(birthtimeMs, mtimeMs), facts);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Whether the store's answer, a 304 or a 200, shows that the object still has these bytes. */
  isConfirmedBy(headers: IncomingHttpHeaders): boolean {
    const { etag, isValidated } = this.facts;
    if ((headers.etag ?? etag) !== etag) return false;
    return isValidated ?? !mayChangeUnseen(etag, headers, Math.max(0, Date.now() - this.createdMs) + CREATION_DELAY_MS);
  }

  touch(): Promise<void> {
    return markUsed(this.file);
  }

  /**
   * Reads, checks and writes in one pass. The target gets its name only if the checksum and `check` agree.
   * `onBytes` may throw to end the copy. @throws DamagedEntry, or the error of either file
   */
  async copyTo(
    target: Pick<TargetFile, 'create' | 'clone'>,
    check: DigestCheck | undefined,
    onBytes: (bytes: number) => Promise<void>,
  ): Promise<void> {
    const clone = this.#isInPlace() ? await target.clone?.(this.path, this.facts.bytes) : undefined;
    const copy = clone ?? (await target.create());
    try {
      const checksum = await this.#pass(clone ?? this.file, clone ? undefined : copy, check, onBytes);
      if (checksum !== this.facts.crc32 || check?.matches(this.facts.sha256) === false) throw new DamagedEntry();
      await copy.finish();
    } finally {
      await copy.close();
    }
  }

  /** Leaves a newer entry of the same name alone. */
  remove(): void {
    try {
      if (this.#isInPlace()) rmSync(this.path);
    } catch {
      // The next use checks it again.
    }
  }

  close(): Promise<void> {
    return this.file.close().catch(() => undefined);
  }

  #isInPlace(): boolean {
    return lstatSync(this.path, { throwIfNoEntry: false })?.ino === this.inode;
  }

  async #pass(
    from: Pick<OutgoingFile, 'read'>,
    to: IncomingFile | undefined,
    check: DigestCheck | undefined,
    onBytes: (bytes: number) => Promise<void>,
  ): Promise<number> {
    const { bytes } = this.facts;
    const blocks = takeBlocks();
    let checksum = 0;
    let written: Promise<unknown> = Promise.resolve();
    let flushed: Promise<unknown> = Promise.resolve();
    try {
      for (let at = 0, turn = 1; at < bytes; turn += 1) {
        const block = blocks[turn % blocks.length] as Block;
        await block.free;
        const { bytesRead } = await from.read(block.memory, 0, Math.min(BLOCK_BYTES, bytes - at), at);
        if (bytesRead === 0) throw new DamagedEntry();
        const [piece, position] = [block.memory.subarray(0, bytesRead), at];
        written = written.then(() => to && writeAll(to, piece, position));
        block.free = written;
        if (turn % BLOCKS_PER_FLUSH === 0) flushed = Promise.all([flushed, written]).then(() => to?.flush?.());
        for (const pending of [written, flushed]) pending.catch(() => undefined);
        checksum = crc32(piece, checksum);
        check?.update(piece);
        await onBytes(at);
        at += bytesRead;
      }
      await Promise.all([written, flushed]);
      return checksum;
    } finally {
      await Promise.allSettled([written, flushed]);
      giveBackBlocks(blocks.map(({ memory }) => ({ memory, free: Promise.resolve() })));
    }
  }
}

/** Makes an entry the last to be evicted. The kernel's own stamps are too coarse to order quick uses. */
export async function markUsed(file: FileHandle): Promise<void> {
  const nowSec = Date.now() / 1_000;
  await file.utimes(nowSec, nowSec).catch(() => undefined);
}

async function writeAll(file: IncomingFile, piece: Buffer, position: number): Promise<void> {
  for (let at = 0; at < piece.length; ) at += (await file.writev([piece.subarray(at)], position + at)).bytesWritten;
}
