/** Locks a range of a file on Linux. The lock belongs to the open file, so closing another descriptor does not end it. */
import type { FileHandle } from 'node:fs/promises';
import { call } from './libc.js';

const F_OFD_SETLK = 37;

/**
 * Takes a shared lock without waiting. It lasts until `file` is closed.
 * @returns false if another lock excludes it
 * @throws what `call` of libc.ts throws, for example on a file system without locks
 */
export async function trySharedLock(file: FileHandle, firstByte: number, bytes: number): Promise<boolean> {
  // This is a `struct flock`. Its zeros are F_RDLCK with SEEK_SET, and the process id that such a lock requires.
  const lock = new BigInt64Array([0n, BigInt(firstByte), BigInt(bytes), 0n]);
  try {
    await call('fcntlLock', file.fd, F_OFD_SETLK, lock);
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EAGAIN' || code === 'EACCES') return false;
    throw error;
  }
}
