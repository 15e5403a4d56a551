/**
 * Takes the shared lock that each connection holds on a SQLite database in WAL mode. It delays neither a writer nor a
 * checkpoint, but it keeps the last connection from deleting the log.
 */
import type { FileHandle } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { trySharedLock } from '@reelhost/daemon/syscalls/range-lock';
import { readAt } from '../files/sqlite-files.js';

/** The byte of the header that is 2 in WAL mode. In any other mode, the lock would block writers. */
const WRITE_VERSION_AT = 18;
const SHARED_BYTES = { first: 0x4000_0002, count: 510 } as const;
/** The lock waits for a connection that is closing, but not for a program that keeps the database to itself. */
const MAX_WAIT_MS = 2_000;
const RETRY_MS = 5;

/** The lock lasts until `database` is closed. There is none on a file system without locks, or if koffi cannot be loaded. */
export async function holdLog(database: FileHandle): Promise<void> {
  if ((await readAt(database, WRITE_VERSION_AT, 1))[0] !== 2) return;
  const deadline = performance.now() + MAX_WAIT_MS;
  try {
    while (!(await trySharedLock(database, SHARED_BYTES.first, SHARED_BYTES.count)) && performance.now() < deadline)
      await sleep(RETRY_MS);
  } catch {
    // The job can still read the database.
  }
}
