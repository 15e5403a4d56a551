/** Recognises a full disk. libuv has no name for EDQUOT, so Node reports an exceeded quota as an unknown error. */
import { constants } from 'node:os';

/** Node describes an unknown error in one of these ways, depending on the call. */
const UNKNOWN_ERROR = /Unknown system error -\d+: Unknown system error -\d+|UNKNOWN: unknown error/;

/** The name of the error if it means that the disk is full or the user's quota is exceeded. */
export function fullDiskCode(error: unknown): 'ENOSPC' | 'EDQUOT' | undefined {
  const { code, errno } = (error ?? {}) as { readonly code?: unknown; readonly errno?: unknown };
  if (code === 'ENOSPC' || code === 'EDQUOT') return code;
  return errno === -constants.errno.EDQUOT ? 'EDQUOT' : undefined;
}

/**
 * Returns the error's message, with EDQUOT in place of "unknown error" if the error or its cause is an exceeded quota.
 */
export function fileErrorMessage(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const isQuota = (fullDiskCode(error) ?? fullDiskCode(error.cause)) === 'EDQUOT';
  return isQuota ? error.message.replace(UNKNOWN_ERROR, 'EDQUOT: disk quota exceeded') : error.message;
}
