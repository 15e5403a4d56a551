/**
 * Mounts the companions of the SQLite databases that a sandbox shows as single files, read-only. Without them, SQLite
 * would silently miss the rows in the write-ahead log, or read the half-written pages of a writer that has crashed.
 */
import { lstat, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { companionsOf, isDatabase } from '../files/sqlite-files.js';
import { holdLog } from './database-lock.js';
import type { JobView } from './job-view.js';

/** The offset in a database that SQLite locks for as long as a transaction uses the rollback journal. */
const RESERVED_BYTE = 0x4000_0001;
/** Matches the inode, the first byte and the last byte of each granted write lock in /proc/locks. */
const WRITE_LOCK = /^\d+: \w+ +ADVISORY +WRITE -?\d+ \w+:\w+:(\d+) (\d+) (\d+)$/gm;

/**
 * Call it after the staging folder is mounted, because that hides the companions in a granted folder.
 * @param files the real paths of the files that the sandbox shows one by one
 * @throws TaskError `invalid_args` if a companion is swapped for a link meanwhile
 */
export async function showCompanions(view: JobView, files: readonly string[]): Promise<void> {
  for (const file of new Set(files)) {
    // A visible folder is better than a mount, because it also shows the companions that come and go later.
    if (!view.layout.has(file) || view.layout.mountOf(dirname(file))?.kind === 'shown') continue;
    if (!(await isDatabase(file))) continue;
    // A reader of a closed database creates these, and cannot delete them because the database is read-only.
    view.layout.expect(`${file}-wal`, `${file}-shm`);
    let companions = await companionsOf(file);
    if (companions.some(({ suffix }) => suffix === '-wal')) {
      // A mount would outlast the log's deletion, and SQLite would mix its old pages with the database's newer ones.
      await holdLog(await view.keepOpen(file));
      companions = await companionsOf(file);
    }
    for (const { path, suffix } of companions) {
      if (view.layout.mountOf(path)?.path === path) continue;
      if (suffix === '-journal' && (await hasLiveWriter(file, path))) continue;
      await view.show(path, true).catch((error: NodeJS.ErrnoException) => {
        // The database's last user has just closed it.
        if (error.code !== 'ENOENT') throw error;
      });
    }
  }
}

/**
 * Whether the journal belongs to a transaction that is under way. It must stay hidden then, because a mount would
 * outlast the commit that deletes it, and SQLite would take it for the journal of a crash. The writer's lock, which
 * also holds in the sandbox, keeps the program from reading half-written pages.
 */
async function hasLiveWriter(database: string, journal: string): Promise<boolean> {
  const changedAt = async (): Promise<bigint | undefined> =>
    (await lstat(journal, { bigint: true }).catch(throwIfDiskError))?.ctimeNs;
  const before = await changedAt();
  // A writer has just committed, so any journal that comes next is its own too.
  if (before === undefined) return true;
  // Compare only the inode, because the kernel lists another device number than `stat` on Btrfs and overlays.
  const { ino } = await lstat(database, { bigint: true });
  const locks = await readFile('/proc/locks', 'latin1').catch(() => '');
  const isLocked = [...locks.matchAll(WRITE_LOCK)].some(
    ([, inode, first, last]) =>
      inode === String(ino) && Number(first) <= RESERVED_BYTE && RESERVED_BYTE <= Number(last),
  );
  return isLocked || before !== (await changedAt());
}
