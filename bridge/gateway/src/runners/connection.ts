/**
 * Manages one runner's connection: opened → hello → welcomed → over. Frames are handled in order, so that the answer to
 * a heartbeat can acknowledge the messages before it. Before the welcome, the hello is the only allowed frame.
 *
 * This file handles frames, their order and timeouts. `greeting.ts` handles hellos, and `conversation.ts` later
 * messages.
 */
import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import { CLOSE_CODES, type GatewayDraft, type Inbound, readInbound, writeOutbound } from '@reelhost/reelbolt-protocol';
import type { GatewayClock } from '../clock.js';
import type { GatewayLimits } from '../core/limits.js';
import type { Channel, ChannelListener } from './channel.js';
import { type Draft, type Interrupted, Outbox, requestOf } from './outbox.js';
import { type Held, RunnerSlots, type Welcomed } from './runner-slots.js';
import type { Speaker } from './silence.js';

/** The result of parsing a runner's message. */
export type FromRunner = Inbound<'runnerToGateway'>;

/**
 * The handlers that all connections share. `greet` handles the hello, and `hear` each later message. The next frame
 * waits for the returned promise. `hear` returns undefined if the next frame need not wait.
 */
export interface Listeners {
  readonly greet: (connection: Connection, hello: FromRunner, text: string) => Promise<void>;
  readonly welcomed: (connection: Connection) => void;
  readonly hear: (connection: Connection, text: Buffer) => Promise<void> | undefined;
  readonly closed: (connection: Connection, code: number) => void;
  /** Called when the connection is over and its socket has closed too. */
  readonly gone: (connection: Connection) => void;
}

/** What all connections of a gateway share. */
export interface Surroundings {
  readonly listeners: Listeners;
  readonly clock: GatewayClock;
  readonly limits: GatewayLimits;
  readonly log: EventLog;
}

/** A client that has not been welcomed yet. This state is dropped at the welcome. */
export interface Stranger {
  /** The host name that the client dialled. */
  readonly host: string;
  /** Called when the client is welcomed. */
  readonly known: () => void;
}

/** The gateway stops reading when `MANY_FRAMES` frames are queued, and resumes at `FEW_FRAMES`. */
const [MANY_FRAMES, FEW_FRAMES] = [64, 16];
/** How long a peer has to answer the close frame before its socket is destroyed. */
const CLOSE_WITHIN_MS = 5_000;
/**
 * How often the outbox checks whether a queued request may be sent. It must poll, because that depends on whether a
 * large message from the runner has begun to arrive, and no event signals this.
 */
const FLUSH_EVERY_MS = 1_000;

export type { Draft, Held, Welcomed };

/** Shared initial values, which save memory with thousands of idle runners. */
const NOTHING: Promise<void> = Promise.resolve();
const NO_ENDS: readonly string[] = [];

export class Connection extends RunnerSlots implements ChannelListener, Speaker {
  #isPauseAnnounced = false;
  /** Resolves when all heartbeats so far have been answered. */
  answers = NOTHING;
  lateAnswers = 0;
  /** The job messages that are waiting for the database to become available again. */
  readonly late: Buffer[] = [];
  /** The ids of the jobs whose `complete` or `fail` is in `late`. */
  lateEnds = NO_ENDS;
  /** Resolves when all messages in `late` have been processed. */
  reports = NOTHING;
  #phase: 'awaitingHello' | 'greeting' | 'welcomed' | 'over' = 'awaitingHello';
  /**
   * The queued frames, including the one that is being handled. They are kept as text, because parsed objects may take
   * twenty times the memory.
   */
  #waiting: Buffer[] | undefined;
  #isHandling = false;
  #hasSocket = true;
  #handled = 0;
  /** The channel's close code, once it has closed. Earlier messages may still be unprocessed then. */
  #closedWith: number | undefined;
  /** The size of the messages that are queued or wait for the database. */
  #waitingBytes = 0;
  #isUnread = false;
  /** The channel's byte count at the end of the latest complete frame. */
  #receivedBytes = 0;
  #lastSeenAt: number;
  /** Created when the first request is sent. */
  #outbox: Outbox | undefined;
  #finalBusyMs = 0;
  /** When all the runner's leases were last renewed, by the answer to a heartbeat or by the offer of its only job. */
  #renewedAt = Number.NEGATIVE_INFINITY;
  /**
   * How many frames had been received when a pong last acknowledged a large request. The next large request waits until
   * those frames are handled, because they may be heartbeats, whose answers must be sent first.
   */
  #frameAfterReceipt = 0;
  #isFlushPlanned = false;
  readonly openedAt: number;

  constructor(
    readonly id: string,
    private readonly channel: Channel,
    /** Undefined after the welcome. */
    public stranger: Stranger | undefined,
    private readonly around: Surroundings,
  ) {
    super();
    this.openedAt = around.clock.now();
    this.#lastSeenAt = this.openedAt;
    channel.listen(this);
  }

  override drop(jobId: string): void {
    if (this.held.has(jobId) && this.#outbox?.crossingOffer === jobId) this.#outbox.interrupt(this.#lastSeenAt);
    super.drop(jobId);
    this.#outbox?.withdraw(jobId);
  }

  /**
   * The runner's free slots. It has none while an expired offer is still being transferred, because a new offer would
   * wait behind that transfer and expire too.
   */
  override get freeSlots(): number {
    const jobId = this.#outbox?.crossingOffer;
    return jobId === undefined || this.held.has(jobId) ? super.freeSlots : 0;
  }

  /** For how long large requests have occupied this connection. */
  get busyMs(): number {
    return this.#outbox?.busyMs ?? this.#finalBusyMs;
  }

  get isOver(): boolean {
    return this.#phase === 'over';
  }

  /** The memory that the runner's input occupies: its unprocessed messages and the incomplete frame. */
  get backlogBytes(): number {
    return this.#waitingBytes + this.channel.receivedBytes - this.#receivedBytes;
  }

  /**
   * Adds a message's size to the backlog, and stops reading from the runner if the backlog is too large. Call
   * {@link letGo} once the message is processed.
   */
  keep(bytes: number): void {
    this.#waitingBytes += bytes;
    const isLittle = this.#frames < MANY_FRAMES && this.#waitingBytes < this.around.limits.maxBacklogBytes;
    if (this.#isUnread || isLittle) return;
    this.#isUnread = true;
    this.channel.pause();
  }

  letGo(bytes: number): void {
    this.#waitingBytes -= bytes;
    this.#endIfDone();
    const isMuch = this.#frames > FEW_FRAMES || this.#waitingBytes > this.around.limits.maxBacklogBytes / 2;
    if (!this.#isUnread || isMuch) return;
    this.#isUnread = false;
    // Restart the silence timeout, because the gateway was not reading.
    this.#lastSeenAt = this.around.clock.now();
    this.channel.resume();
  }

  /** Marks the hello as accepted, and starts the silence timeout. */
  welcome(welcomed: Welcomed): void {
    this.welcomed = welcomed;
    this.#phase = 'welcomed';
    this.#lastSeenAt = this.around.clock.now();
    this.stranger?.known();
    this.stranger = undefined;
    this.around.listeners.welcomed(this);
  }

  get speakBy(): number {
    const { clock, limits } = this.around;
    if (this.#phase === 'awaitingHello') return this.#lastSeenAt + limits.helloWithinMs;
    if (this.#phase !== 'welcomed') return Number.POSITIVE_INFINITY;
    return (this.#isUnread ? clock.now() : this.#lastSeenAt) + limits.deadAfterMs;
  }

  tooLate(): void {
    if (this.#phase === 'awaitingHello') this.close(CLOSE_CODES.badHello, 'no hello within 10 seconds');
    else this.close(CLOSE_CODES.heartbeatTimeout, 'no message for 45 seconds');
  }

  /** Sends a message, or queues a large request. Returns false if it cannot be written or the connection is over. */
  send(draft: Draft, interrupted?: Interrupted): boolean {
    if (this.isOver) return false;
    const request = this.channel.ping && requestOf(draft, interrupted);
    if (request !== undefined)
      this.#outbox ??= new Outbox(this.around, (due, mark) => this.#writePaced(due.draft, mark));
    if (draft.type === 'cancel') this.#outbox?.withdraw(draft.jobId);
    const isFirstLease = draft.type === 'assign' && this.held.size <= 1;
    if (draft.type === 'heartbeat' || isFirstLease) this.#renewedAt = this.around.clock.now();
    const isTaken = (request !== undefined && this.#outbox?.defer(request)) || this.#write(draft);
    this.#flush();
    return isTaken;
  }

  pong(mark: number): void {
    if (!this.#outbox?.acknowledge(mark)) return;
    this.#frameAfterReceipt = this.#handled + this.#frames;
    this.#flush();
  }

  /** Records that the runner has answered this op, or the job's offer if `opId` is absent. */
  requestAnswered({ hold, token }: Held, opId?: string): void {
    this.#outbox?.answered(hold.jobId, opId, token === undefined);
    this.#flush();
  }

  #flush(): void {
    const outbox = this.#outbox;
    if (!outbox?.hasWaiting) return;
    const mayOweAnswers = this.lateAnswers > 0 || (this.#isHandling && this.#handled < this.#frameAfterReceipt);
    if (!mayOweAnswers) outbox.flush(this.#renewedAt, this.channel.receivedBytes - this.#receivedBytes);
    if (!outbox.hasWaiting || this.#isFlushPlanned) return;
    this.#isFlushPlanned = true;
    this.around.clock.at(this.around.clock.now() + FLUSH_EVERY_MS, () => {
      this.#isFlushPlanned = false;
      this.#flush();
    });
  }

  #writePaced(draft: Draft, mark: number | undefined): void {
    this.#write(draft);
    if (mark !== undefined) this.channel.ping?.(mark);
  }

  #write(draft: Draft): boolean {
    if (this.isOver) return false;
    const written = writeOutbound({ ...draft, id: draft.id ?? randomUUID() } as GatewayDraft, 'gatewayToRunner');
    if (!written.ok) {
      this.around.log('error', 'message.unwritable', { connection: this.id, type: draft.type, reason: written.detail });
      return false;
    }
    this.channel.send(written.text);
    this.cutIfSlow();
    return true;
  }

  /** Sends `pause` to the runner if {@link isPaused} has changed. Call it only after the welcome was sent. */
  announcePause(): void {
    if (this.#isPauseAnnounced === this.isPaused) return;
    this.#isPauseAnnounced = this.isPaused;
    this.send({ type: 'pause', payload: { paused: this.isPaused } });
  }

  /**
   * Terminates the connection if the runner does not read: too many bytes of messages and pongs are unsent, or a large
   * request is stuck.
   */
  cutIfSlow(): void {
    const { unsentBytes } = this.channel;
    const isStuck = !this.#isUnread && this.#outbox?.isStuck === true;
    if (unsentBytes <= this.around.limits.maxUnsentBytes && !isStuck) return;
    this.around.log('warn', 'runner.too_slow', { connection: this.id, unsentBytes });
    this.channel.cut();
  }

  /** Closes the connection after the messages already sent. With `bye`, it first sends a `bye` with that reason. */
  close(code: number, reason: string, bye?: string): void {
    if (this.isOver) return;
    if (bye !== undefined) this.send({ type: 'bye', payload: { reason: bye } });
    this.channel.close(code, reason);
    this.around.clock.at(this.around.clock.now() + CLOSE_WITHIN_MS, () => this.channel.cut());
    this.#over(code);
  }

  /** Drops the connection at once, without a close frame, as if the gateway's process had been killed. */
  cut(): void {
    this.channel.cut();
  }

  #over(code: number): void {
    if (this.isOver) return;
    this.#phase = 'over';
    this.#outbox?.interrupt(this.#lastSeenAt);
    this.#finalBusyMs = this.busyMs;
    this.#outbox = undefined;
    // Drop the unprocessed messages. The runner keeps unacknowledged reports, and sends them again.
    this.#waiting = undefined;
    this.late.length = 0;
    this.letGo(this.#waitingBytes);
    this.around.listeners.closed(this, code);
    if (!this.#hasSocket) this.around.listeners.gone(this);
  }

  /** Records that the socket has closed, which may happen before or after the connection is over. */
  socketEnded(): void {
    this.#hasSocket = false;
    if (this.isOver) this.around.listeners.gone(this);
  }

  get #frames(): number {
    return this.#waiting?.length ?? 0;
  }

  closed(code: number): void {
    this.#closedWith = code;
    this.#endIfDone();
  }

  frame(data: Buffer, isBinary: boolean): void {
    if (this.isOver) return;
    this.#lastSeenAt = this.around.clock.now();
    this.#receivedBytes = this.channel.receivedBytes;
    this.cutIfSlow();
    if (isBinary) {
      this.close(CLOSE_CODES.badHello, 'binary frame');
      return;
    }
    if (this.#phase === 'greeting') {
      this.close(CLOSE_CODES.badHello, 'message before welcome');
      return;
    }
    if (!this.#isHandling) {
      this.#isHandling = true;
      const effect = this.#effectOf(data);
      // Most frames arrive alone and are handled synchronously, so they skip the queue.
      if (effect === undefined && this.#handled % FEW_FRAMES !== 0) {
        this.#rest();
        return;
      }
      void this.#handleRest(effect);
    }
    if (this.isOver) return;
    this.#waiting ??= [];
    this.#waiting.push(data);
    this.keep(data.length);
  }

  /** Awaits the first frame's handler, and then handles the queued frames. A frame stays queued until it is handled. */
  async #handleRest(first: Promise<void> | undefined): Promise<void> {
    let effect = first;
    do {
      if (effect !== undefined) await effect;
      // Yield regularly, or a flood of frames that need no database could block the event loop for seconds.
      if (this.#handled % FEW_FRAMES === 0) await setImmediate();
      this.letGo(this.#waiting?.shift()?.length ?? 0);
      effect = this.#effectOf(this.#waiting?.[0]);
      this.#flush();
    } while (this.#frames > 0);
    this.#waiting = undefined;
    this.#rest();
  }

  #rest(): void {
    this.#isHandling = false;
    this.#flush();
    this.#endIfDone();
  }

  /**
   * Ends a connection whose channel has closed, but only once its frames are handled and every `complete` or `fail` is
   * stored, because a runner may disconnect right after its last message.
   */
  #endIfDone(): void {
    if (this.#closedWith !== undefined && !this.#isHandling && this.lateEnds.length === 0) this.#over(this.#closedWith);
  }

  /** Passes a frame to its handler. It is not `async`, so it keeps no reference to the frame while the handler runs. */
  #effectOf(text: Buffer | undefined): Promise<void> | undefined {
    if (text === undefined) return undefined;
    this.#handled += 1;
    const { listeners } = this.around;
    try {
      if (this.#phase === 'welcomed') return listeners.hear(this, text)?.catch((cause: unknown) => this.#failed(cause));
      this.#phase = 'greeting';
      const hello = readInbound(text, 'runnerToGateway');
      return listeners.greet(this, hello, text.toString()).catch((cause: unknown) => this.#failed(cause));
    } catch (cause) {
      this.#failed(cause);
      return undefined;
    }
  }

  #failed(cause: unknown): void {
    this.around.log('error', 'message.failed', { connection: this.id, error: String(cause) });
    this.close(1011, 'the gateway failed');
  }
}
