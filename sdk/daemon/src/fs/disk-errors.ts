import { accessSync } from 'node:fs';
import { constants } from 'node:os';

/** The error codes of a disk or share that cannot respond. None of them says whether a file exists. */
export const DISK_ERRORS = ['EIO', 'ENOTCONN', 'ECONNABORTED', 'ESTALE', 'EHOSTDOWN'] as const;

/**
 * Returns the error's code if it is one of {@link DISK_ERRORS}.
 * @param error must come from a file system call, because socket errors have some of the same codes
 */
export function diskErrorCode(error: unknown): (typeof DISK_ERRORS)[number] | undefined {
  const { code, errno } = (error ?? {}) as NodeJS.ErrnoException;
  // libuv has no name for ESTALE, so Node reports it as an unknown error with its number.
  return errno === -constants.errno.ESTALE ? 'ESTALE' : DISK_ERRORS.find((known) => known === code);
}

export function isDiskError(error: unknown): error is NodeJS.ErrnoException {
  return diskErrorCode(error) !== undefined;
}

/**
 * Rethrows a disk error, and ignores any other. Use it in a `catch` where the other errors mean that the file is
 * absent, or that the call is not supported.
 */
export function throwIfDiskError(error: unknown): undefined {
  if (isDiskError(error)) throw error;
}

/** Like `existsSync`, for a caller that would lose data if it took a failing disk for a missing file. @throws a disk error */
export function pathExists(path: string): boolean {
  try {
    accessSync(path);
    return true;
  } catch (error) {
    return throwIfDiskError(error) ?? false;
  }
}
