/** Looks up the user behind each connection to a shared socket, to decide whether it is the host's owner. */
import type { Socket } from 'node:net';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { lookUpPeer, peerLookupProblem } from '@reelhost/daemon/syscalls/peer-user';
import type { ForeignTest } from './sharing-watch.js';

/** `uid` is set only for another user whose id is known. */
interface Peer {
  readonly isForeign: boolean;
  readonly uid?: number | undefined;
}

/** Tests whether this system can look up the user behind a connection. The broker keeps the answer until it exits. */
export function canLookUpPeers(log: Logger): boolean {
  const problem = peerLookupProblem();
  if (problem === undefined) return true;
  const reason = `${problem}; an [[executor]] that runs as another user needs private_socket = false`;
  log.warn({ event: 'peer.no_lookup', reason });
  return false;
}

export class PeerLookups {
  #problem: string | undefined;

  constructor(
    private readonly log: Logger,
    private readonly lookUp: typeof lookUpPeer = lookUpPeer,
  ) {}

  /** Applies `foreignTest` to the peer's user. A series of lookups that fail for one reason is logged once. */
  identify(socket: Socket, foreignTest: ForeignTest): Peer {
    const user = this.lookUp(socket);
    const uid = 'uid' in user ? user.uid : undefined;
    const isForeign = foreignTest(uid);
    const problem = isForeign && 'problem' in user ? user.problem : undefined;
    if (problem !== undefined && problem !== this.#problem)
      this.log.warn({ event: 'peer.unidentified', reason: `${problem}; the peer counts as another user` });
    this.#problem = problem;
    return { isForeign, uid: isForeign ? uid : undefined };
  }
}
