/** Allows one encode per output on this host. The kernel holds the lock, so no kill or reboot leaves a stale one. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { constants, open, stat } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { Refused } from '../errors.js';
import { makeFolder } from '../files/local-files.js';

interface Lock {
  close(): unknown;
}

/** The flag with which `open` takes an exclusive lock on macOS and the BSDs. Node has no constant for it. */
const O_EXLOCK = 0x20;
/** The prefixes for sockets that need no file: abstract sockets on Linux, and named pipes on Windows. */
const NAMESPACES: Partial<Record<NodeJS.Platform, string>> = { linux: '\0', win32: '\\\\.\\pipe\\' };
/**
 * Lock names fill the maximum length of a socket name, because Node's releases pad a shorter name in different ways,
 * and would then not see each other's locks.
 */
const NAME_LENGTH = 107;

/** Runs `work` while it holds a lock on each output. It creates the outputs' folders. @throws Refused */
export async function withOutputLocks<T>(outputs: readonly string[], work: () => Promise<T>): Promise<T> {
  const locks: Lock[] = [];
  try {
    for (const path of outputs) locks.push(await lockOutput(path));
    return await work();
  } finally {
    for (const lock of locks) await lock.close();
  }
}

async function lockOutput(path: string): Promise<Lock> {
  await makeFolder(dirname(path));
  // The device and inode identify the folder, whichever path leads to it.
  const { dev, ino } = await stat(dirname(path), { bigint: true });
  const hash = createHash('sha512').update(`${dev} ${ino} ${basename(path)}`);
  try {
    return await take(`reelhost-output-${hash.digest('hex')}`.slice(0, NAME_LENGTH));
  } catch (cause) {
    if (!['EADDRINUSE', 'EAGAIN'].includes((cause as NodeJS.ErrnoException).code ?? '')) throw cause;
    throw new Refused(`another encode is writing ${path}; wait for it, or name another output`, { cause });
  }
}

async function take(name: string): Promise<Lock> {
  const namespace = NAMESPACES[process.platform];
  const { O_CREAT, O_NOFOLLOW, O_NONBLOCK } = constants;
  if (namespace === undefined) return await open(join(tmpdir(), name), O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_EXLOCK);
  const server = createServer((socket) => socket.destroy()).listen({ path: namespace + name, exclusive: true });
  await once(server, 'listening');
  return server.unref();
}
