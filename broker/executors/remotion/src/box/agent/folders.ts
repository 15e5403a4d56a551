/**
 * Opens the entries of a workspace safely for the agent. The project may have left anything there, and one of its
 * processes may still run. Each folder is therefore opened through its parent's descriptor, and no link is followed.
 */
import { closeSync, constants, lstatSync, mkdirSync, openSync } from 'node:fs';
import type { Names } from './protocol.js';

export const ROOT = '/ws';
export const FOLDER = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW;

/** An error that the agent sends to the host, with one of our codes or one of the file system's. */
export class Refusal extends Error {
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

export const invalid = (message: string): Refusal => new Refusal('invalid_path', message);
export const codeOf = (error: unknown): string => String((error as NodeJS.ErrnoException).code ?? '');
export const isName = (name: string | undefined): name is string =>
  name !== undefined && name !== '' && name !== '.' && name !== '..' && !name.includes('/');

/** Returns the path of an entry in an open folder. The path stays valid even if the folder is renamed or replaced. */
export function inside(folder: number, name: string): string {
  return `/proc/self/fd/${folder}/${name}`;
}

/** Opens a file or folder, passes its descriptor to `work`, and closes it. */
export function opened<T>(path: string | Buffer, flags: number, work: (descriptor: number) => T): T {
  const descriptor = openSync(path, flags, 0o644);
  try {
    return work(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Calls `work` with a descriptor of the folder at the path `names`. If `make` is true, creates missing folders. */
export function inFolder<T>(names: Names, make: boolean, work: (folder: number) => T): T {
  let folder = openSync(ROOT, FOLDER);
  try {
    for (const [index, name] of names.entries()) {
      const next = openNext(folder, name, make, names.slice(0, index + 1).join('/'));
      closeSync(folder);
      folder = next;
    }
    return work(folder);
  } finally {
    closeSync(folder);
  }
}

function openNext(folder: number, name: string, make: boolean, shown: string): number {
  if (!isName(name)) throw invalid('a name is not allowed');
  const path = inside(folder, name);
  for (let isMade = false; ; isMade = true) {
    try {
      return openSync(path, FOLDER);
    } catch (error) {
      if (codeOf(error) === 'ENOENT' && make && !isMade) makeFolder(path);
      else if (codeOf(error) !== 'ENOTDIR' && codeOf(error) !== 'ELOOP') throw error;
      else throw invalid(`${shown} is ${lstatSync(path).isSymbolicLink() ? 'a symbolic link' : 'not a folder'}`);
    }
  }
}

function makeFolder(path: string): void {
  try {
    mkdirSync(path, { mode: 0o755 });
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error;
  }
}

/** Calls `work` with the descriptor of an entry's parent folder, and the entry's name. */
export function above<T>(names: Names, make: boolean, work: (folder: number, name: string) => T): T {
  const name = names.at(-1);
  if (!isName(name)) throw invalid('it is the workspace itself');
  return inFolder(names.slice(0, -1), make, (folder) => work(folder, name));
}

/** Returns the result of `work`, or `otherwise` if it fails with ENOENT. */
export function unlessMissing<T>(otherwise: T, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return otherwise;
    throw error;
  }
}
