/**
 * Defines the transport to one runner. The gateway sends and receives only through a `Channel`, so an embedding program
 * can observe the messages or break the connection without touching the gateway's state.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';

/** Receives a channel's events. */
export interface ChannelListener {
  frame(data: Buffer, isBinary: boolean): void;
  /** Receives the pong for `Channel.ping(mark)`, which shows that the runner has read everything before that ping. */
  pong?(mark: number): void;
  /** The channel has closed. No further event follows. */
  closed(code: number, reason: string): void;
}

/** The transport to one runner. */
export interface Channel {
  /** The number of bytes that are buffered for sending. */
  readonly unsentBytes: number;
  /** The number of bytes received so far, including those of an incomplete message. */
  readonly receivedBytes: number;
  /** Begins to deliver frames. Called once. */
  listen(listener: ChannelListener): void;
  send(text: string): void;
  /**
   * Sends a WebSocket ping after all earlier messages. Its pong shows when a large request has arrived, so that the
   * next one can be sent. If a channel lacks this method, large requests are sent without waiting.
   */
  ping?(mark: number): void;
  close(code: number, reason: string): void;
  /** Terminates the connection without a close frame. */
  cut(): void;
  /** Stops reading, which applies backpressure to the runner. */
  pause(): void;
  resume(): void;
}

const meters = new WeakMap<WebSocket, Pick<Socket, 'bytesRead'>>();

/**
 * Makes {@link bytesReceived} count a WebSocket's bytes at its underlying socket, because ws reports only whole
 * messages and partial ones take memory too.
 */
export function meterBy(webSocket: WebSocket, socket: Socket): void {
  meters.set(webSocket, socket);
}

/**
 * Returns how many bytes a WebSocket has received. Without {@link meterBy}, only whole messages since the first call
 * count.
 */
export function bytesReceived(socket: WebSocket): number {
  const known = meters.get(socket);
  if (known !== undefined) return known.bytesRead;
  const meter = { bytesRead: 0 };
  meters.set(socket, meter);
  socket.prependListener('message', (data: Buffer) => {
    meter.bytesRead += data.byteLength;
  });
  return 0;
}

/**
 * The key under which a socket keeps its listener, so that thousands of sockets can share the same handler functions.
 */
const LISTENER = Symbol('listener');

type Heard = WebSocket & { [LISTENER]?: ChannelListener };

function onMessage(this: Heard, data: Buffer, isBinary: boolean): void {
  this[LISTENER]?.frame(data, isBinary);
}

function onPong(this: Heard, data: Buffer): void {
  this[LISTENER]?.pong?.(Number(String(data)));
}

function onClose(this: Heard, code: number, reason: Buffer): void {
  this[LISTENER]?.closed(code, reason.toString());
}

/**
 * Ignores a socket's errors, because each is followed by a close. ws itself closes with 1009 if a message is too large.
 */
function onError(): void {
  // Without a listener an error would end the process.
}

/** Implements `Channel` over a WebSocket. */
export class SocketChannel implements Channel {
  constructor(private readonly socket: Heard) {
    socket.on('error', onError);
  }

  get unsentBytes(): number {
    return this.socket.bufferedAmount;
  }

  get receivedBytes(): number {
    return bytesReceived(this.socket);
  }

  listen(listener: ChannelListener): void {
    this.socket[LISTENER] = listener;
    this.socket.on('message', onMessage);
    this.socket.on('pong', onPong);
    this.socket.on('close', onClose);
  }

  send(text: string): void {
    if (this.#isOpen) this.socket.send(text);
  }

  ping(mark: number): void {
    if (this.#isOpen) this.socket.ping(String(mark));
  }

  close(code: number, reason: string): void {
    this.socket.close(code, reason.slice(0, 120));
  }

  cut(): void {
    this.socket.terminate();
  }

  pause(): void {
    if (this.#isOpen) this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  get #isOpen(): boolean {
    return this.socket.readyState === this.socket.OPEN;
  }
}
