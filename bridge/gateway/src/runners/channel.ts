/**
 * The wire to one runner. The gateway uses nothing else of its socket, so a program around the gateway can watch the
 * messages or break the wire without touching the gateway's state.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';

/** What the gateway hears from a wire. */
export interface ChannelListener {
  frame(data: Buffer, isBinary: boolean): void;
  /** The runner has read everything before the ping with this mark. */
  pong?(mark: number): void;
  /** The wire is over. Nothing follows. */
  closed(code: number, reason: string): void;
}

/** A wire to a runner. */
export interface Channel {
  /** Bytes that were sent here and have not left yet. */
  readonly unsentBytes: number;
  /** All bytes that came in here, also those of a message that is not complete. */
  readonly receivedBytes: number;
  /** Begins to deliver frames. Called once. */
  listen(listener: ChannelListener): void;
  send(text: string): void;
  /** Sends a WebSocket ping behind all messages so far. A wire without it gets large requests unpaced. */
  ping?(mark: number): void;
  close(code: number, reason: string): void;
  /** Ends the wire without a close frame. */
  cut(): void;
  /** Stops reading: the runner's own buffers fill. */
  pause(): void;
  resume(): void;
}

const meters = new WeakMap<WebSocket, Pick<Socket, 'bytesRead'>>();

/** Names the socket of the upgrade request. ws reports only whole messages, but partial ones take memory too. */
export function meterBy(webSocket: WebSocket, socket: Socket): void {
  meters.set(webSocket, socket);
}

/** What a WebSocket has received. Without {@link meterBy}: its whole messages since the first call. */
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

/** Where a socket keeps its listener. One function for all sockets then hears them: a gateway has thousands. */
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

/** The receiver closes with 1009 by itself when a message is too large. Other errors end in a close, too. */
function onError(): void {
  // Without a listener an error would end the process.
}

/** The wire over a WebSocket. */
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
