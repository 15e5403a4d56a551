/**
 * Detects silent connections. It closes a connection that leaves a frame unfinished for too long, and cuts off a peer
 * that has stopped reading while too much data waits for it. It pings only executors that use the protocol extension
 * `reelhost.1`, because a plain Tay client need not know `ping`.
 *
 * Pings and errors are written at once, outside commit batches, so that a slow disk cannot make an executor look
 * silent. The timeouts are extended, up to `MAX_DISK_WAIT_MS`, while a pinged executor itself waits for a disk.
 */

import { isInDiskSleep } from '@reelhost/daemon/platform/disk-sleep';
import { ERROR_CODES, encode, encodeError } from '@reelhost/protocol';
import { awakeClock, MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import type { Connections } from './connections.js';
import { allowedSilenceMs, type PeerView, withheldBytes } from './core/index.js';
import type { Connection } from './socket/connection.js';

export class SilenceWatch {
  #checkedAt = awakeClock.now();
  #pings = 0;

  constructor(private readonly connections: Connections) {}

  /**
   * Sends pings and enforces timeouts. Call it at least four times within the shortest of the ping interval, the pong
   * timeout and the frame timeout.
   */
  check(): void {
    const { engine, settings, open, held, take } = this.connections;
    const now = awakeClock.now();
    const passedMs = now - this.#checkedAt;
    // A long gap between checks means that the broker itself was suspended, so all peers' timeouts restart.
    const wasStopped = passedMs > settings.pongTimeoutMs / 2;
    this.#checkedAt = now;
    for (const connection of open.values()) {
      const peer = engine.view.peers.get(connection.id);
      if (peer !== undefined && !wasStopped) discountDiskWait(connection, peer, passedMs);
      if (now - connection.unfinishedSince >= settings.frameTimeoutMs) {
        // Restart the frame timeout while the driver is not reading, because the peer cannot complete its frame then.
        if (wasStopped || held.has(connection) || connection.congested) connection.unfinishedSince = now;
        else this.#endUnfinished(connection);
      }
      if (wasStopped && connection.isFull) connection.fullSince = now;
      if (peer !== undefined && connection.isFull) this.#cutIfStalled(connection, peer, now);
      if (peer?.extension !== true || peer.mode === 'client') continue;
      const { lastSeenAt, pingedAt } = connection;
      if (lastSeenAt > pingedAt) {
        if (peer.silentSince !== null) take({ kind: 'heard', from: connection.id });
        if (now - lastSeenAt < settings.pingIntervalMs) continue;
      } else if (!wasStopped && (!held.has(connection) || connection.congested)) {
        // Count the timeout from the last ping, not from the peer's last message. The ping is sent only after some
        // silence, and is repeated after the host has slept.
        const declaredMs = peer.inFlight > 0 ? allowedSilenceMs(peer) : 0;
        const isLate = now - pingedAt - connection.diskWaitMs >= Math.max(settings.pongTimeoutMs, declaredMs);
        if (isLate && peer.silentSince === null) {
          take({ kind: 'silent', from: connection.id, silentMs: Math.round(now - lastSeenAt) });
        }
        continue;
      }
      const id = `ping-${++this.#pings}`;
      connection.queue(encode('ping', id, { ping_id: id }));
      connection.flush();
      connection.pingedAt = now;
      connection.diskWaitMs = 0;
    }
  }

  #cutIfStalled(connection: Connection, peer: PeerView, now: number): void {
    const { settings, log } = this.connections;
    const declaredMs = peer.inFlight > 0 ? allowedSilenceMs(peer) : 0;
    if (now - connection.fullSince < Math.max(settings.frameTimeoutMs, declaredMs)) return;
    if (connection.waitingBytes + withheldBytes(peer) <= settings.maxUnreadBytes) return;
    log.warn({ event: 'peer.cut_off', connection: connection.id, reason: 'slow_consumer' });
    connection.destroy();
  }

  #endUnfinished(connection: Connection): void {
    const { log, take } = this.connections;
    log.info({ event: 'peer.frame_timeout', connection: connection.id, bytes: connection.reader.pendingBytes });
    connection.queue(encodeError(undefined, 'frame_timeout', { message: ERROR_CODES.frame_timeout.meaning }));
    connection.end();
    connection.flush();
    take({ kind: 'closed', from: connection.id });
  }
}

/**
 * Extends the timeouts of an executor that has an unanswered ping and is waiting for a disk. Each check samples the
 * process, because a single sample at the deadline could fall between two flushes.
 */
function discountDiskWait(connection: Connection, { pid, silentSince }: PeerView, passedMs: number): void {
  if (connection.lastSeenAt > connection.pingedAt || silentSince !== null || pid === null || !isInDiskSleep(pid))
    return;
  const excusedMs = Math.min(passedMs, MAX_DISK_WAIT_MS - connection.diskWaitMs);
  connection.diskWaitMs += excusedMs;
  connection.unfinishedSince += excusedMs;
  connection.fullSince += excusedMs;
}
