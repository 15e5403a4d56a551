/** Limits how many pieces of work upload their inputs before they have a runner. The others wait here, in order. */
import { throwIfCancelled } from './gateway-api.js';

/**
 * This many pieces of work may upload before they have a runner, whatever their size. More may do so while their total
 * size is small.
 */
const MIN_AHEAD = 4;
const MAX_AHEAD = 256;
const MAX_AHEAD_BYTES = 1024 ** 3;

interface Ticket {
  readonly bytes: number;
  readonly since: number;
  readonly settle: (error?: Error) => void;
}

interface Line {
  readonly ahead: Set<Ticket>;
  readonly waiting: Set<Ticket>;
}

/** Keeps one upload queue for each set of requirements, so that work which no runner can take blocks no other work. */
export class Lookahead {
  readonly #lines = new Map<string, Line>();

  /**
   * Joins a queue. `turn` resolves when the work may upload. The caller must always call `leave`, which is idempotent.
   */
  join(
    key: string,
    bytes: number,
    signal: AbortSignal | undefined,
  ): { turn: Promise<void>; isNext: boolean; leave: () => void } {
    throwIfCancelled(signal);
    const line = this.#lines.get(key) ?? { ahead: new Set(), waiting: new Set() };
    this.#lines.set(key, line);
    let settle: Ticket['settle'] = () => undefined;
    const settled = new Promise<Error | undefined>((resolve) => {
      settle = resolve;
    });
    const ticket = { bytes, since: Date.now(), settle };
    const wake = (): void => settle();
    signal?.addEventListener('abort', wake);
    line.waiting.add(ticket);
    advance(line);
    return {
      isNext: line.ahead.has(ticket),
      turn: settled.then((error) => {
        signal?.removeEventListener('abort', wake);
        throwIfCancelled(signal);
        if (error !== undefined) throw error;
      }),
      leave: () => {
        if (!line.ahead.delete(ticket) && !line.waiting.delete(ticket)) return;
        wake();
        advance(line);
        if (line.ahead.size === 0) this.#lines.delete(key);
      },
    };
  }

  /**
   * Fails the queued work that has waited for `waitedMs`, because the work ahead of it found no runner in that time.
   */
  giveUp(key: string, waitedMs: number, error: Error): void {
    for (const ticket of this.#lines.get(key)?.waiting ?? []) {
      if (Date.now() - ticket.since >= waitedMs) ticket.settle(error);
    }
  }
}

function advance({ ahead, waiting }: Line): void {
  let bytes = [...ahead].reduce((sum, ticket) => sum + ticket.bytes, 0);
  for (const ticket of waiting) {
    bytes += ticket.bytes;
    if (ahead.size >= (bytes > MAX_AHEAD_BYTES ? MIN_AHEAD : MAX_AHEAD)) return;
    waiting.delete(ticket);
    ahead.add(ticket);
    ticket.settle();
  }
}
