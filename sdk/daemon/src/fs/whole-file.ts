/** Writes files that others see whole or not at all. */
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { flushFolderSync } from '../platform/flush.js';

/**
 * Replaces a file in one step. It is readable by its owner only. Two processes may write the same file: the last one
 * wins. With `flush` content and name are on the disk when this returns. @throws the error of the file system
 */
export function writeWhole(file: string, text: string, { flush = false } = {}): void {
  const partial = `${file}.${process.pid}`;
  try {
    writeFileSync(partial, text, { mode: 0o600, flush });
    renameSync(partial, file);
    if (flush) flushFolderSync(dirname(file));
  } catch (error) {
    rmSync(partial, { force: true });
    throw error;
  }
}
