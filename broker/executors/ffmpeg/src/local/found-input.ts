/**
 * Checks, before each program opens a watch's input, that the file has not been replaced since its validation.
 * Otherwise a user who may write in the watched folder could replace the file, or a parent folder, with a link to a
 * private video.
 */
import { closeSync, constants, lstatSync, openSync, realpathSync } from 'node:fs';
import { type FoundFile, fileMark } from '@reelhost/daemon/encodes/local-run';
import { TaskError } from '@reelhost/sdk';

/**
 * The mode in which the input is held open, which is `O_PATH` on Linux. Closing any other kind of descriptor blocks
 * while its network share hangs. That would block this process too, because it waits while each new child process
 * closes its copy of the descriptor.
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
      // Ignore the error, because the validator reports a file that is missing or unreadable.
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
      // Closing fails on a network share that has reconnected. Ignore that, because the job's outcome is already
      // decided, and nothing was read through this descriptor.
    }
  }
}

/**
 * Returns the file's inode and ctime, which, unlike its size and mtime, cannot be forged. Returns undefined if the file
 * is missing, has changed its fingerprint since the watch found it, or is reached through a link.
 */
function standingOf({ path, mark }: FoundFile): string | undefined {
  if (fileMark(path) !== mark || realpathSync(path) !== path) return undefined;
  const { ino, ctimeNs } = lstatSync(path, { bigint: true });
  return `${ino}:${ctimeNs}`;
}
