/**
 * Queries Linux for whether files are open for writing. Linux refuses a read lease on such a file, even if `/proc` hides
 * the writer. A lease delays every new writer, so it is released in the turn of the event loop that takes it.
 */
import { close, constants, open } from 'node:fs';
import { promisify } from 'node:util';
import { callSync, systemCallProblem } from './libc.js';

/** `unknown` is the answer for another user's file, on a file system without leases, and if koffi cannot be loaded. */
export type LeaseAnswer = 'written' | 'free' | 'unknown';

const F_SETLEASE = 1024;
const F_RDLCK = 0;
const F_UNLCK = 2;
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW | constants.O_NOCTTY;
const FILES_AT_ONCE = 32;

const openFile = promisify(open);
const closeFile = promisify(close);

/**
 * Returns an answer for each path, and never rejects.
 * @param paths on local disks, because NFS and SMB also refuse a lease on a finished file
 */
export async function queryLeases(paths: readonly string[]): Promise<LeaseAnswer[]> {
  if (paths.length === 0 || systemCallProblem() !== undefined) return paths.map(() => 'unknown');
  // A writer that opens a file during its lease causes SIGIO, which would end the process.
  if (process.listenerCount('SIGIO') === 0) process.on('SIGIO', () => undefined);
  const answers: LeaseAnswer[] = [];
  for (let at = 0; at < paths.length; at += FILES_AT_ONCE)
    answers.push(...(await Promise.all(paths.slice(at, at + FILES_AT_ONCE).map(queryLease))));
  return answers;
}

async function queryLease(path: string): Promise<LeaseAnswer> {
  let descriptor: number | undefined;
  try {
    descriptor = await openFile(path, OPEN_FLAGS);
    // A lease exists only in the kernel's memory, so these two calls never wait for the disk.
    callSync('fcntl', descriptor, F_SETLEASE, F_RDLCK);
    callSync('fcntl', descriptor, F_SETLEASE, F_UNLCK);
    return 'free';
  } catch (error) {
    // `open` also fails with EAGAIN while a file server holds a write lease for its client. That attempt recalls the
    // server's lease, so a later query gets the true answer.
    return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? 'written' : 'unknown';
  } finally {
    if (descriptor !== undefined) await closeFile(descriptor).catch(() => undefined);
  }
}
