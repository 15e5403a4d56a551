/**
 * Tells whether another user may have made a connection to a socket. Its present mode is not enough: a connection can
 * wait in the kernel's backlog while `chmod` makes the socket private again. So after any change of the file, all
 * connections are in doubt until the backlog has been empty once.
 */
import { type BigIntStats, lstatSync } from 'node:fs';
import type { Server } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';

export class SharingWatch {
  /** The state of the private file at which no connection of another user was waiting. */
  #clean: string | undefined;
  #arrivals = 0;
  #isSettling = false;

  /** Call it right after the bind. */
  constructor(
    private readonly path: string,
    server: Server,
  ) {
    this.#clean = privateState(path);
    for (const event of ['connection', 'drop', 'error']) server.on(event, () => this.#arrivals++);
  }

  /** Whether a connection that is accepted now may be another user's. Each call helps to end a doubt. */
  check(): boolean {
    const state = privateState(this.path);
    if (state !== undefined && state === this.#clean) return false;
    this.#clean = undefined;
    if (state !== undefined && !this.#isSettling) void this.#settle(state);
    return true;
  }

  /** The event loop polls between two of its turns. If that brings no connection, the backlog is empty. */
  async #settle(state: string): Promise<void> {
    this.#isSettling = true;
    await nextTurn();
    let before: number;
    do {
      before = this.#arrivals;
      await nextTurn();
    } while (this.#arrivals !== before);
    this.#clean = state;
    this.#isSettling = false;
  }
}

/** Whether other users can open the socket now. The mask of an ACL shows as the group's bits. */
export function isShared(path: string): boolean {
  return privateState(path) === undefined;
}

/** Changes with each `chmod`. Undefined unless the file is there and private. */
function privateState(path: string): string | undefined {
  let entry: BigIntStats;
  try {
    entry = lstatSync(path, { bigint: true });
  } catch {
    return undefined;
  }
  return (entry.mode & 0o022n) === 0n ? `${entry.ino} ${entry.ctimeNs}` : undefined;
}
