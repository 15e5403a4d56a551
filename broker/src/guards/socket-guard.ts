/** Restores the broker's socket and lock files if they were removed. */
import { dirname } from 'node:path';
import type { LifeLock } from '@reelhost/daemon/fs/life-lock';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { SocketServer } from '../socket/server.js';
import type { MaintenanceTask } from './housekeeping.js';

/** Binds the socket again if its file was removed, but only while this broker holds the socket's lock. */
export function socketGuard(server: SocketServer, isLocked: () => boolean, log: Logger): MaintenanceTask {
  let isLost = false;
  const restore = async (): Promise<void> => {
    let line = {
      event: 'socket.replaced',
      reason: 'something else is at the path of the socket; it was left untouched',
    };
    try {
      if (await server.restore()) {
        return log.warn({ event: 'socket.restored', reason: 'the socket file was removed; it is bound again' });
      }
    } catch (error) {
      line = { event: 'socket.lost', reason: (error as Error).message };
    }
    if (!isLost) log.error(line);
    isLost = true;
  };
  let ownerSocketProblem: string | undefined;
  const warnOfOwnerSocket = ({ message }: Error): void => {
    if (message !== ownerSocketProblem) log.error({ event: 'socket.lost', reason: message });
    ownerSocketProblem = message;
  };
  return {
    everyMs: 5000,
    run: () => {
      if (server.inPlace) {
        isLost = false;
        if (isLocked()) server.followMode().catch(warnOfOwnerSocket);
      } else if (isLocked()) void restore();
    },
  };
}

/** Restores lock files that were removed. The first of `locks` must be the socket's. */
export function lockGuard(locks: readonly LifeLock[], log: Logger): MaintenanceTask {
  const lost = new Set<LifeLock>();
  const check = (lock: LifeLock, at: number): void => {
    const { path } = lock;
    try {
      // The socket's folder may have been removed too, so recreate it with private permissions.
      if (at === 0) makePrivateFolder(dirname(path));
      if (lock.restore()) log.warn({ event: 'lock.restored', path });
      lost.delete(lock);
    } catch (error) {
      if (!lost.has(lock)) log.error({ event: 'lock.lost', path, reason: (error as Error).message });
      lost.add(lock);
    }
  };
  return { everyMs: 5000, run: () => locks.forEach(check) };
}
