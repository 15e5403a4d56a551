/** Creates folders and appends lines so that they survive a power cut. whole-file.ts writes whole files. */
import { appendFileSync, existsSync, mkdirSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { flushFolderSync } from '../platform/flush.js';

/** Appends to a private file, and flushes it. A power cut before the return may leave a part of the text. */
export function appendDurably(file: string, text: string): void {
  const isNew = !existsSync(file);
  appendFileSync(file, text, { mode: 0o600, flush: true });
  if (isNew) flushFolderSync(dirname(file));
}

/**
 * Creates a folder and its missing parents with the default mode, and flushes their directory entries.
 * @returns the topmost new folder, or undefined if `path` already existed
 */
export function makeFolder(path: string): string | undefined {
  const first = mkdirSync(resolve(path), { recursive: true });
  if (first !== undefined) flushNewFolders(path, dirname(first));
  return first;
}

/**
 * Flushes the directory entries of `path` and of its new parents. Otherwise a power cut could lose such a folder, and
 * with it even flushed files.
 * @param existing the nearest ancestor that existed before
 */
export function flushNewFolders(path: string, existing: string): void {
  for (let made = resolve(path); made.length > existing.length; made = dirname(made)) flushFolderSync(dirname(made));
}
