/**
 * Follows the registry, which is the broker's list of connected executors. The client subscribes once per connection,
 * and the broker then pushes the list after every change.
 */
import { EXTENSION } from '@reelhost/protocol';
import type { ClientConnection } from './client-connection.js';
import { type RuntimeInfo, readRuntimes } from './client-views.js';
import { BrokerError } from './errors.js';
import type { EventListener } from './executor.js';
import { LatestValues } from './latest-values.js';

/** A client's view of the registry. It sends nothing before the first reader comes. */
export class RegistryWatch {
  readonly #connection: ClientConnection;
  readonly #event: EventListener;
  #values: LatestValues<RuntimeInfo[]> | undefined;
  #updates = 0;

  constructor(connection: ClientConnection, event: EventListener) {
    this.#connection = connection;
    this.#event = event;
  }

  /** Whether the program waits for a change. */
  get isAwaited(): boolean {
    return this.#values?.watched === true;
  }

  /** Subscribes to the registry on the first call. Returns the stream of executor lists, which all readers share. */
  begin(): AsyncIterable<RuntimeInfo[]> {
    if (this.#values === undefined) {
      this.#values = new LatestValues<RuntimeInfo[]>();
      if (this.#connection.isUp) this.renew();
    }
    return this.#values;
  }

  /** The broker pushed a change. */
  push(runtimes: RuntimeInfo[]): void {
    this.#updates += 1;
    this.#values?.push(runtimes);
  }

  /** No more changes will come. */
  end(): void {
    this.#values?.end();
  }

  /** Subscribes to the registry if `begin` has been called. Call it after each reconnect. */
  renew(): void {
    if (this.#values === undefined) return;
    if (!this.#connection.terms.extension) {
      this.#values.end(new BrokerError('not_supported', `the broker does not speak ${EXTENSION}`));
      return;
    }
    const updates = this.#updates;
    void this.#connection.request('watch_registry', {}, { repeatable: false }).then(
      (reply) => {
        // Drop the reply if a push has been handled meanwhile. A push that arrives right after the reply is newer, but
        // is handled before this callback runs.
        if (this.#updates === updates) this.push(readRuntimes(reply));
      },
      (error: unknown) => this.#event('watch_registry.failed', { reason: String(error) }),
    );
  }
}
