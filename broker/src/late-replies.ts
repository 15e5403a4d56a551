/**
 * Sends errors for requests whose replies are held up by a hanging disk.
 *
 * Tay's client waits 30 s for a reply. It treats a later one as a protocol error and disconnects, which interrupts
 * everything that runs on the connection. So each waiting request gets an error before that, and its real reply is
 * dropped. This does not apply to the reply `accepted` to an executor's report, nor to messages that answer no request.
 * Clients that use the protocol extension `reelhost.1` can wait, and get no such error.
 */
import { encodeError } from '@reelhost/protocol';
import type { Connections } from './connections.js';
import type { Effect } from './core/index.js';
import type { Connection } from './socket/connection.js';

/** Replies to requests that change something. If one is late, the change may still reach the disk. */
const CHANGE_REPLIES: ReadonlySet<string> = new Set(['enqueued', 'cancelled', 'scheduled', 'schedule_cancelled']);
/** Replies to requests that can simply be repeated. */
const QUERY_REPLIES: ReadonlySet<string> = new Set(['status', 'result', 'schedules', 'schedule_status', 'error']);

export class LateReplies {
  /** Replies whose requests were answered with an error meanwhile. */
  readonly #replaced = new Set<Effect>();

  constructor(private readonly connections: Connections) {}

  /** Whether a reply must be dropped, because its request was answered with an error. Call it once for each reply. */
  drops(reply: Effect): boolean {
    return this.#replaced.size > 0 && this.#replaced.delete(reply);
  }

  /**
   * Sends an error in place of each delayed reply of a type in {@link CHANGE_REPLIES} or {@link QUERY_REPLIES}, unless
   * the client uses `reelhost.1` and can therefore wait. The reply `accepted` to an executor's report is not replaced.
   * @returns the number of errors sent
   */
  answer(waiting: readonly Effect[]): number {
    const { engine, open } = this.connections;
    const answered = new Set<Connection>();
    const before = this.#replaced.size;
    for (const effect of waiting) {
      if (effect.kind !== 'send' || effect.requestId === null || this.#replaced.has(effect)) continue;
      const error = errorFor(effect.type, effect.requestId);
      const connection = open.get(effect.to);
      if (error === null || connection === undefined || engine.view.peers.get(effect.to)?.extension !== false) continue;
      connection.queue(error);
      answered.add(connection);
      this.#replaced.add(effect);
    }
    for (const connection of answered) connection.flush();
    return this.#replaced.size - before;
  }
}

function errorFor(replyType: string, requestId: string): string | null {
  if (CHANGE_REPLIES.has(replyType)) {
    const message = 'the disk does not answer, and the outcome is unknown: repeat the request with the same id';
    return encodeError(requestId, 'unknown_outcome', { message });
  }
  if (!QUERY_REPLIES.has(replyType)) return null;
  return encodeError(requestId, 'request_timeout', { message: 'the disk does not answer' });
}
