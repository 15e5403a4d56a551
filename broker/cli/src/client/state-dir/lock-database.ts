/** Loads SQLite for its file locks, which the kernel releases when their process ends, even in a crash. */
import type { OpenLockDatabase } from '@reelhost/daemon/fs/life-lock';
import { NativeModuleError } from '@reelhost/daemon/process/native-module';
import { CommandError, ExitCode } from '../../exit-codes.js';

/** @throws CommandError badConfig if the native module cannot be loaded */
export async function loadSqlite(): Promise<OpenLockDatabase> {
  try {
    const { default: SQLite } = await import('better-sqlite3');
    new SQLite(':memory:').close();
    return (path) => new SQLite(path, { timeout: 0, fileMustExist: true });
  } catch (cause) {
    throw new CommandError(ExitCode.badConfig, new NativeModuleError(cause).message, { cause });
  }
}
