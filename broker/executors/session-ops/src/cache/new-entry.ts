/**
 * Writes a new entry of the source cache from the bytes of a download as they arrive, never from the session's file.
 * The entry's unfinished file also shows other jobs that the object is being downloaded. After any failure the entry is
 * abandoned, and the download continues uncached.
 *
 * If the download goes into a pin, that file becomes the entry's content. The unfinished file then stays sparse, and
 * holds the count of received bytes where its trailer would be.
 */
import { closeSync, fstatSync, lstatSync, openSync, readSync, renameSync, rmSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import type { DigestCheck } from './cache-rules.js';
import { markUsed } from './cached-source.js';
import { publishContent, tryLink, type VerifiedContent } from './entry-content.js';
import { TRAILER_BYTES, writeTrailer } from './entry-trailer.js';

export interface EntryPlan {
  readonly path: string;
  readonly unfinishedPath: string;
  readonly etag: string;
  readonly declaredBytes: number | undefined;
  /** If set, the cache entry is kept only if its content passes this check. */
  readonly check: DigestCheck | undefined;
  /** False if the ETag contains a digest, but no `check` compares the content with it. */
  readonly isValidated: boolean;
  /**
   * True if the last download from the same bucket or object (`SourceKey.group`) did not match the digest in its ETag.
   * `check` then runs to the end even if the entry is abandoned, because only a passed check clears this flag.
   */
  readonly isDoubted: boolean;
  readonly verified: VerifiedContent;
  onChecked(hasPassed: boolean): void;
  /**
   * Makes space in the cache for the entry's unfinished file, which already has this length. Returns false if it does
   * not fit.
   */
  admit(bytes: number): boolean;
  onFailure(error: unknown): void;
}

/** If a body's length is unknown, more cache space is requested each time the body has grown by this much. */
const STEP_BYTES = 4 * 1024 ** 2;

export class NewEntry {
  #file: FileHandle | undefined;
  #bytes = 0;
  #admittedBytes = 0;
  #crc32 = 0;
  #pinPath: string | undefined;

  private constructor(
    private readonly plan: EntryPlan,
    file: FileHandle,
  ) {
    this.#file = file;
  }

  /**
   * Creates the entry's unfinished file. Call `reserve` next.
   * @throws EEXIST if another download is writing the same entry, or another error of the file system
   */
  static async begin(plan: EntryPlan): Promise<NewEntry> {
    return new NewEntry(plan, await open(plan.unfinishedPath, 'wx', 0o600));
  }

  /** Makes space in the cache for the declared length, which may evict other entries. */
  reserve(): Promise<void> {
    return this.#whileWanted(async (file) => {
      await this.#grow(file, this.plan.declaredBytes ?? 0);
    });
  }

  /**
   * Uses the pin's file as the cache entry's content, instead of writing a second copy. Call it before `write`, and
   * finish the pin before `keep`.
   * @returns false if the pin cannot be linked
   */
  adopt(pinPath: string): boolean {
    const trial = `${pinPath}.trial`;
    if (this.#file === undefined || !tryLink(this.plan.unfinishedPath, trial)) return false;
    rmSync(trial);
    this.#pinPath = pinPath;
    return true;
  }

  /**
   * Appends `pieces`, which start at `position` in the body. It does nothing if that position was already written. The
   * caller may reuse their memory once this resolves.
   */
  async write(pieces: readonly Buffer[], position: number): Promise<void> {
    if (position < this.#bytes || !this.#isChecking()) return;
    for (const piece of pieces) {
      this.plan.check?.update(piece);
      this.#crc32 = crc32(piece, this.#crc32);
      this.#bytes += piece.length;
    }
    await this.#whileWanted(async (file) => {
      if (this.#bytes > this.#admittedBytes + STEP_BYTES && !(await this.#grow(file, this.#bytes))) return;
      if (this.#pinPath !== undefined) return void (await file.write(String(this.#bytes), this.#admittedBytes));
      const { bytesWritten } = await file.writev(pieces, position);
      if (position + bytesWritten < this.#bytes) await this.close();
    });
  }

  /** Publishes the entry. `sha256` is the digest of the whole download. */
  async keep(sha256: string): Promise<void> {
    if (!this.#isChecking()) return;
    const { path, unfinishedPath, etag, check, isValidated } = this.plan;
    const hasPassed = check?.matches(sha256) ?? true;
    this.plan.onChecked(hasPassed);
    await this.#whileWanted(async (file) => {
      if (!hasPassed) return;
      if (this.#bytes > this.#admittedBytes && !(await this.#grow(file, this.#bytes))) return;
      const facts = { etag, bytes: this.#bytes, sha256, crc32: this.#crc32, ...(isValidated && { isValidated }) };
      const trailer = writeTrailer(basename(path), facts);
      const pinPath = this.#pinPath;
      if (pinPath !== undefined) await file.truncate(0);
      await file.write(trailer, 0, TRAILER_BYTES, pinPath === undefined ? this.#bytes : 0);
      await markUsed(unfinishedPath);
      if (!isLinked(file)) return;
      if (pinPath !== undefined) {
        publishContent(pinPath, path);
        this.plan.verified.add(lstatSync(pinPath), facts);
      }
      renameSync(unfinishedPath, path);
      this.#file = undefined;
      await file.close();
    });
    await this.close();
  }

  /** Removes the unfinished entry, unless it was published. */
  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    try {
      // Remove the path only if it still names this file, because another download may have taken the path over.
      if (file !== undefined && isLinked(file)) rmSync(this.plan.unfinishedPath, { force: true });
    } catch (error) {
      this.plan.onFailure(error);
    }
    await file?.close().catch(() => undefined);
  }

  #isChecking(): boolean {
    return this.#file !== undefined || this.plan.isDoubted;
  }

  /**
   * Extends the unfinished file, and then requests space for it in the cache. The file is extended first so that other
   * processes already count its new length when they evict entries.
   */
  async #grow(file: FileHandle, bytes: number): Promise<boolean> {
    await file.truncate(bytes + TRAILER_BYTES);
    this.#admittedBytes = bytes;
    const isAdmitted = this.plan.admit(bytes + TRAILER_BYTES);
    if (!isAdmitted) await this.close();
    return isAdmitted;
  }

  async #whileWanted(work: (file: FileHandle) => Promise<void>): Promise<void> {
    const file = this.#file;
    try {
      if (file !== undefined) await (isLinked(file) ? work(file) : this.close());
    } catch (error) {
      await this.close();
      this.plan.onFailure(error);
    }
  }
}

/**
 * Returns how many bytes another download has received for its unfinished entry.
 * @throws the error of the file system
 */
export function receivedBytes(unfinishedPath: string): number {
  const file = openSync(unfinishedPath, 'r');
  try {
    const { size, blocks } = fstatSync(file);
    const count = Buffer.alloc(16);
    readSync(file, count, 0, count.length, Math.max(0, size - TRAILER_BYTES));
    return Number(/^\d+(?=\0)/.exec(count.toString('latin1'))?.[0] ?? blocks * 512);
  } finally {
    closeSync(file);
  }
}

/** Returns false once the unfinished file was evicted, or taken over by another download. */
function isLinked(file: FileHandle): boolean {
  return fstatSync(file.fd).nlink > 0;
}
