/**
 * Finds what other users may not read in `/etc`, such as `shadow` and the SSH host keys. The kernel keeps those from an
 * ordinary user's job, but root's job runs as their owner. The scan runs for each job, and is synchronous because that
 * takes a fraction of the CPU time.
 */
import { isUtf8 } from 'node:buffer';
import { constants, lstatSync, readdirSync, type Stats } from 'node:fs';
import { SandboxUnavailable } from './mechanism.js';
import type { Route } from './route.js';

export const SETTINGS_FOLDER = '/etc';
const SLASH = Buffer.from('/');

/** The path is in bytes, because a name that is not UTF-8 would otherwise seem to be missing. */
type Entry = readonly [path: Buffer, stats: Stats];

/**
 * Lists the outermost private files and folders below a real path. A folder that cannot be listed counts as private.
 * @throws {SandboxUnavailable} if such a path is not UTF-8, because no argument of bubblewrap could name it
 */
export function privateEntriesIn(folder: string): Route[] {
  return privateEntriesBelow(Buffer.from(folder)).map(([path, stats]) => {
    if (isUtf8(path)) return { real: String(path), stats, links: [], detours: [] };
    throw new SandboxUnavailable(
      `${path} is private, and cannot be hidden because its path is not UTF-8`,
      'rename it, or run the host as an ordinary user',
    );
  });
}

function privateEntriesBelow(folder: Buffer): Entry[] {
  return readdirSync(folder, { withFileTypes: true, encoding: 'buffer' })
    .filter((entry) => !entry.isSymbolicLink())
    .flatMap(({ name }) => privateEntriesAt(Buffer.concat([folder, SLASH, name])));
}

function privateEntriesAt(path: Buffer): Entry[] {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return [];
  // Whoever may enter a folder can read its public files, even without the right to list them.
  if ((stats.mode & (stats.isDirectory() ? constants.S_IXOTH : constants.S_IROTH)) === 0) return [[path, stats]];
  try {
    return stats.isDirectory() ? privateEntriesBelow(path) : [];
  } catch {
    return [[path, stats]];
  }
}
