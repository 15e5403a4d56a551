/**
 * Keeps `--mark-done` apart from the watch that it serves, because a watch reads its records only at its start. Equal
 * watches share a read lock on an empty SQLite file, and `--mark-done` needs that file alone.
 */
import { dirname } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { appendDurably } from '@reelhost/daemon/fs/durable-names';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { loadSqlite } from '../../client/state-dir/lock-database.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import type { Setup } from '../setup.js';
import { stateFilesOf } from './watch-state.js';

/** Releases a lock. Keep this function while you need the lock, which garbage collection would otherwise release. */
export type Release = () => void;

const SHARED = 'BEGIN; SELECT 1 FROM sqlite_master';
/** The transaction is never committed, and its journal stays in memory, so SQLite writes nothing. */
const EXCLUSIVE = 'PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE';
const POLL_MS = 1_000;

/** Takes the lock of a running watch, and waits while `--mark-done` has it. */
export async function lockForWatch(setup: Setup): Promise<Release> {
  for (let isFirst = true; ; isFirst = false) {
    // Go on without a lock that cannot be taken, as on a full disk, because the watch's own work does not need it.
    const release = await tryLock(stateFilesOf(setup).lock, SHARED).catch(() => () => undefined);
    if (release !== undefined) return release;
    if (isFirst) setup.reporter.report({ event: 'held', reason: '--mark-done is running', againInMs: POLL_MS });
    await wait(POLL_MS);
  }
}

/**
 * Takes the lock for `--mark-done`. Call this only once for equal watches.
 * @throws CommandError alreadyRunning if the watch runs
 */
export async function lockForMarks(setup: Setup): Promise<Release> {
  const { lock } = stateFilesOf(setup);
  const release = await tryLock(lock, EXCLUSIVE).catch((cause: unknown) => {
    if (cause instanceof CommandError) throw cause;
    throw new CommandError(ExitCode.unhealthy, `cannot lock ${lock}: ${fileErrorMessage(cause)}`, { cause });
  });
  if (release !== undefined) return release;
  const problem = `this watch of ${setup.folder} is running, or another --mark-done is, so nothing was marked`;
  throw new CommandError(ExitCode.alreadyRunning, `${problem}; stop it first, a [[watch]] with: reelhost stop --wait`);
}

/** Returns undefined if another process has a conflicting lock. */
async function tryLock(path: string, sql: string): Promise<Release | undefined> {
  const open = await loadSqlite();
  makePrivateFolder(dirname(path));
  // Create the file before SQLite opens it, because closing any descriptor of it releases this process's lock.
  appendDurably(path, '');
  const database = open(path);
  try {
    database.exec(sql);
    return () => void database.close();
  } catch (error) {
    database.close();
    if (String((error as NodeJS.ErrnoException).code).startsWith('SQLITE_BUSY')) return undefined;
    throw error;
  }
}
