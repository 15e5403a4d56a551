/**
 * Writes an entry from the bytes of a download as they arrive, never from the session's file. Its unfinished file also
 * tells other jobs that the object is on its way. After any failure it gives up, and the download goes on alone.
 */
import { fstatSync, renameSync, rmSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import type { DigestCheck } from './cache-rules.js';
import { markUsed } from './cached-source.js';
import { TRAILER_BYTES, writeTrailer } from './entry-trailer.js';

export interface EntryPlan {
  readonly path: string;
  readonly unfinishedPath: string;
  readonly etag: string;
  readonly declaredBytes: number | undefined;
  /** If set, the entry is kept only if its content passes. */
  readonly check: DigestCheck | undefined;
  /** False if the ETag claims a digest that `check` does not compare. */
  readonly isValidated: boolean;
  /** `check` runs to the end even if the entry is given up, because only a pass ends the doubt. */
  readonly isDoubted: boolean;
  onChecked(hasPassed: boolean): void;
  /** Makes room for a file of this length, which it has already. False if there is none. */
  admit(bytes: number): boolean;
  onFailure(error: unknown): void;
}

/** A body of unknown length makes room each time it has grown by this much. */
const STEP_BYTES = 4 * 1024 ** 2;

export class NewEntry {
  #file: FileHandle | undefined;
  #bytes = 0;
  #admittedBytes = 0;
  #crc32 = 0;

  private constructor(
    private readonly plan: EntryPlan,
    file: FileHandle,
  ) {
    this.#file = file;
  }

  /** @throws EEXIST if another download is writing it, or another error of the file system */
  static async begin(plan: EntryPlan): Promise<NewEntry> {
    const entry = new NewEntry(plan, await open(plan.unfinishedPath, 'wx', 0o600));
    await entry.#whileWanted(async (file) => {
      await entry.#grow(file, plan.declaredBytes ?? 0);
    });
    return entry;
  }

  /** Pieces that it has already are ignored. It reads their memory only until it resolves. */
  async write(pieces: readonly Buffer[], position: number): Promise<void> {
    if (position < this.#bytes || !this.#isChecking()) return;
    for (const piece of pieces) {
      this.plan.check?.update(piece);
      this.#crc32 = crc32(piece, this.#crc32);
      this.#bytes += piece.length;
    }
    await this.#whileWanted(async (file) => {
      if (this.#bytes > this.#admittedBytes + STEP_BYTES && !(await this.#grow(file, this.#bytes))) return;
      const { bytesWritten } = await file.writev(pieces, position);
      if (position + bytesWritten < this.#bytes) await this.close();
    });
  }

  /** Publishes it. `sha256` is that of the whole download. */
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
      await file.write(trailer, 0, TRAILER_BYTES, this.#bytes);
      await markUsed(file);
      if (!isLinked(file)) return;
      renameSync(unfinishedPath, path);
      this.#file = undefined;
      await file.close();
    });
    await this.close();
  }

  /** Removes it unless it was kept. */
  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    try {
      // After a takeover the name belongs to another download.
      if (file !== undefined && isLinked(file)) rmSync(this.plan.unfinishedPath, { force: true });
    } catch (error) {
      this.plan.onFailure(error);
    }
    await file?.close().catch(() => undefined);
  }

  #isChecking(): boolean {
    return this.#file !== undefined || this.plan.isDoubted;
  }

  /** The length comes first, so that other processes count it when they make room. */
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

/** False once it was evicted or taken over. */
function isLinked(file: FileHandle): boolean {
  return fstatSync(file.fd).nlink > 0;
}
