/**
 * Parses received bytes into frames and requests, and passes them to the core.
 *
 * Each commit batch takes a limited number of frames from a connection, and the rest waits for the next batch. So a
 * peer that sends faster than it reads delays only itself. The limit also keeps the broker busy during a flush. It can
 * handle about half of the jobs while the other half waits for the disk or for executors.
 */
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { type Envelope, type ErrorCode, parseRequest, readEnvelope, reportIds } from '@reelhost/protocol';
import { readWorking } from '@reelhost/protocol/internal';
import { type Engine, type Moment, type PeerView, readingContexts, type Settings } from './core/index.js';
import type { Connection } from './socket/connection.js';

/**
 * One commit batch takes at most {@link Intake.framesPerTurn} frames from a connection, not counting `started` reports.
 * That limit is the number of running executions, clamped to the range between these two constants.
 */
const FEWEST_FRAMES = 32;
const MOST_FRAMES = 512;
/** A commit batch takes no more requests from a connection once its replies exceed this many characters. */
const REPLIES_PER_BATCH = 1_048_576;
/** A commit batch takes no more requests at all once the replies to all connections exceed this many characters. */
const ALL_REPLIES_PER_BATCH = 16_777_216;
/** How long the broker handles one connection's requests at a stretch. A request that has begun is always finished. */
const TIME_SLICE_MS = 25;

export class Intake {
  readonly #contexts: ReturnType<typeof readingContexts>;

  constructor(
    private readonly engine: Engine,
    private readonly settings: Settings,
    private readonly log: Logger,
  ) {
    this.#contexts = readingContexts(settings);
  }

  get framesPerTurn(): number {
    return Math.min(Math.max(this.engine.view.executions.size, FEWEST_FRAMES), MOST_FRAMES);
  }

  /** Handles a connection's frames within commit batch number `batch`. Returns true if a limit has stopped it early. */
  take(connection: Connection, batch: number, now: Moment): boolean {
    const engine = this.engine;
    const peer = engine.view.peers.get(connection.id);
    if (peer === undefined) return false;
    const { reader } = connection;
    if (connection.turn !== batch) {
      connection.turn = batch;
      connection.framesTaken = 0;
      connection.repliedChars = 0;
    }
    const enough = this.framesPerTurn;
    const until = performance.now() + TIME_SLICE_MS;
    for (; connection.reading; connection.framesTaken++) {
      if (connection.framesTaken >= enough || connection.repliedChars > REPLIES_PER_BATCH) return true;
      if (engine.view.repliedChars > ALL_REPLIES_PER_BATCH || performance.now() > until) return true;
      const payload = reader.next();
      if (payload === undefined) break;
      connection.unfinishedSince = Number.MAX_VALUE;
      const before = engine.view.repliedChars;
      const result = readEnvelope(payload, this.#contextOf(peer).json);
      if (result.ok) this.#handle(connection, peer, result.envelope, now);
      else this.fault(connection, result.fault.code, result.fault.reason, now);
      connection.repliedChars += engine.view.repliedChars - before;
      // A `started` message writes nothing to the journal, so it does not count towards the batch's frame limit.
      if (result.ok && result.envelope.type === 'started') connection.framesTaken--;
    }
    if (reader.fault !== undefined && connection.reading) {
      this.fault(connection, reader.fault.code, reader.fault.reason, now);
    }
    if (reader.pendingBytes > 0) connection.unfinishedSince = Math.min(connection.unfinishedSince, now.mono);
    return false;
  }

  #contextOf(peer: PeerView): ReturnType<typeof readingContexts>['plain'] {
    return peer.extension ? this.#contexts.extended : this.#contexts.plain;
  }

  #handle(connection: Connection, peer: PeerView, envelope: Envelope, now: Moment): void {
    const parsed = parseRequest(envelope, this.#contextOf(peer));
    if (!parsed.ok) {
      const { code, message, fatal } = parsed.refusal;
      if (fatal) return this.fault(connection, code, message, now);
      const { type, requestId } = envelope;
      const ids = type === 'succeeded' || type === 'failed' ? reportIds(envelope) : undefined;
      const report = ids && { ...ids, ...readWorking(envelope, peer.extension) };
      return this.engine.take({ kind: 'unusable', from: connection.id, type, requestId, code, message, report }, now);
    }
    const { request } = parsed;
    let body = '';
    if (request.type === 'enqueue') body = request.args.text;
    else if (request.type === 'succeeded') body = request.result.text;
    else if (request.type === 'failed') body = envelope.raw('error') ?? '';
    this.engine.take({ kind: 'request', from: connection.id, request, bodyBytes: utf8Bytes(body) }, now);
    if (request.type === 'hello' && peer.extension) {
      connection.reader.maxFrameBytes = this.settings.extensionMaxFrameBytes;
    }
  }

  /** Sends an error without a request id to a connection that has broken the protocol, and closes it. */
  fault(connection: Connection, code: ErrorCode, message: string, now: Moment): void {
    this.log.info({ event: 'peer.fault', connection: connection.id, code, reason: message });
    this.engine.take({ kind: 'fault', from: connection.id, code, message }, now);
    connection.stopReading();
  }
}

/**
 * Returns a text's size in UTF-8. For a short text, where the difference hardly matters, returns its length instead.
 */
function utf8Bytes(text: string): number {
  return text.length < 2048 ? text.length : Buffer.byteLength(text);
}
