/**
 * Puts an entry of the source cache into a session. The session gets a copy, a reflink or a pin, never a file through
 * which it could write to the entry.
 */
import { constants, lstatSync, renameSync, rmSync, type Stats, truncateSync } from 'node:fs';
import { type FileHandle, lutimes, open, writeFile } from 'node:fs/promises';
import type { IncomingHttpHeaders } from 'node:http';
import { basename, dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import { flushFolder } from '@reelhost/daemon/platform/flush';
import type { IncomingFile, NewPin, OutgoingFile, TargetFile } from '../session/session-files.js';
import { writeAll } from '../session/whole-file.js';
import { BLOCK_BYTES, type Block, giveBackBlocks, takeBlocks } from '../transfer/blocks.js';
import { type DigestCheck, mayChangeUnseen } from './cache-rules.js';
import { contentPathOf, publishContent, tryLink, type VerifiedContent } from './entry-content.js';
import { readTrailer, type SourceFacts, TRAILER_BYTES, writeTrailer } from './entry-trailer.js';

/**
 * How often a copy is flushed. The op flushes it at the end anyway, but earlier flushes let the disk work meanwhile.
 */
const BLOCKS_PER_FLUSH = 16;
/**
 * The longest expected delay between a store's response and the creation of the cache entry's file. It is added to the
 * file's age to estimate when the store sent the body.
 */
const CREATION_DELAY_MS = 2_000;

class DamagedEntry extends Error {
  readonly code = 'damaged';
}

/** An open entry of the source cache. It stays readable if it is evicted or replaced. */
export class CachedSource {
  private constructor(
    private readonly path: string,
    private readonly file: FileHandle,
    /** The stats of `file`, which holds the content. */
    private readonly stats: Stats,
    /** The inode of the file that holds the entry's trailer (its metadata; see entry-trailer.ts). */
    private readonly inode: number,
    readonly facts: SourceFacts,
  ) {}

  /** @throws DamagedEntry, or the error of the file system */
  static async open(path: string): Promise<CachedSource> {
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
    let file = await open(path, flags);
    try {
      let stats = await file.stat();
      const { size, ino } = stats;
      const trailer = Buffer.alloc(TRAILER_BYTES);
      await file.read(trailer, 0, TRAILER_BYTES, Math.max(0, size - TRAILER_BYTES));
      // Reopen the entry if its file was replaced meanwhile. Pinning an entry for the first time renames a new file
      // over the entry and truncates the old file, so the bytes just read may not be the trailer.
      if (inodeOf(path) !== ino) {
        await file.close();
        return await CachedSource.open(path);
      }
      const facts = readTrailer(basename(path), trailer);
      if (facts === undefined) throw new DamagedEntry();
      const isApart = size === TRAILER_BYTES && facts.bytes > 0;
      if (isApart) {
        await file.close();
        file = await open(contentPathOf(path), flags);
        stats = await file.stat();
      }
      // Accept a separate content file with or without the trailer, because a crash in `#detachTrailer` leaves the
      // trailer there.
      if (stats.size !== facts.bytes + TRAILER_BYTES && !(isApart && stats.size === facts.bytes))
        throw new DamagedEntry();
      return new CachedSource(path, file, stats, ino, facts);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Whether the store's answer, a 304 or a 200, shows that the object still has these bytes. */
  isConfirmedBy(headers: IncomingHttpHeaders): boolean {
    const { etag, isValidated } = this.facts;
    if ((headers.etag ?? etag) !== etag) return false;
    const createdMs = Math.min(this.stats.birthtimeMs, this.stats.mtimeMs);
    return isValidated ?? !mayChangeUnseen(etag, headers, Math.max(0, Date.now() - createdMs) + CREATION_DELAY_MS);
  }

  touch(): Promise<void> {
    return markUsed(this.path);
  }

  /**
   * Copies the entry to the target, and verifies it in the same pass. The target gets its name only if the content
   * passes both the stored checksum and `check`. `onBytes` may throw to end the copy.
   * @throws DamagedEntry, or the error of either file
   */
  async copyTo(
    target: Pick<TargetFile, 'create' | 'clone'>,
    check: DigestCheck | undefined,
    onBytes: (bytes: number) => Promise<void>,
  ): Promise<void> {
    const clone = await this.#clone(target);
    const copy = clone ?? (await target.create());
    try {
      await this.#pass(clone ?? this.file, clone ? undefined : copy, check, onBytes);
      await copy.finish();
    } finally {
      await copy.close();
    }
  }

  /**
   * Makes a reflink of the entry's content. It retries if the file at the content's path was replaced meanwhile, as
   * happens when another job pins the entry for the first time.
   */
  async #clone(target: Pick<TargetFile, 'clone'>): Promise<(IncomingFile & Pick<OutgoingFile, 'read'>) | undefined> {
    const from = this.#contentPath();
    if (from === undefined) return undefined;
    const clone = await target.clone?.(from, this.facts.bytes);
    if (clone === undefined || inodeOf(from) === this.stats.ino) return clone;
    await clone.close();
    return this.#clone(target);
  }

  /**
   * Like `copyTo`, but links the content instead of writing it, and reads it only if it is not in `verified`.
   * @returns false if it cannot be linked; a copy may still work
   */
  async pinTo(
    pin: NewPin,
    verified: VerifiedContent,
    check: DigestCheck | undefined,
    onBytes: (bytes: number) => Promise<void>,
  ): Promise<boolean> {
    const from = this.#contentPath();
    if (from === undefined || !tryLink(from, pin.path) || inodeOf(pin.path) !== this.stats.ino) return false;
    if (!verified.has(await this.file.stat(), this.facts, check !== undefined)) {
      await this.#pass(this.file, undefined, check, onBytes);
      if ((await this.file.stat()).size > this.facts.bytes) await this.#detachTrailer(pin.path);
      verified.add(await this.file.stat(), this.facts, check !== undefined);
    }
    await pin.finish();
    return true;
  }

  /** Moves the trailer into a file of its own (entry-content.ts). A crash after any step leaves a valid entry. */
  async #detachTrailer(pinPath: string): Promise<void> {
    const trailerPath = `${pinPath}.trailer`;
    await writeFile(trailerPath, writeTrailer(basename(this.path), this.facts), { mode: 0o600, flush: true });
    // Replace the entry's file with the trailer file, unless the entry was evicted or replaced meanwhile, or another
    // job has already detached its trailer.
    if (inodeOf(this.path) === this.stats.ino) {
      publishContent(pinPath, this.path);
      renameSync(trailerPath, this.path);
      await flushFolder(dirname(this.path));
    } else rmSync(trailerPath);
    // Cut the trailer off the content only if no other job has done so. Truncating again would change the modification
    // time, and another job that is uploading this file would then fail because the file seems to have changed.
    if (lstatSync(pinPath).size > this.facts.bytes) truncateSync(pinPath, this.facts.bytes);
  }

  /** Removes this entry, but not a newer one of the same name. */
  remove(): void {
    try {
      if (inodeOf(this.path) === this.inode) rmSync(this.path);
      if (inodeOf(contentPathOf(this.path)) === this.stats.ino) rmSync(contentPathOf(this.path));
    } catch {
      // Ignore the error, because an entry that could not be removed is verified again at its next use.
    }
  }

  close(): Promise<void> {
    return this.file.close().catch(() => undefined);
  }

  /** Returns the current path of the content, or undefined once the entry was evicted or replaced. */
  #contentPath(): string | undefined {
    return [contentPathOf(this.path), this.path].find((path) => inodeOf(path) === this.stats.ino);
  }

  /**
   * Reads and verifies the content, and writes it to `to` if that is given.
   * @throws DamagedEntry unless the content passes both the stored checksum and `check`
   */
  async #pass(
    from: Pick<OutgoingFile, 'read'>,
    to: IncomingFile | undefined,
    check: DigestCheck | undefined,
    onBytes: (bytes: number) => Promise<void>,
  ): Promise<void> {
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
      if (checksum !== this.facts.crc32 || check?.matches(this.facts.sha256) === false) throw new DamagedEntry();
    } finally {
      await Promise.allSettled([written, flushed]);
      giveBackBlocks(blocks.map(({ memory }) => ({ memory, free: Promise.resolve() })));
    }
  }
}

/**
 * Sets an entry's modification time to now, which makes it the last to be evicted. The time comes from `Date.now()`,
 * because the kernel's own timestamps are too coarse to order uses in quick succession.
 */
export async function markUsed(path: string): Promise<void> {
  const nowSec = Date.now() / 1_000;
  await lutimes(path, nowSec, nowSec).catch(() => undefined);
}

function inodeOf(path: string): number | undefined {
  return lstatSync(path, { throwIfNoEntry: false })?.ino;
}
