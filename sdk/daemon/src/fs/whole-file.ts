/**
 * Writes a file atomically and durably. docs/stored-formats.md lists every file, and says which need no flush.
 */
import { linkSync, promises, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { flushFolder, flushFolderSync } from '../platform/flush.js';

/**
 * Writes a file that others see whole or not at all, readable by its owner only. Content and name are on the disk when
 * this returns. Two processes may write the same file: the last one wins.
 * @param flush false for a file whose reader copes with finding it missing, empty or old
 * @param replace false refuses an existing file or link with EEXIST
 * @throws the error of the file system
 */
export function writeWhole(file: string, text: string, { flush = true, replace = true } = {}): void {
  const partial = temporaryName(file);
  try {
    writeFileSync(partial, text, { mode: 0o600, flag: 'wx', flush });
    if (replace) renameSync(partial, file);
    else renameIfFree(partial, file);
    if (flush) flushFolderSync(dirname(file));
  } catch (error) {
    rmSync(partial, { force: true });
    throw error;
  }
}

/** The form of {@link writeWhole} that does not block. It also makes the missing folders, for their owner only. */
export async function writeWholeAsync(file: string, text: string): Promise<void> {
  const partial = temporaryName(file);
  const firstNew = (await promises.mkdir(dirname(file), { recursive: true, mode: 0o700 })) ?? file;
  try {
    await promises.writeFile(partial, text, { mode: 0o600, flag: 'wx', flush: true });
    await promises.rename(partial, file);
  } catch (error) {
    await promises.rm(partial, { force: true });
    throw error;
  }
  for (let made = file; made.length >= firstNew.length; made = dirname(made)) await flushFolder(dirname(made));
}

/**
 * Returns a random name beside a file. It does not use the pid, which processes in containers that share the folder may
 * have in common.
 */
export function temporaryName(file: string): string {
  return `${file}.${Math.floor(Math.random() * 1e12)}`;
}

function renameIfFree(from: string, to: string): void {
  try {
    linkSync(from, to);
    rmSync(from);
  } catch {
    // The link failed because `to` exists, or because this file system has no hard links. Creating `to` exclusively
    // throws in the first case, and reserves the name in the second.
    writeFileSync(to, '', { mode: 0o600, flag: 'wx' });
    renameSync(from, to);
  }
}
