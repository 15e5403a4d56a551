/** Decides whether and when a failed transfer is tried again. The executors and the engine client both follow it. */
import { backoffMs } from '../backoff.js';
import { OutageBudget } from './network-limits.js';

const MAX_TRIES = 6;
const RETRY = { firstMs: 500, maxMs: 8_000 };

export interface TransferFailure {
  /**
   * Each kind has limits of its own, so that it does not use up those of the others:
   * - `outage`, a connection error at a store that has answered before, is retried until an {@link OutageBudget} ends.
   * - `transient` is retried up to {@link MAX_TRIES}.
   * - `away`, an answer that the store is unavailable, is retried until both of these limits are reached.
   */
  readonly kind: 'outage' | 'away' | 'transient';
  /** How long the failed try took. */
  readonly tryMs: number;
  /** The pause that the store has requested. It replaces the backoff. */
  readonly retryAfterMs?: number | undefined;
}

/** Counts the failed tries of one transfer. A transfer that has made progress starts over with a new instance. */
export class TransferRetries {
  readonly #failures = { away: 0, transient: 0 };
  readonly #budgets = { away: new OutageBudget(), outage: new OutageBudget() };

  /**
   * Counts a failure, and returns the pause before the next try in ms, or undefined if there is no next try.
   * @param jitter a number from 0 to 1, which scales the backoff from half to all of its length
   */
  pauseAfter({ kind, tryMs, retryAfterMs }: TransferFailure, jitter = 1): number | undefined {
    if (kind === 'outage') return this.#budgets.outage.pauseAfter(tryMs);
    this.#failures[kind] += 1;
    const failures = this.#failures[kind];
    const backoff = Math.round((backoffMs(RETRY, failures - 1) * (1 + jitter)) / 2);
    const pauseMs = failures < MAX_TRIES ? (retryAfterMs ?? backoff) : undefined;
    if (kind === 'transient') return pauseMs;
    return this.#budgets.away.pauseAfter(tryMs, pauseMs ?? retryAfterMs) ?? pauseMs;
  }
}
