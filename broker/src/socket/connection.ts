/**
 * One connection: bytes in, messages out. All messages of a turn leave in one write. When a peer does not read its
 * replies, the broker first stops reading from it. When more than a bound waits for it, the broker cuts it off. Other
 * connections are not affected. The core paces orders and outcomes by this connection's receipts.
 */

import type { Socket } from 'node:net';
import { encodeFrames, FrameReader } from '@reelhost/protocol';
import { awakeClock } from '@reelhost/protocol/internal';
import type { Settings } from '../core/index.js';

/** Bytes waiting to be read by the peer above which its own requests wait. */
const PAUSE_BYTES = 1_048_576;

/** They wait only if this much of it is not paced, so that a stream of results does not hold up a cancel. */
const UNPACED_CHARS = 65_536;

/** How long an ended connection may take to read its last message. */
const LINGER_MS = 1000;

export class Connection {
  reader: FrameReader;
  /** The turn in which its frames were last taken, and how many of them. */
  turn = -1;
  framesTaken = 0;
  /** When bytes last came from it, and when it was last sent a `ping` (monotonic ms). */
  lastSeenAt = awakeClock.now();
  pingedAt = Number.NEGATIVE_INFINITY;
  /** How long its process has waited for a disk since that `ping`. */
  diskWaitMs = 0;
  /** When the present unfinished frame was begun (monotonic ms). Without one: later than all others. */
  unfinishedSince = Number.MAX_VALUE;
  /** Characters of the replies to them. */
  repliedChars = 0;
  #texts: string[] = [];
  /** Whether more is read from it; not when it has broken the protocol or is being closed. */
  reading = true;
  /** Whether so much waits for the peer that its own requests have to wait. */
  congested = false;
  #ending = false;
  /** Since when the socket has been full (monotonic ms). Otherwise later than any time. */
  fullSince = Number.MAX_VALUE;
  /** Bytes for which the core awaits a receipt. */
  receiptBytes = 0;
  /** Characters of messages that the core does not pace, since the socket last had room. */
  #unpacedChars = 0;

  /** `onDrained` is called when the peer has emptied a full socket. */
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

  get isFull(): boolean {
    return this.socket.writableNeedDrain;
  }

  /** Whether enough waits for the peer to matter for the bound over all connections. */
  get holdsMuch(): boolean {
    return this.waitingBytes > PAUSE_BYTES;
  }

  /** Whether messages still reach the peer. */
  get isWritable(): boolean {
    return this.socket.writable;
  }

  /** Bytes that it keeps in memory: received and not taken, and waiting to be read by the peer. */
  get heldBytes(): number {
    return this.reader.pendingBytes + this.waitingBytes;
  }

  /** Takes nothing from the socket for now. */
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

  /** Puts a message into this turn's write. True when it is the first one. */
  queue(text: string, isPaced = false): boolean {
    if (!isPaced) this.#unpacedChars += text.length;
    return this.#texts.push(text) === 1;
  }

  /**
   * Writes what was queued. False when the peer is so far behind that it was cut off.
   * `mayPause`: whether its own requests may be made to wait until it has read more.
   */
  flush(mayPause = true): boolean {
    if (this.#texts.length === 0 || !this.socket.writable) return true;
    const bytes = encodeFrames(this.#texts);
    this.#texts = [];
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

  /** Reads nothing more and ends when what is queued was sent. */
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
