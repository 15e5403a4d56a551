/**
 * How the agent reaches an entry of the workspace. The project may have left anything there, and one of its processes may
 * still run. So each folder is opened through the one before, and no link is followed.
 */
import { closeSync, constants, lstatSync, mkdirSync, openSync } from 'node:fs';
import type { Names } from './protocol.js';

export const ROOT = '/ws';
export const FOLDER = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW;

/** An answer with a code of our own, or of the file system. */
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

/** The path of an entry of an open folder. It leads there whatever happens to the folder's name. */
export function inside(folder: number, name: string): string {
  return `/proc/self/fd/${folder}/${name}`;
}

/** Calls `work` with a file or folder that is open meanwhile. */
export function opened<T>(path: string | Buffer, flags: number, work: (descriptor: number) => T): T {
  const descriptor = openSync(path, flags, 0o644);
  try {
    return work(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Calls `work` with the open folder `names`. With `make`, missing folders are made. */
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

/** Calls `work` with the open folder above an entry, and the name of the entry. */
export function above<T>(names: Names, make: boolean, work: (folder: number, name: string) => T): T {
  const name = names.at(-1);
  if (!isName(name)) throw invalid('it is the workspace itself');
  return inFolder(names.slice(0, -1), make, (folder) => work(folder, name));
}

/** What `work` gives, or `otherwise` where something on the way is missing. */
export function unlessMissing<T>(otherwise: T, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return otherwise;
    throw error;
  }
}
