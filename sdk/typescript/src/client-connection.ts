/**
 * Manages a client's handshake, requests and replies across reconnects. After a lost connection it sends repeatable
 * requests again, and fails the other sent requests with `unknown_outcome`. A `ConnectionOwner` handles the pushes.
 */

import { type Envelope, EXTENSION, encode, type MessageFields, type Push, readPush } from '@reelhost/protocol';
import { LINK_TIMING } from './core/link-machine.js';
import type { Outgoing } from './core/outbox.js';
import { type RequestEffect, type RequestKind, RequestTable } from './core/request-table.js';
import { Deferred } from './deferred.js';
import { BrokerError, TEMPORARY_REFUSALS } from './errors.js';
import { type ConnectionTerms, IDLE_TERMS, readHelloOk } from './hello-reply.js';
import { Link, type LinkOwner } from './link.js';
import { pidNamespace } from './own-process.js';
import { refusal, replyError, sendError } from './request-errors.js';

const MAX_TIMER_MS = 2 ** 31 - 1;

/** An option of `BrokerClient.connect` with which reelhost's own commands extend the timeout of a request. */
export interface ReplyWaitOptions {
  /** Called whenever a request's time has run out. Returning true extends that time by `requestTimeoutMs`. */
  readonly keepsWaiting?: ((waitedMs: number, isConnected: boolean) => boolean) | undefined;
}

/** An option of `BrokerClient.connect` for the `reelhost` command of a step. */
export interface StepOwnerOptions {
  /** Makes the broker kill this client's steps if this process dies. */
  readonly ownsSteps?: boolean | undefined;
}

/** The fields of `hello`, and how long to wait for replies. */
export interface ConnectionOptions extends ReplyWaitOptions, StepOwnerOptions {
  readonly socketPath: string | undefined;
  readonly connectOnce: boolean;
  readonly reconnect: boolean;
  readonly runtimeId: string;
  readonly software: string | undefined;
  readonly withinJob: string | undefined;
  readonly timedWait?: boolean | undefined;
  readonly fromJob?: string | undefined;
  readonly passiveWait?: boolean | undefined;
  readonly shellPid?: number | undefined;
  readonly connectTimeoutMs?: number | undefined;
  readonly requestTimeoutMs: number;
}

/** Receives the events of a connection. */
export interface ConnectionOwner {
  /** The handshake is complete, for the first time or again. All waiting requests were sent. */
  connected(): void;
  disconnected(reason: unknown): void;
  pushed(push: Push, envelope: Envelope): void;
  /**
   * The connection has ended and will not reconnect. After this call, all waiting requests are rejected with the same
   * error.
   */
  ended(error: unknown): void;
}

/** How the connection treats a request. */
export interface RequestOptions extends RequestKind {
  /** How much longer than usual the reply may take, in milliseconds. */
  readonly extraMs?: number | undefined;
  /** The job that the request is about; default: its field `job_id`. */
  readonly jobId?: string | undefined;
  /** The broker chooses the job's id, so the reply may name a job other than `jobId`. */
  readonly acceptsOtherJob?: boolean | undefined;
  /** Receives a successful reply before the next message is read. The request's promise resolves only later. */
  readonly onReply?: ((reply: Envelope) => void) | undefined;
}

/**
 * A request that awaits its reply. Its timeout runs while it waits for the reply or for a connection, but not while it
 * is held back because too many other requests are unanswered.
 */
interface Waiting extends Outgoing {
  readonly type: string;
  readonly reply: Deferred<Envelope>;
  readonly limitMs: number;
  /** The time that `keepsWaiting` has added to `limitMs`. */
  addedMs: number;
  readonly late: () => void;
  readonly options: RequestOptions;
  timer: NodeJS.Timeout | undefined;
}

/** A client's connection. */
export class ClientConnection implements LinkOwner {
  /** The broker's version and limits on the current or last connection. */
  terms: ConnectionTerms = IDLE_TERMS;
  readonly #options: ConnectionOptions;
  readonly #owner: ConnectionOwner;
  readonly #link: Link;
  readonly #requests = new RequestTable();
  readonly #waiting = new Map<string, Waiting>();
  readonly #first = new Deferred<void>();
  #helloId = '';
  #lastRequest = 0;
  #lastFailure: unknown;
  #closed = false;
  #wasUp = false;

  constructor(options: ConnectionOptions, owner: ConnectionOwner) {
    this.#options = options;
    this.#owner = owner;
    const { connectTimeoutMs = 0 } = options;
    // Give the handshake at least the caller's connect timeout, so that the link does not hang up while the caller
    // still waits.
    const handshakeMs = Math.max(LINK_TIMING.handshakeMs, connectTimeoutMs <= MAX_TIMER_MS ? connectTimeoutMs : 0);
    this.#link = new Link(options.socketPath, this, { ...LINK_TIMING, handshakeMs });
  }

  /** Whether the broker is connected now. */
  get isUp(): boolean {
    return this.#link.phase === 'up';
  }

  /** Whether the connection was closed or has ended. */
  get isClosed(): boolean {
    return this.#closed;
  }

  /**
   * Dials, and waits for the first handshake.
   * @throws BrokerError `not_running`, `socket_forbidden`, `connect_timeout`, or a refusal of hello
   */
  async open(limitMs: number): Promise<void> {
    const late = (): void => {
      const cause = this.#lastFailure;
      const message = `no handshake with the broker within ${limitMs} ms`;
      this.#giveUp(isDialFailure(cause) ? cause : new BrokerError('connect_timeout', message, { cause }));
    };
    const timer = Number.isFinite(limitMs) ? setTimeout(late, limitMs) : undefined;
    this.#link.input({ type: 'started' });
    try {
      await this.#first.promise;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Sends a request as soon as the broker is connected. Resolves with the reply. @throws BrokerError */
  request(type: string, fields: MessageFields, options: RequestOptions): Promise<Envelope> {
    if (this.#closed) return Promise.reject(new BrokerError('client_closed', 'the client was closed'));
    const id = this.#requestId();
    const reply = new Deferred<Envelope>();
    const limitMs = this.#options.requestTimeoutMs + (options.extraMs ?? 0);
    const text = encode(type, id, fields);
    const waiting: Waiting = {
      type,
      text,
      jobId: typeof fields['job_id'] === 'string' ? fields['job_id'] : options.jobId,
      isUrgent: type === 'cancel',
      advancedAt: undefined,
      reply,
      limitMs,
      addedMs: 0,
      late: () => this.#late(id, waiting),
      options,
      timer: undefined,
    };
    this.#waiting.set(id, waiting);
    startTimer(waiting);
    this.#perform(this.#requests.add(id, text, options));
    return reply.promise;
  }

  /** Whether a long poll could be sent without waiting for the reply to another request. */
  get canLongPoll(): boolean {
    return this.#requests.canLongPoll;
  }

  /** @throws BrokerError `not_supported` if the connected broker does not speak the `reelhost.1` extension */
  requireExtension(what: string): void {
    if (!this.isUp || this.terms.extension) return;
    throw new BrokerError('not_supported', `the broker does not speak ${EXTENSION}, which is needed for ${what}`);
  }

  /** From now on the connection keeps the process alive only while a request awaits its reply. */
  unref(): void {
    this.#link.unref();
  }

  /** Disconnects for good. */
  close(): void {
    this.#closed = true;
    this.#link.stop();
  }

  // The methods of `LinkOwner` follow.

  greet(): void {
    this.#helloId = this.#requestId();
    const { runtimeId, software, withinJob, fromJob, timedWait, passiveWait, shellPid } = this.#options;
    const extended = {
      extensions: [EXTENSION],
      pid: process.pid,
      software,
      within_job: withinJob,
      from_job: fromJob,
      timed_wait: timedWait,
      passive_wait: passiveWait,
      shell_pid: shellPid,
      ...(this.#options.ownsSteps === true && { owns_steps: true, pid_namespace: pidNamespace() }),
    };
    const hello = { mode: 'client', runtime_id: runtimeId, max_concurrency: 0, ...extended };
    this.#link.send(encode('hello', this.#helloId, hello));
  }

  prepare(): void {
    this.#link.input({ type: 'prepared' });
  }

  up(): void {
    const { extension, maxOutstandingRequests: limit } = this.terms;
    // On a `reelhost.1` connection, limit only the long polls, because the broker answers all other requests at once.
    // Allow one long poll fewer than the broker's limit of unanswered requests, so that it still accepts the others.
    const window =
      extension && limit > 1 ? { all: Number.POSITIVE_INFINITY, longPoll: limit - 1 } : { all: limit, longPoll: limit };
    this.#perform(this.#requests.linkUp(window));
    this.#wasUp = true;
    this.#owner.connected();
    this.#first.resolve();
  }

  down(reason: unknown): void {
    this.#lastFailure = reason;
    this.#owner.disconnected(reason);
    if (!this.#options.reconnect) {
      this.#perform(this.#requests.linkDown());
      for (const requestId of [...this.#waiting.keys()]) this.#fail(requestId, reason);
      return this.#giveUp(reason);
    }
    if (this.#options.connectOnce && !this.#wasUp && isDialFailure(reason)) return this.#giveUp(reason);
    this.#perform(this.#requests.linkDown());
    for (const waiting of this.#waiting.values()) if (waiting.timer === undefined) startTimer(waiting);
  }

  end(reason: unknown): void {
    this.#closed = true;
    const error = reason ?? new BrokerError('client_closed', 'the client was closed');
    this.#first.reject(error);
    this.#owner.ended(error);
    for (const requestId of [...this.#waiting.keys()]) this.#fail(requestId, error);
  }

  message(envelope: Envelope): void {
    const push = readPush(envelope);
    if (push === undefined) this.#replied(envelope);
    else if (push.type === 'ping') this.#link.pong(this.#requestId(), push.ping_id);
    else this.#owner.pushed(push, envelope);
  }

  #replied(envelope: Envelope): void {
    const id = envelope.requestId;
    if (id === this.#helloId) {
      this.#helloId = '';
      this.#greeted(envelope);
      return;
    }
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    clearTimeout(waiting?.timer);
    const error = replyError(envelope, waiting?.options.acceptsOtherJob === true ? undefined : waiting?.jobId);
    if (error !== undefined) waiting?.reply.reject(error);
    else {
      waiting?.options.onReply?.(envelope);
      waiting?.reply.resolve(envelope);
    }
    this.#perform(this.#requests.close(id));
  }

  #greeted(envelope: Envelope): void {
    if (envelope.type === 'error') {
      const error = refusal(envelope);
      this.#link.input({ type: 'refused', retryable: TEMPORARY_REFUSALS.has(error.code), reason: error });
      return;
    }
    this.terms = readHelloOk(envelope);
    if (this.terms.extension) this.#link.allowLargeFrames(this.terms.maxFrameBytes);
    this.#link.input({ type: 'greeted' });
  }

  #giveUp(error: unknown): void {
    this.#first.reject(error);
    this.close();
  }

  #late(requestId: string, waiting: Waiting): void {
    const { type, limitMs, addedMs, advancedAt } = waiting;
    const { keepsWaiting, requestTimeoutMs } = this.#options;
    const leftMs = advancedAt === undefined ? 0 : advancedAt + limitMs - performance.now();
    if (leftMs > 0) startTimer(waiting, leftMs);
    else if (keepsWaiting?.(requestTimeoutMs + addedMs, this.isUp) === true) {
      waiting.addedMs += requestTimeoutMs;
      startTimer(waiting, requestTimeoutMs);
    } else
      this.#fail(requestId, new BrokerError('request_timeout', `no reply to ${type} within ${limitMs + addedMs} ms`));
  }

  #fail(requestId: string, error: unknown): void {
    const waiting = this.#waiting.get(requestId);
    this.#waiting.delete(requestId);
    clearTimeout(waiting?.timer);
    waiting?.reply.reject(error);
    this.#perform(this.#requests.close(requestId));
  }

  #perform(effects: readonly RequestEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'send':
          this.#send(effect.requestId);
          break;
        case 'hold': {
          const waiting = this.#waiting.get(effect.requestId);
          clearTimeout(waiting?.timer);
          if (waiting !== undefined) waiting.timer = undefined;
          break;
        }
        case 'unknownOutcome':
          this.#fail(
            effect.requestId,
            new BrokerError('unknown_outcome', 'the connection was cut before the reply; the broker may have acted'),
          );
          break;
      }
    }
  }

  #send(requestId: string): void {
    const waiting = this.#waiting.get(requestId);
    if (waiting === undefined) return;
    const error = sendError(waiting.text, this.terms);
    if (error !== undefined) return this.#fail(requestId, error);
    this.#link.send(waiting);
    if (waiting.timer === undefined) startTimer(waiting);
  }

  #requestId(): string {
    this.#lastRequest += 1;
    return `c${this.#lastRequest}`;
  }
}

/** Whether a dial showed that there is no broker for this user. */
function isDialFailure(reason: unknown): boolean {
  return reason instanceof BrokerError && (reason.code === 'not_running' || reason.code === 'socket_forbidden');
}

function startTimer(waiting: Waiting, ms: number = waiting.limitMs): void {
  // Cap the delay at the longest that a timer supports, which in practice means no limit.
  waiting.timer = setTimeout(waiting.late, Math.min(ms, MAX_TIMER_MS));
}
