/**
 * Buffers the input and output of one connection. All messages of a commit batch are sent in one write. If a peer does
 * not read its replies, the broker first stops reading from it, and cuts it off above `max_unread_bytes`. Other
 * connections are not affected. The core paces execute messages and outcomes itself; see core/jobs/pacing.ts.
 */

import type { Socket } from 'node:net';
import { encodeFrames, FrameReader } from '@reelhost/protocol';
import { awakeClock } from '@reelhost/protocol/internal';
import type { Settings } from '../core/index.js';

/** The broker stops reading a peer's requests when the peer has left more than this many bytes unread. */
const PAUSE_BYTES = 1_048_576;

/**
 * A second condition for pausing a slow peer, besides `PAUSE_BYTES`: more than this many characters must have been
 * queued since its send buffer last had space. Execute messages and job outcomes do not count, so that a stream of
 * results does not keep the broker from reading the peer's cancel request.
 */
const UNPACED_CHARS = 65_536;

/** How long a peer has to read the last messages after the broker has ended its connection. */
const LINGER_MS = 1000;

export class Connection {
  reader: FrameReader;
  /** The commit batch in which this connection's frames were last handled. `framesTaken` counts those frames. */
  turn = -1;
  framesTaken = 0;
  /** When the peer last sent bytes, and when it was last sent a `ping` (monotonic ms). */
  lastSeenAt = awakeClock.now();
  pingedAt = Number.NEGATIVE_INFINITY;
  /** How long the peer's process has waited for a disk since the last `ping`. */
  diskWaitMs = 0;
  /** When the timeout of the unfinished frame began (monotonic ms), or `Number.MAX_VALUE` without such a frame. */
  unfinishedSince = Number.MAX_VALUE;
  /** The total length, in characters, of the replies to this connection in the commit batch numbered `turn`. */
  repliedChars = 0;
  #texts: string[] = [];
  #queuedChars = 0;
  /** False once the connection has broken the protocol or is being closed. */
  reading = true;
  /** Whether reading is paused because the peer has left too much data unread. */
  congested = false;
  #ending = false;
  /** When the send buffer became full (monotonic ms), or `Number.MAX_VALUE` if it is not full. */
  fullSince = Number.MAX_VALUE;
  /**
   * The number of sent bytes for which the core's flow control awaits a receipt. It gets the receipt as soon as the
   * send buffer has space.
   */
  receiptBytes = 0;
  /** The characters queued since the send buffer last had free space, not counting execute messages and outcomes. */
  #unpacedChars = 0;

  /** `onDrained` is called when the send buffer, having been full, is empty again. */
  constructor(
    readonly id: number,
    private readonly socket: Socket,
    private readonly limits: Pick<Settings, 'maxFrameBytes' | 'maxUnreadBytes'>,
    onDrained: () => void,
  ) {
    this.reader = new FrameReader(limits.maxFrameBytes);
    socket.on('drain', () => {
      if (this.congested) this.resume();
      this.congested = false;
      this.fullSince = Number.MAX_VALUE;
      this.#unpacedChars = 0;
      onDrained();
    });
  }

  /** Bytes waiting to be read by the peer. */
  get waitingBytes(): number {
    return this.socket.destroyed ? 0 : this.socket.writableLength;
  }

  /** About how many bytes the peer has yet to read, including the queued messages. */
  get backlog(): number {
    return this.waitingBytes + this.#queuedChars;
  }

  get isFull(): boolean {
    return this.socket.writableNeedDrain;
  }

  /**
   * Whether the peer has left so much data unread that the broker should check the limit for all connections together,
   * `max_unread_total_bytes`.
   */
  get holdsMuch(): boolean {
    return this.waitingBytes > PAUSE_BYTES;
  }

  /** Whether messages still reach the peer. */
  get isWritable(): boolean {
    return this.socket.writable;
  }

  /** The bytes that this connection keeps in memory: unhandled input, and output that the peer has not read. */
  get heldBytes(): number {
    return this.reader.pendingBytes + this.waitingBytes;
  }

  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    if (this.reading) this.socket.resume();
  }

  /** Stops reading, and drops everything that was received but not handled. */
  stopReading(): void {
    this.reading = false;
    this.unfinishedSince = Number.MAX_VALUE;
    this.socket.pause();
    this.reader = new FrameReader(this.reader.maxFrameBytes);
  }

  /** Queues a message for the next {@link flush}. Returns true if it is the first one. */
  queue(text: string, isPaced = false): boolean {
    if (!isPaced) this.#unpacedChars += text.length;
    this.#queuedChars += text.length;
    return this.#texts.push(text) === 1;
  }

  /**
   * Writes the queued messages. Returns false if the peer was so far behind that it was cut off. `mayPause` allows the
   * broker to stop reading the peer's requests until it has caught up.
   */
  flush(mayPause = true): boolean {
    if (this.#texts.length === 0 || !this.socket.writable) return true;
    const bytes = encodeFrames(this.#texts);
    this.#texts = [];
    this.#queuedChars = 0;
    if (this.socket.write(bytes)) this.#unpacedChars = 0;
    else this.fullSince = Math.min(this.fullSince, awakeClock.now());
    const waiting = this.socket.writableLength;
    if (waiting > this.limits.maxUnreadBytes) {
      this.destroy();
      return false;
    }
    if (mayPause && waiting > PAUSE_BYTES && this.#unpacedChars > UNPACED_CHARS) {
      this.congested = true;
      this.socket.pause();
    }
    if (this.#ending) this.socket.end();
    return true;
  }

  /** Stops reading, and closes the connection once the queued messages are sent, or after `LINGER_MS`. */
  end(): void {
    if (this.#ending) return;
    this.#ending = true;
    this.stopReading();
    if (this.#texts.length === 0) this.socket.end();
    setTimeout(() => this.socket.destroy(), LINGER_MS).unref();
  }

  destroy(): void {
    this.stopReading();
    this.#ending = true;
    this.socket.destroy();
  }
}
