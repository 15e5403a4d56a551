/**
 * Provides a lock that lasts as long as its process: a write lock of SQLite on an empty file. The kernel releases it
 * however the process dies, and keeps it while the process is stopped. So a slow holder is never taken for a dead one.
 *
 * A file beside the lock names its holder and when it was taken, for messages only. The folder may be open to other
 * users, so no link is followed and no file of theirs is written.
 */
import { closeSync, constants, fstatSync, lstatSync, openSync, readSync, rmSync, writeSync } from 'node:fs';
import { ownershipFault } from '@reelhost/protocol';
import { Refusal } from '../process/refusal.js';

/**
 * Opens an existing SQLite file with a busy timeout of 0, for instance with `better-sqlite3`. The caller supplies this
 * function, so that packages which take no lock need no native module.
 */
export type OpenLockDatabase = (path: string) => { exec(sql: string): unknown; close(): unknown };

export class LockedError extends Error {
  override readonly name = 'LockedError';
  /** The pid of the lock's holder, or null if the file that names the holder cannot be read. */
  readonly pid: number | null;
  constructor(path: string) {
    const { pid, since } = holderOf(path);
    super(
      `already running${pid === null ? '' : ` (pid ${pid})`}${since === null ? '' : ` since ${since}`}: ${path} is locked`,
    );
    this.pid = pid;
  }
}

const { O_CREAT, O_EXCL, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY } = constants;

export class LifeLock {
  private constructor(
    readonly path: string,
    private readonly open: OpenLockDatabase,
    private held: ReturnType<typeof hold>,
  ) {}

  /** Takes the lock. @throws LockedError, Refusal */
  static take(path: string, open: OpenLockDatabase): LifeLock {
    return new LifeLock(path, open, hold(path, open));
  }

  /** Whether the file at the path is still the one that is locked. */
  get inPlace(): boolean {
    return inodeOf(this.path) === this.held.inode;
  }

  /**
   * Takes the lock again if its file was removed, and returns whether it did.
   * @throws LockedError if another process was faster
   */
  restore(): boolean {
    if (this.inPlace) return false;
    const { database } = this.held;
    this.held = hold(this.path, this.open);
    database.close();
    return true;
  }

  release(): void {
    this.held.database.close();
  }
}

function hold(
  path: string,
  open: OpenLockDatabase,
): { readonly database: ReturnType<OpenLockDatabase>; readonly inode: number } {
  // `lockFile` closes the file before SQLite opens it, because closing it later would release the lock.
  const inode = lockFile(path);
  checkJournal(path);
  const database = open(path);
  try {
    // The transaction is never committed, so SQLite writes nothing.
    database.exec('BEGIN IMMEDIATE');
  } catch (error) {
    database.close();
    throw isBusy(error) ? new LockedError(path) : error;
  }
  if (inodeOf(path) === inode) {
    noteHolder(path);
    return { database, inode };
  }
  database.close();
  return hold(path, open);
}

/** Creates the lock file if it is missing, and returns its inode. */
function lockFile(path: string): number {
  const file = openOurs(path, O_RDWR | O_CREAT);
  try {
    return fstatSync(file).ino;
  } finally {
    closeSync(file);
  }
}

/**
 * Checks the owner of the `-journal` file that SQLite reads and writes beside the lock.
 * @throws Refusal unless it is a regular file of this user or root
 */
function checkJournal(path: string): void {
  try {
    closeSync(openOurs(`${path}-journal`, O_RDONLY));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

/** Opens a regular file of this user or root. The caller closes it. */
function openOurs(path: string, flags: number): number {
  let file: number;
  try {
    // Open without blocking, because a pipe with this name would block the process for ever.
    file = openSync(path, flags | O_NOFOLLOW | O_NONBLOCK, 0o600);
  } catch (error) {
    const entry = lstatSync(path, { throwIfNoEntry: false });
    const fault = entry === undefined ? null : entry.isFile() ? ownershipFault(path, entry) : `${path} is not a file`;
    throw fault === null ? error : new Refusal('lock_forbidden', fault, { cause: error });
  }
  const entry = fstatSync(file);
  const fault = entry.isFile() ? ownershipFault(path, entry) : `${path} is not a file`;
  if (fault === null) return file;
  closeSync(file);
  throw new Refusal('lock_forbidden', fault);
}

/**
 * Writes this process's pid and the current time to `<path>.pid`. It ignores failures, such as a full disk or another
 * user's file of that name, because the lock works without this file.
 */
function noteHolder(path: string): void {
  const note = `${path}.pid`;
  try {
    rmSync(note, { force: true });
    const file = openSync(note, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW, 0o600);
    try {
      writeSync(file, `${process.pid}\n${new Date().toISOString()}\n`);
    } finally {
      closeSync(file);
    }
  } catch {
    // The lock still holds. A second process just cannot name the holder's pid in its error message.
  }
}

function holderOf(path: string): { readonly pid: number | null; readonly since: string | null } {
  let text = '';
  try {
    const file = openOurs(`${path}.pid`, O_RDONLY);
    const bytes = Buffer.alloc(64);
    text = bytes.toString('latin1', 0, readSync(file, bytes));
    closeSync(file);
  } catch {
    // The `.pid` file is missing or cannot be trusted, so the holder is unknown.
  }
  const [, pid = null, since = null] = /^(\d{1,10})\n(?:([\d:.TZ-]+)\n)?$/.exec(text) ?? [];
  return { pid: pid === null ? null : Number(pid), since };
}

function isBusy(error: unknown): boolean {
  return error instanceof Error && 'code' in error && String(error.code).startsWith('SQLITE_BUSY');
}

function inodeOf(path: string): number | null {
  return lstatSync(path, { throwIfNoEntry: false })?.ino ?? null;
}
