/**
 * Decides whether a new connection may come from another user than the owner, so that its user must be looked up.
 *
 * The socket's current mode is not enough. Another user can connect while the socket is shared, and still wait in the
 * kernel's listen backlog after `chmod` has made it private. So after any change of the socket file, every peer's user
 * is looked up until the socket is private and the backlog has been empty once.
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
  /**
   * The socket file's ctime when the socket was last known to be private, with no other user's connection waiting to be
   * accepted. While the ctime stays the same, only the owner can have connected.
   */
  #cleanAt: bigint | undefined;
  /** Whether the socket has been seen open to other users, whose connections may still be waiting to be accepted. */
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
    // Ignore the file at the path if it has replaced this socket's file. Peers may still reach this socket through a
    // link or a bind mount, whatever the mode of the new file.
    const own = entry?.ino === this.#inode ? entry : undefined;
    if (own !== undefined) {
      if (admitsOthers(own)) this.#wasShared = true;
      else if (!this.#wasShared && own.ctimeNs === this.#cleanAt) return undefined;
      else if (!this.#isSettling) void this.#settle(own.ctimeNs);
    }
    if (this.#wasShared) return isNotOwner;
    // Nothing shows that the socket was opened to other users: a mere `touch` also changes its file. So distrust only a
    // peer whose user is known and could not have opened a private socket.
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
