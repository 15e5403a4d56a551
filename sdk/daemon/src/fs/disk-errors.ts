/** The errors by which a disk or a share says that it cannot answer. None of them says whether a file exists. */
export const DISK_ERRORS = ['EIO', 'ENOTCONN', 'ECONNABORTED', 'ESTALE', 'EHOSTDOWN'] as const;

/** @param error what a call of the file system has thrown. A socket's errors have some of the same codes */
export function isDiskError(error: unknown): error is NodeJS.ErrnoException {
  return DISK_ERRORS.some((code) => code === (error as NodeJS.ErrnoException | undefined)?.code);
}
