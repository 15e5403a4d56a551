/**
 * Determines whether another user may have made a connection to a socket. The socket's present mode is not enough,
 * because a connection can wait in the kernel's backlog while `chmod` makes the socket private again. So after any
 * change of the file, the user of each connection is looked up until the backlog has been empty once.
 */
import { type BigIntStats, lstatSync } from 'node:fs';
import type { Server } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';

/**
 * Whether the peer with this user id counts as another user than the owner. `uid` is undefined if the lookup failed.
 */
export type ForeignTest = (uid: number | undefined) => boolean;

/** The test for a shared socket, where every peer counts as another user unless it is known to be the owner. */
export const isNotOwner: ForeignTest = (uid) => uid === undefined || uid !== process.geteuid?.();

export class SharingWatch {
  readonly #inode: bigint | undefined;
  /** The socket file's ctime when it was last known to be private, and no other user was in its listen backlog. */
  #cleanAt: bigint | undefined;
  /** Whether the socket was shared, and its backlog has not been empty since it became private again. */
  #wasShared: boolean;
  #arrivals = 0;
  #isSettling = false;

  /** Create the watch right after the socket is bound. */
  constructor(
    private readonly path: string,
    server: Server,
  ) {
    const entry = entryAt(path);
    this.#inode = entry?.ino;
    this.#cleanAt = entry?.ctimeNs;
    this.#wasShared = isShared(path);
    for (const event of ['connection', 'drop', 'error']) server.on(event, () => this.#arrivals++);
  }

  /**
   * Returns a function that tests whether a newly accepted connection is another user's. Returns undefined if only the
   * owner can have connected. If the socket file has changed but is private, this also starts waiting for the kernel's
   * backlog to empty.
   */
  check(): ForeignTest | undefined {
    const entry = entryAt(this.path);
    // Another file at the path says nothing about this socket, which a link or a bind mount may still reach.
    const own = entry?.ino === this.#inode ? entry : undefined;
    if (own !== undefined) {
      if (admitsOthers(own)) this.#wasShared = true;
      else if (!this.#wasShared && own.ctimeNs === this.#cleanAt) return undefined;
      else if (!this.#isSettling) void this.#settle(own.ctimeNs);
    }
    if (this.#wasShared) return isNotOwner;
    // The socket was not seen to be shared, and a mere `touch` may have changed its file. So a peer counts as another
    // user only if it could not have opened a private socket.
    const admitted = [process.geteuid?.(), 0, Number(own?.uid)];
    return (uid) => uid !== undefined && !admitted.includes(uid);
  }

  /**
   * Waits until the private socket's backlog is empty, after which its peers need no user lookup. The backlog counts as
   * empty when a whole iteration of the event loop accepts no connection.
   */
  async #settle(ctimeNs: bigint): Promise<void> {
    this.#isSettling = true;
    await nextTurn();
    let before: number;
    do {
      before = this.#arrivals;
      await nextTurn();
    } while (this.#arrivals !== before);
    if (entryAt(this.path)?.ctimeNs === ctimeNs) {
      this.#cleanAt = ctimeNs;
      this.#wasShared = false;
    }
    this.#isSettling = false;
  }
}

/** Whether other users may be able to open the socket now. */
export function isShared(path: string): boolean {
  const entry = entryAt(path);
  return entry === undefined || admitsOthers(entry);
}

/** Whether the group or others may write. This covers ACLs too, because their mask appears as the group's bits. */
function admitsOthers({ mode }: BigIntStats): boolean {
  return (mode & 0o022n) !== 0n;
}

function entryAt(path: string): BigIntStats | undefined {
  try {
    return lstatSync(path, { bigint: true });
  } catch {
    return undefined;
  }
}
