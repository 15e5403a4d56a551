/**
 * Reads and writes a watch's state file (see memory.ts), and detects whether another process has written to it. Watches
 * share the file without a lock, so another one may append to it or replace it between any two calls.
 */
import { existsSync, readFileSync, type Stats, statSync } from 'node:fs';
import { appendDurably } from '@reelhost/daemon/fs/durable-names';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';

type Fingerprint = Pick<Stats, 'ino' | 'size' | 'mtimeMs'>;

const MISSING: Fingerprint = { ino: 0, size: 0, mtimeMs: 0 };

export class StateFile {
  /**
   * The fingerprint that the state file should have if no other process has written to it. It is undefined if our last
   * write failed, or noticed another process's change.
   */
  #expected: Fingerprint | undefined;

  /** @param isDryRun whether writes are dropped */
  constructor(
    private readonly path: string,
    private readonly isDryRun = false,
  ) {
    this.#expected = this.#fingerprint();
  }

  /** Whether no other process has changed the file since this object was created. False when in doubt. */
  hasOnlyOwnChanges(): boolean {
    if (this.#expected === undefined) return false;
    const { ino, size, mtimeMs } = this.#fingerprint();
    return ino === this.#expected.ino && size === this.#expected.size && mtimeMs === this.#expected.mtimeMs;
  }

  readLines(): string[] {
    return existsSync(this.path) ? readFileSync(this.path, 'utf8').split('\n') : [];
  }

  append(text: string): void {
    if (this.isDryRun) return;
    const before = this.hasOnlyOwnChanges() ? this.#expected : undefined;
    this.#expected = undefined;
    appendDurably(this.path, text);
    if (before === undefined) return;
    // Another watch may have written while this one was flushing.
    const after = this.#fingerprint();
    const isSameFile = before === MISSING || after.ino === before.ino;
    if (isSameFile && after.size === before.size + Buffer.byteLength(text)) this.#expected = after;
  }

  replace(text: string): void {
    if (this.isDryRun) return;
    this.#expected = undefined;
    writeWhole(this.path, text);
    const after = this.#fingerprint();
    if (after.size === Buffer.byteLength(text)) this.#expected = after;
  }

  #fingerprint(): Fingerprint {
    return statSync(this.path, { throwIfNoEntry: false }) ?? MISSING;
  }
}
