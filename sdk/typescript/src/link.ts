/**
 * Drives one connection to a broker: socket, frames and timers. core/link-machine.ts decides what to do next.
 *
 * Small messages from one turn of the event loop are sent in one write, and a backlog is sent as fast as the broker
 * reads. If the broker breaks the protocol, the link disconnects and dials again. A stopped link must not keep the
 * process alive.
 */
import type { Socket } from 'node:net';
import {
  type Envelope,
  encode,
  encodeFrames,
  FrameReader,
  JSON_LIMITS_EXTENSION,
  MAX_FRAME_BYTES,
  MAX_FRAME_BYTES_EXTENSION,
  readEnvelope,
  resolveSocketPath,
} from '@reelhost/protocol';
import { connectToBroker, dialError } from './broker-socket.js';
import {
  IDLE_LINK,
  LINK_TIMING,
  type LinkEffect,
  type LinkInput,
  type LinkState,
  type LinkTiming,
  stepLink,
} from './core/link-machine.js';
import { Outbox, type Outgoing } from './core/outbox.js';
import { BrokerError } from './errors.js';

/** The executor or client that uses a link, and receives its events. `Link.stop` calls `end` synchronously. */
export interface LinkOwner {
  /** The socket is open: send hello. */
  greet(): void;
  /** The broker accepted hello: register any tasks, then pass the input `prepared` to the link. */
  prepare(): void;
  up(): void;
  down(reason: unknown): void;
  /** The link ended and does not reconnect. `reason` is undefined after `stop`. */
  end(reason: unknown): void;
  message(envelope: Envelope): void;
}

/** A connection that reconnects by itself. */
export class Link {
  #state: LinkState = IDLE_LINK;
  #socket: Socket | undefined;
  #reader = new FrameReader();
  #outbox = new Outbox();
  #keepsProcess = true;
  #flushing = false;
  #timer: NodeJS.Timeout | undefined;
  readonly #explicitPath: string | undefined;
  readonly #owner: LinkOwner;
  readonly #timing: LinkTiming;

  /** Without a path, each dial finds the socket as `resolveSocketPath` does. @throws InvalidSocketPath */
  constructor(explicitPath: string | undefined, owner: LinkOwner, timing: LinkTiming = LINK_TIMING) {
    resolveSocketPath(explicitPath);
    this.#explicitPath = explicitPath;
    this.#owner = owner;
    this.#timing = timing;
  }

  /** The phase of the connection's state machine. */
  get phase(): LinkState['phase'] {
    return this.#state.phase;
  }

  /** Passes an input to the connection's state machine, and performs the resulting effects. */
  input(input: LinkInput): void {
    const [state, effects] = stepLink(this.#state, input, Math.random(), this.#timing);
    this.#state = state;
    for (const effect of effects) this.#perform(effect);
  }

  /** Sends a message. Drops it when the link is not connected. */
  send(message: string | Outgoing): void {
    if (this.#socket === undefined) return;
    this.#outbox.add(typeof message === 'string' ? { text: message } : message);
    if (this.#flushing) return;
    this.#flushing = true;
    queueMicrotask(() => this.#flush());
  }

  /** Answers a `ping`, ahead of any backlog. */
  pong(requestId: string, pingId: string): void {
    this.send({ text: encode('pong', requestId, { ping_id: pingId }), isUrgent: true });
  }

  /** Raises the frame limit, after hello. */
  allowLargeFrames(maxFrameBytes: number = MAX_FRAME_BYTES_EXTENSION): void {
    this.#reader.maxFrameBytes = maxFrameBytes;
  }

  /** From now on the link does not keep the process alive, even when it reconnects. */
  unref(): void {
    this.#keepsProcess = false;
    this.#socket?.unref();
    this.#timer?.unref();
  }

  /** Flushes all messages and ends the link. */
  stop(): void {
    while (this.#socket !== undefined && !this.#outbox.isEmpty) this.#socket.write(encodeFrames(this.#outbox.take()));
    this.input({ type: 'stopped' });
  }

  #flush(): void {
    this.#flushing = false;
    const socket = this.#socket;
    while (socket?.writable === true && !this.#outbox.isEmpty) {
      if (socket.writableNeedDrain && socket.writableLength > 0) return;
      socket.write(encodeFrames(this.#outbox.take()));
    }
  }

  #perform(effect: LinkEffect): void {
    switch (effect.type) {
      case 'dial':
        this.#dial();
        return;
      case 'greet':
        this.#owner.greet();
        return;
      case 'prepare':
        this.#owner.prepare();
        return;
      case 'reportUp':
        this.#owner.up();
        return;
      case 'reportDown':
        this.#owner.down(effect.reason);
        return;
      case 'reportEnd':
        this.#owner.end(effect.reason);
        return;
      case 'hangUp':
        this.#hangUp();
        return;
      case 'wakeIn':
        // The `LinkOwner` may have stopped the link while it handled an earlier effect of the same input.
        if (this.phase === 'ended') return;
        clearTimeout(this.#timer);
        this.#timer = setTimeout(() => this.input({ type: 'rang' }), effect.ms);
        if (!this.#keepsProcess) this.#timer.unref();
        return;
      case 'wakeOff':
        clearTimeout(this.#timer);
        this.#timer = undefined;
        return;
    }
  }

  #dial(): void {
    let path: string;
    let socket: Socket;
    try {
      path = resolveSocketPath(this.#explicitPath);
      socket = connectToBroker(path);
    } catch (reason) {
      // Report the failure in a microtask, because the state machine's current effects must be performed first.
      queueMicrotask(() => this.input({ type: 'lost', reason }));
      return;
    }
    this.#socket = socket;
    if (!this.#keepsProcess) socket.unref();
    this.#reader = new FrameReader(MAX_FRAME_BYTES);
    let failure: unknown;
    socket.on('connect', () => this.#socket === socket && this.input({ type: 'opened' }));
    socket.on('data', (chunk) => this.#socket === socket && this.#received(chunk));
    socket.on('drain', () => {
      if (this.#socket !== socket) return;
      this.#outbox.advanced(Math.floor(performance.now()));
      this.#flush();
    });
    socket.on('error', (error) => {
      failure = dialError(path, error);
    });
    socket.on('close', () => {
      if (this.#socket !== socket) return;
      this.input({
        type: 'lost',
        reason: failure ?? new BrokerError('unavailable', 'the broker closed the connection'),
      });
    });
  }

  #hangUp(): void {
    const socket = this.#socket;
    this.#socket = undefined;
    this.#outbox = new Outbox();
    if (socket === undefined) return;
    // Let the bytes already written be sent, but do not let a peer that never reads them keep the process alive.
    socket.end();
    socket.destroySoon();
    socket.unref();
  }

  #received(chunk: Buffer): void {
    const reader = this.#reader;
    reader.push(chunk);
    for (let payload = reader.next(); payload !== undefined; payload = reader.next()) {
      const read = readEnvelope(payload, JSON_LIMITS_EXTENSION);
      if (!read.ok) {
        const closingError = closingErrorOf(payload);
        if (closingError !== undefined) return this.input({ type: 'lost', reason: closingError });
        this.#violated(`a frame of the broker is not readable: ${read.fault.reason}`);
        return;
      }
      try {
        this.#owner.message(read.envelope);
      } catch (error) {
        this.#violated('a message of the broker is not understood', error);
        return;
      }
      if (this.#reader !== reader || this.#socket === undefined) return;
    }
    if (reader.fault !== undefined) this.#violated(`the broker's stream is not readable: ${reader.fault.reason}`);
  }

  #violated(message: string, cause?: unknown): void {
    this.input({ type: 'lost', reason: new BrokerError('protocol_violation', message, { cause }) });
  }
}

/** Reads the error without a request id that a broker sends before it disconnects. Undefined for other messages. */
function closingErrorOf(payload: Uint8Array): BrokerError | undefined {
  try {
    const { type, error } = JSON.parse(Buffer.from(payload).toString('utf8')) as { type?: unknown; error?: unknown };
    const { code, message } = (error ?? {}) as { code?: unknown; message?: unknown };
    if (type !== 'error' || typeof code !== 'string') return undefined;
    return new BrokerError(code, `the broker ended the connection: ${typeof message === 'string' ? message : code}`);
  } catch {
    return undefined;
  }
}
