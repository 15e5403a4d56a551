/**
 * Measures the time that counts towards an op's timeout. The time is paused while large requests occupy the runner's
 * connection, because they delay other requests and the acknowledgements of answers.
 */
import type { GatewayClock } from '../clock.js';
import type { Connection } from '../runners/connection.js';

/**
 * The maximum number of a runner's successive connections whose busy time pauses one op's timeout. It is two, because
 * the op may be sent on a connection that is already dead, and then again after a reconnect. Without a limit, a runner
 * that keeps reconnecting and never reads could postpone the timeout for ever.
 */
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

  /** Records that the op now uses this connection. */
  follow(connection: Connection): void {
    if (this.#followed.length === MAX_CONNECTIONS || this.#followed.at(-1)?.connection === connection) return;
    this.#followed.push({ connection, earlierBusyMs: connection.busyMs });
  }
}
