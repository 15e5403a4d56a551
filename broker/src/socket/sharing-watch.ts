/**
 * Determines whether another user may have made a connection to a socket. Its present mode is not enough, because a
 * connection can wait in the kernel's backlog while `chmod` makes the socket private again. So after any change of the
 * file, the user of each connection is looked up until the backlog has been empty once.
 */
import { type BigIntStats, lstatSync } from 'node:fs';
import type { Server } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** Whether the peer with this user id is foreign. The id is undefined if the lookup has failed. */
export type ForeignTest = (uid: number | undefined) => boolean;

/** The test for a shared socket, on which every peer is foreign unless it is known to be the owner. */
export const isNotOwner: ForeignTest = (uid) => uid === undefined || uid !== process.geteuid?.();

export class SharingWatch {
  readonly #inode: bigint | undefined;
  /** The socket file's ctime when it was last known to be private, with no other user's connection in the backlog. */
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
   * Returns the test for a connection that is accepted now, or undefined if it must be the owner's. If the file has
   * changed but is private, this also starts the wait for an empty backlog.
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
    // The change may have been a mere `touch`, so a peer is foreign only if its user could not open the private file.
    const admitted = [process.geteuid?.(), 0, Number(own?.uid)];
    return (uid) => uid !== undefined && !admitted.includes(uid);
  }

  /**
   * Trusts the private socket again once its backlog is empty, which is when a whole iteration of the event loop
   * accepts no connection.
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
