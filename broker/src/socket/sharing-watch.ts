/**
 * Tells whether another user may have made a connection to a socket. Its present mode is not enough: a connection can
 * wait in the kernel's backlog while `chmod` makes the socket private again. So after any change of the file, all
 * connections are in doubt until the backlog has been empty once.
 */
import { type BigIntStats, lstatSync } from 'node:fs';
import type { Server } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** Whether the peer with this user id is foreign. The id is undefined if the lookup has failed. */
export type ForeignTest = (uid: number | undefined) => boolean;

/** The test for a shared socket. */
export const isNotOwner: ForeignTest = (uid) => uid === undefined || uid !== process.geteuid?.();

export class SharingWatch {
  readonly #inode: bigint | undefined;
  /** The ctime of the private file at which no connection of another user was waiting. */
  #cleanAt: bigint | undefined;
  /** It was seen to be shared, and the backlog has not been empty since it is private. */
  #wasShared: boolean;
  #arrivals = 0;
  #isSettling = false;

  /** Call it right after the bind. */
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

  /** How to judge a connection that is accepted now. Undefined: it is the owner's. Each call helps to end a doubt. */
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
    // The change may have been a mere `touch`. So only a user who cannot open the private file is foreign.
    const admitted = [process.geteuid?.(), 0, Number(own?.uid)];
    return (uid) => uid !== undefined && !admitted.includes(uid);
  }

  /** The event loop polls between two of its turns. If that brings no connection, the backlog is empty. */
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

/** The mask of an ACL shows as the group's bits. */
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
