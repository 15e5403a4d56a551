/**
 * Limits the total memory that all connections use for unfinished frames and unread replies.
 *
 * Each connection has its own limits, but a hundred of them could still exhaust the memory. So above the total limit,
 * the broker closes connections one by one until the rest fits. It considers those that buffer at least the average,
 * and closes the one with the oldest unfinished frame. That removes stuck frames first, and tends to spare new or small
 * connections and a large frame that has just begun to arrive. A peer that does not read its replies gets no error
 * message before it is cut off.
 */
import type { ErrorCode } from '@reelhost/protocol';
import type { Connections } from './connections.js';
import type { Connection } from './socket/connection.js';

export class UnreadBound {
  /**
   * An upper bound of the bytes that all connections buffer: the last measured total, plus all bytes received since.
   */
  #atMost = 0;

  constructor(
    private readonly connections: Connections,
    private readonly fault: (connection: Connection, code: ErrorCode, message: string) => void,
  ) {}

  /**
   * Adds newly received bytes to the estimate of buffered bytes, and calls {@link check} if the estimate exceeds the
   * limit. Call it after the complete frames among those bytes have been handled.
   */
  received(bytes: number): void {
    this.#atMost += bytes;
    if (this.#atMost > this.connections.settings.maxUnreadTotalBytes) this.check();
  }

  /** Closes connections until their buffers fit the limit. The caller must then schedule a commit batch. */
  check(): void {
    const { open, settings } = this.connections;
    for (;;) {
      const holders = [...open.values()].filter((connection) => connection.heldBytes > 0);
      this.#atMost = holders.reduce((sum, { heldBytes }) => sum + heldBytes, 0);
      if (this.#atMost <= settings.maxUnreadTotalBytes) return;
      const share = this.#atMost / holders.length;
      const [first] = holders
        .filter(({ heldBytes }) => heldBytes >= share)
        .sort((a, b) => a.unfinishedSince - b.unfinishedSince || b.heldBytes - a.heldBytes);
      if (first === undefined) return;
      this.#end(first);
    }
  }

  #end(connection: Connection): void {
    const { engine, settings, log } = this.connections;
    const isKnown = engine.view.peers.get(connection.id) !== undefined;
    if (!isKnown || !connection.reading || connection.waitingBytes > connection.reader.pendingBytes) {
      log.warn({ event: 'peer.cut_off', connection: connection.id, reason: 'unread_total' });
      return connection.destroy();
    }
    const message = `all connections together have sent more than ${settings.maxUnreadTotalBytes} bytes that are not whole frames`;
    this.fault(connection, 'buffer_limit', message);
  }
}
