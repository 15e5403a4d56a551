/**
 * Chooses the `TAY_SOCKET_PATH` of an executor that is not built in. It gets a socket in the login's runtime directory
 * whenever that exists, because a wrapper around the executor may hide `/tmp`. Otherwise it gets the persistent socket
 * in `/tmp`. See docs/adr/0028-a-lasting-socket.md.
 */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { readBrokerStatus } from '../../client/health/broker-status.js';
import { isConnected, LOADS_WITHIN_MS } from '../../client/health/part-troubles.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { PartPlan, PartView } from '../../config/part.js';

const POLL_MS = 5_000;

/** Returns the socket for a process that starts now, or undefined if the component has no choice of sockets. */
export function chooseSocket({ loginSocket, rules }: PartPlan): string | undefined {
  if (loginSocket === undefined) return undefined;
  try {
    // Create the folder now, because a wrapper may mount it before the broker listens.
    makePrivateFolder(dirname(loginSocket), { flush: false });
    return loginSocket;
  } catch {
    return rules?.socket;
  }
}

/** Restarts the executors that a logout or login has left without a connection. Returns a function that ends the watch. */
export function watchExecutorSockets(
  brokerSocket: string,
  parts: () => readonly PartView[],
  restart: (name: string) => void,
  log: UpLog,
): () => void {
  /**
   * The executors that were restarted to move them to the socket in the login's runtime directory, and have not
   * connected since. They are not restarted for that reason again, so that frequent logins cannot keep interrupting an
   * executor that starts slowly.
   */
  const movedBack = new Set<string>();
  const hasBetterSocket = ({ name, socket, loginSocket, state }: PartView): boolean => {
    if (loginSocket === undefined || state.phase !== 'running') return false;
    if (!existsSync(dirname(dirname(loginSocket)))) return socket === loginSocket;
    return socket !== loginSocket && !movedBack.has(name) && Date.now() - state.since > LOADS_WITHIN_MS;
  };
  let suspects = new Set<number | null>();
  const poll = async (): Promise<void> => {
    const before = suspects;
    suspects = new Set();
    if (movedBack.size === 0 && !parts().some(hasBetterSocket)) return;
    const broker = await readBrokerStatus(brokerSocket, POLL_MS);
    for (const part of parts()) {
      const { name, executor, state } = part;
      if (broker.stats === null || executor === undefined || state.phase !== 'running') continue;
      // Do not restart a disconnected executor that has a job, because it may still deliver the result.
      const owesReport = broker.stats.held_slots?.some(
        (slot) => slot.executor === executor && slot.reason !== 'starting',
      );
      if (isConnected({ executor, pid: state.pid }, broker)) movedBack.delete(name);
      else if (owesReport || !hasBetterSocket(part)) continue;
      // Wait for a second poll, because the first may have met a broker that had just restarted.
      else if (!before.has(state.pid)) suspects.add(state.pid);
      else {
        if (part.socket !== part.loginSocket) movedBack.add(name);
        log('info', 'up.part_changes_socket', { part: name, pid: state.pid });
        restart(name);
      }
    }
  };
  const timer = setInterval(() => void poll(), POLL_MS).unref();
  return () => clearInterval(timer);
}
