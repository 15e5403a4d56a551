/**
 * Lets the validator inspect a real session directory. It checks every part of a path with lstat and opens files
 * without following links, so it leaves the directory only for a pinned source, which counts as a regular file. Paths
 * are relative and normalised.
 */
import { closeSync, constants, fstatSync, lstatSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { FileFacts, FileHead, SessionFiles } from './core/argv/session-files.js';

/** Maps the path of each pin in the session to the cached file that it links to. */
export type Pins = ReadonlyMap<string, string>;

/** Returns the validator's view of the files in `directory`, whose path must have its symbolic links resolved. */
export function sessionFiles(directory: string, pins: Pins = new Map()): SessionFiles {
  return {
    facts: (path) => factsOf(directory, path, pins),
    head: (path, maxBytes) => headOf(directory, path, maxBytes, pins),
    names: (path) => {
      if (factsOf(directory, path, pins).kind !== 'directory') return [];
      try {
        return readdirSync(join(directory, path));
      } catch {
        return [];
      }
    },
  };
}

function factsOf(directory: string, path: string, pins: Pins): FileFacts {
  const parts = path === '' ? [] : path.split('/');
  if (parts.some((part) => part === '' || part === '.' || part === '..')) return { kind: 'other' };
  let facts: FileFacts = one(directory, '');
  let at = directory;
  let name = '';
  for (const part of parts) {
    if (facts.kind === 'symlink' || facts.kind === 'other') return facts;
    if (facts.kind !== 'directory') return { kind: 'absent' };
    at = join(at, part);
    name = name === '' ? part : `${name}/${part}`;
    facts = one(at, name, pins.get(name));
  }
  return facts;
}

function one(real: string, name: string, pin?: string): FileFacts {
  try {
    const stat = lstatSync(real, { bigint: true });
    const id = `${stat.dev}:${stat.ino}`;
    // Use the id of the pin's link, so that two names of one source count as two files, as copies would.
    if (pin !== undefined) return { kind: 'file', bytes: statSync(pin).size, id, links: 1 };
    if (stat.isSymbolicLink()) return name === '' ? { kind: 'directory', id } : { kind: 'symlink', at: name };
    if (stat.isDirectory()) return { kind: 'directory', id };
    if (stat.isFile()) return { kind: 'file', bytes: Number(stat.size), id, links: Number(stat.nlink) };
    return { kind: 'other' };
  } catch {
    return { kind: 'absent' };
  }
}

function headOf(directory: string, path: string, maxBytes: number, pins: Pins): FileHead | undefined {
  if (factsOf(directory, path, pins).kind !== 'file') return undefined;
  let descriptor: number;
  try {
    descriptor = openSync(
      pins.get(path) ?? join(directory, path),
      constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
    );
  } catch {
    return undefined;
  }
  try {
    if (!fstatSync(descriptor).isFile()) return undefined;
    const buffer = Buffer.alloc(maxBytes + 1);
    let length = 0;
    while (length < buffer.length) {
      const got = readSync(descriptor, buffer, length, buffer.length - length, length);
      if (got === 0) break;
      length += got;
    }
    return { bytes: buffer.toString('latin1', 0, Math.min(length, maxBytes)), whole: length <= maxBytes };
  } catch {
    return undefined;
  } finally {
    closeSync(descriptor);
  }
}
