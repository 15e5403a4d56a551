/**
 * Reads the configuration, token, key and CA files that a user names. A size limit keeps a huge file that is named by
 * mistake, such as a video, from filling the memory.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { Refusal } from '../process/refusal.js';
import { withOwnedFile } from './file-ownership.js';

export const MAX_SETTINGS_FILE_BYTES = 64 * 1024 ** 2;
const TOO_LARGE = `more than ${MAX_SETTINGS_FILE_BYTES / 1024 ** 2} MiB`;
const CHUNK_BYTES = 65_536;

/** Reads a text file or a pipe of any owner. @throws Refusal `file_too_large`, or the error of the file system */
export function readSettingsFile(path: string): string {
  const file = openSync(path, 'r');
  try {
    return readOpenSettings(file, path);
  } finally {
    closeSync(file);
  }
}

/**
 * Like {@link readSettingsFile}, for a file that only this user or root may be able to write.
 * @throws Refusal `file_forbidden` too
 */
export function readOwnedSettings(path: string): string {
  return withOwnedFile(path, { isSecret: false }, (file) => readOpenSettings(file, path));
}

/**
 * Reads an open file. A pipe or a device has no size, so it is read up to the limit.
 * @throws Refusal `file_too_large`
 */
export function readOpenSettings(file: number, path: string): string {
  checkSettingsSize(path, fstatSync(file).size);
  const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
  const chunks: Buffer[] = [];
  let totalBytes = 0;
  for (;;) {
    const bytes = readSync(file, buffer);
    if (bytes === 0) return Buffer.concat(chunks).toString('utf8');
    totalBytes += bytes;
    checkSettingsSize(path, totalBytes);
    chunks.push(Buffer.from(buffer.subarray(0, bytes)));
  }
}

/** @throws Refusal `file_too_large` */
export function checkSettingsSize(path: string, bytes: number): void {
  if (bytes <= MAX_SETTINGS_FILE_BYTES) return;
  const problem = `${path} has ${TOO_LARGE}, which is too large for a configuration, token, key or CA file`;
  throw new Refusal('file_too_large', `${problem}; name the right file`);
}

/** Says briefly why a read has failed. The text omits the path, which may be a token that was given by mistake. */
export function readFailureOf(error: unknown): string {
  const { code = 'unreadable' } = error as NodeJS.ErrnoException;
  return code === 'file_too_large' ? `it has ${TOO_LARGE}` : code;
}
