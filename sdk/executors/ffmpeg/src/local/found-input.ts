/**
 * Guards the input of a watched folder between its validation and each program that opens it. Whoever may write in the
 * folder could otherwise put a link to a private film there, or above it.
 */
import { closeSync, constants, lstatSync, openSync, realpathSync } from 'node:fs';
import { type FoundFile, fileMark } from '@reelhost/daemon/local-run';
import { TaskError } from '@reelhost/sdk';

/**
 * The open mode, which is `O_PATH` on Linux. Closing any other descriptor waits for a share that hangs, and each new
 * child process closes its copy while this process waits for it.
 */
const ACCESS = process.platform === 'linux' ? 0o10000000 : constants.O_RDONLY;

export class FoundInput {
  /**
   * Keeps the input open, and so cached, because FAT, exFAT and FUSE keep an inode number only while the kernel caches
   * the file.
   */
  readonly #descriptor: number | undefined;
  readonly #standing: string | undefined;

  constructor(private readonly found: FoundFile) {
    try {
      this.#descriptor = openSync(found.path, ACCESS | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    } catch {
      // The validator reports a file that is missing or unreadable.
    }
    try {
      this.#standing = standingOf(found);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** @throws TaskError input_changed */
  check(): void {
    if (this.#standing !== undefined && standingOf(this.found) === this.#standing) return;
    const message = `${this.found.path} was replaced after the command was validated; run it again`;
    throw new TaskError('input_changed', message);
  }

  close(): void {
    try {
      if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    } catch {
      // A share that has reconnected fails this call. The job's outcome is decided, and nothing was read from here.
    }
  }
}

/**
 * Returns the file's inode and ctime, which cannot be forged as its size and mtime can. Returns undefined if the file
 * is missing, has another fingerprint, or is reached through a link.
 */
function standingOf({ path, mark }: FoundFile): string | undefined {
  if (fileMark(path) !== mark || realpathSync(path) !== path) return undefined;
  const { ino, ctimeNs } = lstatSync(path, { bigint: true });
  return `${ino}:${ctimeNs}`;
}
