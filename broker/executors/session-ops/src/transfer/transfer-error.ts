/** Defines the ways a transfer can fail. No message holds the query of a URL, because a presigned URL is a secret. */

import { TunnelRefused } from '@reelhost/daemon/net/tunnel';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';

/** What failed. The op turns `failed` into `stage_failed` or `publish_failed`. */
export type TransferCode = 'failed' | 'too_large' | 'disk_full' | 'aborted';

/**
 * A failed transfer. `again` lets the executor retry; `retryable` tells the engine client that a new op may succeed.
 */
export class TransferError extends Error {
  readonly code: TransferCode;
  readonly retryable: boolean;
  readonly again: boolean;
  /** True if the response says that the store is unavailable. */
  readonly isAway: boolean;
  readonly retryAfterMs: number | undefined;
  readonly detail: string | undefined;

  constructor(
    code: TransferCode,
    message: string,
    options: {
      retryable?: boolean;
      again?: boolean;
      isAway?: boolean;
      retryAfterMs?: number;
      detail?: string;
      cause?: unknown;
    } = {},
  ) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.name = 'TransferError';
    this.code = code;
    this.again = options.again ?? false;
    this.retryable = options.retryable ?? this.again;
    this.isAway = options.isAway ?? false;
    this.retryAfterMs = options.retryAfterMs;
    this.detail = options.detail;
  }
}

/** Scheme, host and path of a URL, without the query, the fragment and the user name. */
export function redactUrl(url: URL): string {
  return `${url.protocol}//${url.host}${url.pathname}`;
}

/** Errors that are specific to this host, so the work may succeed on another one. */
const OF_THE_HOST = new Set(['EACCES', 'EPERM', 'EROFS', 'EIO', 'EMFILE', 'ENFILE']);
const LOCAL = new Set([...OF_THE_HOST, 'ENOENT', 'ELOOP', 'EISDIR', 'ENOTDIR', 'EEXIST', 'ENAMETOOLONG']);

/**
 * Turns an error of the disk or the network into a TransferError. It sets `again`, which lets the executor retry, only
 * for a connection error other than a rejected certificate.
 */
export function asTransferError(error: unknown, url: URL): TransferError {
  if (error instanceof TransferError) return error;
  // Keep a TaskError from the session's files as the cause. The op reports that cause, because it is more precise.
  if (error instanceof TaskError) return new TransferError('failed', error.message, { cause: error });
  if (error instanceof TunnelRefused) {
    const again = error.status >= 500;
    return new TransferError('failed', error.message, { again, retryable: true, detail: 'proxy', cause: error });
  }
  const { code = '', name, message } = error as NodeJS.ErrnoException;
  if (name === 'AbortError' || code === 'ABORT_ERR')
    return new TransferError('aborted', 'the transfer was stopped', { cause: error });
  const full = code === 'EFBIG' ? code : fullDiskCode(error);
  if (full !== undefined)
    return new TransferError('disk_full', `no space left on the disk (${full})`, { retryable: true, cause: error });
  if (LOCAL.has(code))
    return new TransferError('failed', `the local file cannot be used (${code})`, {
      retryable: OF_THE_HOST.has(code),
      cause: error,
    });
  const certificate = /CERT|SELF_SIGNED|UNABLE_TO_(GET|VERIFY)|ALTNAME/.test(code);
  const what = certificate ? `the certificate of ${url.host} was not accepted` : `the connection to ${url.host} failed`;
  return new TransferError('failed', `${what} (${code || firstLine(message)})`, {
    again: !certificate,
    retryable: true,
    cause: error,
  });
}

function firstLine(text: string): string {
  return (text.split('\n', 1)[0] ?? '').replace(/\?\S*/g, '?…').slice(0, 160);
}
