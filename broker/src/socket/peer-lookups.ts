/**
 * Looks up the user behind each connection to a shared socket, to decide whether it is the host's owner. Each lookup
 * starts a process, so only a few run at once, and the other connections wait in order.
 *
 * A connection that waits too long is closed, and the peer can reconnect. Assuming that the peer is another user would
 * be worse, because the owner's jobs would then stay marked as another user's.
 */
import type { Socket } from 'node:net';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { lookUpPeer, peerLookupProblem } from '@reelhost/daemon/platform/peer-user';
import type { Settings } from '../core/index.js';
import type { ForeignTest } from './sharing-watch.js';

type Limits = Pick<Settings, 'maxPeerLookups' | 'peerLookupTimeoutMs' | 'maxConnections' | 'helloTimeoutMs'>;

interface Waiter {
  readonly socket: Socket;
  readonly timer: NodeJS.Timeout;
  readonly foreignTest: ForeignTest;
  readonly onKnown: (isForeign: boolean, uid?: number) => void;
}

/**
 * Tests whether this system can look up the user behind a connection. The broker keeps the answer until it exits. So
 * the test gets a longer timeout than a normal lookup, in case the host is slow while it starts.
 */
export async function canLookUpPeers({ helloTimeoutMs }: Limits, log: Logger): Promise<boolean> {
  const problem = await peerLookupProblem(helloTimeoutMs);
  if (problem === undefined) return true;
  const reason = `${problem}; an [[executor]] that runs as another user needs private_socket = false`;
  log.warn({ event: 'peer.no_lookup', reason });
  return false;
}

export class PeerLookups {
  readonly #waiting = new Set<Waiter>();
  #running = 0;
  #problem: string | undefined;
  #isClosed = false;

  constructor(
    private readonly limits: Limits,
    private readonly log: Logger,
    private readonly lookUp: typeof lookUpPeer = lookUpPeer,
  ) {}

  /**
   * Looks up the peer's user, and passes the result of `foreignTest` to `onKnown`. Closes the connection instead if the
   * queue of lookups is full or too slow. The socket must be paused.
   */
  identify(socket: Socket, foreignTest: ForeignTest, onKnown: Waiter['onKnown']): void {
    socket.on('error', () => undefined);
    const timer = setTimeout(() => this.#refuse(waiter), this.limits.helloTimeoutMs);
    const waiter = { socket, timer, foreignTest, onKnown };
    this.#waiting.add(waiter);
    this.#startLookups();
    if (this.#waiting.size > this.limits.maxConnections) this.#refuse(waiter);
  }

  /** Closes the connections whose user is not known yet. */
  close(): void {
    this.#isClosed = true;
    for (const waiter of this.#waiting) {
      this.#dequeue(waiter);
      waiter.socket.destroy();
    }
  }

  #startLookups(): void {
    for (const waiter of this.#waiting) {
      if (this.#running >= this.limits.maxPeerLookups) return;
      this.#dequeue(waiter);
      void this.#run(waiter);
    }
  }

  async #run({ socket, foreignTest, onKnown }: Waiter): Promise<void> {
    this.#running++;
    const { answer, ended } = this.lookUp(socket, this.limits.peerLookupTimeoutMs);
    const user = await answer;
    const uid = 'uid' in user ? user.uid : undefined;
    const isForeign = foreignTest(uid);
    const problem = isForeign && 'problem' in user ? user.problem : undefined;
    if (problem !== undefined && problem !== this.#problem)
      this.log.warn({ event: 'peer.unidentified', reason: `${problem}; the peer counts as another user` });
    this.#problem = problem;
    if (this.#isClosed || socket.destroyed) socket.destroy();
    else onKnown(isForeign, isForeign ? uid : undefined);
    await ended;
    this.#running--;
    this.#startLookups();
  }

  #refuse(waiter: Waiter): void {
    this.#dequeue(waiter);
    waiter.socket.destroy();
    this.log.warn({ event: 'peer.refused', reason: 'too_many_connections' });
  }

  #dequeue(waiter: Waiter): void {
    this.#waiting.delete(waiter);
    clearTimeout(waiter.timer);
  }
}
