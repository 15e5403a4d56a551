/**
 * Defines how long connections and transfers wait on a bad network. The bridge, the executors, the engine client and
 * the CLI all take these limits from here. The limits are set on each connection, because a library must not change its
 * process's defaults.
 */
import { backoffMs } from '../backoff.js';

/**
 * Sets, for every outgoing connection, how long Node tries one address of a host name before it moves to the next.
 * Node's default is shorter than a round trip on a congested network. The value must still leave time for the next
 * address within the 5 s of the bridge's reconnect.
 *
 * It has two costs. A dead IPv6 route delays each new connection by this time. And a host without IPv6 cannot reach a
 * name with both IPv4 and IPv6 addresses if the round trip takes longer, because Node then abandons the IPv4 attempt.
 */
export const DIAL_OPTIONS = { autoSelectFamilyAttemptTimeout: 2_000 } as const;
/**
 * How long a transfer retries connection errors at a store that has answered before. Responses that report the store as
 * unavailable are retried for a separate period of the same length. The value is longer than a lease.
 */
export const OUTAGE_MS = 60_000;
/** An upload is restarted if its socket accepts no data for this long. */
export const STALL_MS = 60_000;

const OUTAGE_RETRY = { firstMs: 250, maxMs: 4_000 };
/**
 * The maximum that one failed try counts towards {@link OUTAGE_MS}, because a long try may have transferred data for
 * most of its time.
 */
const MAX_COUNTED_TRY_MS = 10_000;
const MAX_KNOWN_STORES = 256;
/**
 * Uploads are written in pieces of this size. A socket reports only completed writes, so a connection that cannot send
 * one piece within {@link STALL_MS} counts as stalled.
 */
const PIECE_BYTES = 256 * 1024;
const STALL_CHECK_MS = 5_000;
const CONNECTION_CODES =
  /^(?:E(?:CONN|NET|HOST|AI_)\w+|ENOTFOUND|EADDRNOTAVAIL|EPIPE|ETIMEDOUT|UND_ERR_(?:CONNECT_TIMEOUT|SOCKET))$/;

/**
 * Remembers the origins of the stores that have responded. A connection error at such a store means an outage, and not
 * a mistyped address.
 */
export class KnownStores {
  readonly #origins = new Set<string>();

  add({ origin }: URL): void {
    this.#origins.delete(origin);
    this.#origins.add(origin);
    const [oldest = ''] = this.#origins;
    if (this.#origins.size > MAX_KNOWN_STORES) this.#origins.delete(oldest);
  }

  /**
   * Whether a request's failure is probably temporary: it is a connection error, and the store has responded before.
   */
  isOutage({ origin }: URL, error: unknown): boolean {
    return this.#origins.has(origin) && isConnectionError(error);
  }
}

function isConnectionError(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  // A 5xx `status` counts too, because a proxy that cannot reach the server refuses the tunnel with one.
  const { code = '', status = 0 } = error as { code?: string; status?: number };
  return CONNECTION_CODES.test(code) || status >= 500 || isConnectionError(error.cause);
}

/** Limits the failed tries of one transfer, and the pauses between them, to {@link OUTAGE_MS} in total. */
export class OutageBudget {
  #spentMs = 0;
  #failures = 0;

  /**
   * Counts a failed try that took `tryMs`, and returns how many milliseconds to pause before the next try, which is at
   * least `minPauseMs`. Returns undefined once the failed tries and pauses have used up {@link OUTAGE_MS}. Each try
   * counts for at most {@link MAX_COUNTED_TRY_MS}.
   */
  pauseAfter(tryMs: number, minPauseMs = 0): number | undefined {
    this.#spentMs += Math.max(0, Math.min(tryMs, MAX_COUNTED_TRY_MS));
    if (this.#spentMs >= OUTAGE_MS) return undefined;
    const pauseMs = Math.max(minPauseMs, backoffMs(OUTAGE_RETRY, this.#failures));
    this.#failures += 1;
    this.#spentMs += pauseMs;
    return pauseMs;
  }
}

/**
 * Detects when the socket of one upload stops accepting data. Time spent waiting for the data's source or for the
 * response does not count. The limit doubles after each stall, so a receiver that reads with long pauses still gets the
 * file.
 */
export class StallWatch {
  #limitMs = STALL_MS;

  /**
   * Yields `bytes` in pieces, and calls `onStall` if the next piece is not requested within the limit. So request it
   * only after the socket has accepted the previous one.
   */
  *pieces(bytes: Uint8Array, onStall: (error: Error) => void): Generator<Uint8Array> {
    // Count the checks instead of reading a clock, so that the time of a suspended or blocked process does not count.
    let waitedMs = 0;
    const timer = setInterval(() => {
      waitedMs += STALL_CHECK_MS;
      if (waitedMs < this.#limitMs) return;
      clearInterval(timer);
      this.#limitMs *= 2;
      onStall(Object.assign(new Error(`the connection took no data for ${waitedMs / 1_000} s`), { code: 'ETIMEDOUT' }));
    }, STALL_CHECK_MS).unref();
    try {
      for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
        yield bytes.subarray(at, at + PIECE_BYTES);
        waitedMs = 0;
      }
    } finally {
      clearInterval(timer);
    }
  }
}
