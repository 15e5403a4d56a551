/**
 * Finds what other users may not read in `/etc`, such as `shadow` and the SSH host keys. The kernel keeps those from an
 * ordinary user's job, but root's job runs as their owner. The scan runs for each job, and is synchronous because that
 * takes a fraction of the CPU time.
 */
import { constants, lstatSync, readdirSync } from 'node:fs';
import type { Route } from './route.js';

export const SETTINGS_FOLDER = '/etc';

/** Lists the outermost private files and folders below a real path. A folder that cannot be listed counts as private. */
export function privateEntriesIn(folder: string): Route[] {
  return readdirSync(folder, { withFileTypes: true })
    .filter((entry) => !entry.isSymbolicLink())
    .flatMap(({ name }) => privateEntriesAt(`${folder}/${name}`));
}

function privateEntriesAt(real: string): Route[] {
  const stats = lstatSync(real, { throwIfNoEntry: false });
  if (stats === undefined) return [];
  const itself = [{ real, stats, links: [], detours: [] }];
  // Whoever may enter a folder can read its public files, even without the right to list them.
  if ((stats.mode & (stats.isDirectory() ? constants.S_IXOTH : constants.S_IROTH)) === 0) return itself;
  try {
    return stats.isDirectory() ? privateEntriesIn(real) : [];
  } catch {
    return itself;
  }
}
