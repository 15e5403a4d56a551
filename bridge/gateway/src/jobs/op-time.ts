/**
 * The time that counts towards an op's timeout. It stands still while large requests occupy the runner's connection,
 * because they hold up other requests and the receipts for answers.
 */
import type { GatewayClock } from '../clock.js';
import type { Connection } from '../runners/connection.js';

/** The first one may be dead already. Without a bound, a runner that never reads could postpone a timeout for ever. */
const MAX_CONNECTIONS = 2;

export class OpTime {
  readonly #followed: { readonly connection: Connection; readonly earlierBusyMs: number }[] = [];
  readonly #askedAt: number;

  constructor(private readonly clock: GatewayClock) {
    this.#askedAt = clock.now();
  }

  get elapsedMs(): number {
    const busyMs = this.#followed.reduce((sum, each) => sum + each.connection.busyMs - each.earlierBusyMs, 0);
    return this.clock.now() - this.#askedAt - busyMs;
  }

  /** The op travels over this connection from now on. */
  follow(connection: Connection): void {
    if (this.#followed.length === MAX_CONNECTIONS || this.#followed.at(-1)?.connection === connection) return;
    this.#followed.push({ connection, earlierBusyMs: connection.busyMs });
  }
}
