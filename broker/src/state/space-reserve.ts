/**
 * Maintains a file that only reserves disk space. On a full disk the broker deletes it, so that it can write the
 * results of running jobs and clean up. When space returns, the broker creates the file again. Only then does it accept
 * new work.
 */
import { closeSync, fsyncSync, openSync, renameSync, statSync, unlinkSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { diskSpaceSync } from '@reelhost/daemon/platform/disk-space';
import { fullDiskCode } from '@reelhost/protocol/internal';

const BLOCK_BYTES = 1_048_576;

export class SpaceReserve {
  /**
   * @param marginBytes the space that must stay free besides the reserve file, so that new work does not fill the disk
   * again at once
   * @param reclaim is called before each measurement of the disk, and may delete files to free space. It returns the
   * number of freed bytes that the file system does not report as free yet.
   */
  constructor(
    private readonly path: string,
    private readonly bytes: number,
    private readonly marginBytes: number,
    private readonly reclaim: () => number = () => 0,
  ) {}

  get directory(): string {
    return dirname(this.path);
  }

  get held(): boolean {
    return statSync(this.path, { throwIfNoEntry: false })?.size === this.bytes;
  }

  /** Deletes the reserve file. Returns true if that freed any space. */
  release(): boolean {
    const held = (statSync(this.path, { throwIfNoEntry: false })?.size ?? 0) > 0;
    remove(this.path);
    return held;
  }

  /** Bytes that this user can still write to the disk of the state directory. @throws ErrnoException */
  freeBytes(): number {
    const laggingBytes = this.reclaim();
    return diskSpaceSync(this.directory).freeBytes + laggingBytes;
  }

  /** Returns how many more free bytes the reserve file and its margin need, or 0 if there are enough. */
  missingBytes(): number {
    const wanted = this.marginBytes + (this.held ? 0 : this.bytes);
    return Math.max(0, wanted - this.freeBytes());
  }

  /**
   * Creates the reserve file if the disk has space for it and the margin. Returns whether the file exists afterwards.
   * @throws ErrnoException for any error other than a full disk
   */
  take(): boolean {
    if (this.held) return true;
    if (this.missingBytes() > 0) return false;
    const draft = `${this.path}.new`;
    try {
      const file = openSync(draft, 'w', 0o600);
      try {
        const block = Buffer.alloc(BLOCK_BYTES);
        for (let left = this.bytes; left > 0; left -= writeSync(file, block, 0, Math.min(left, BLOCK_BYTES)));
        fsyncSync(file);
      } finally {
        closeSync(file);
      }
      renameSync(draft, this.path);
      return true;
    } catch (error) {
      remove(draft);
      if (fullDiskCode(error) !== undefined) return false;
      throw error;
    }
  }
}

function remove(path: string): void {
  try {
    unlinkSync(path);
  } catch {
    // The file did not exist.
  }
}
