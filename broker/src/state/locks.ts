/** The broker's locks on its state directory and its sockets. */
import { LifeLock } from '@reelhost/daemon/fs/life-lock';
import SQLite from 'better-sqlite3';

/** @throws LockedError, Refusal */
export function takeLock(path: string): LifeLock {
  return LifeLock.take(path, (file) => new SQLite(file, { timeout: 0, fileMustExist: true }));
}
