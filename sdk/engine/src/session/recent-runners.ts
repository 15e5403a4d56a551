/**
 * The runners that have a job of one task, or have just had one. A runner withdraws a task while its executor restarts,
 * for example after another job has crashed it. The gateway then lists it no longer, although it will soon be back.
 */
import type { Outlook } from '../core/next-place.js';

/** Long enough for an executor to restart. */
const BACK_WITHIN_MS = 60_000;

export class RecentRunners {
  /** The runner of each job that has one. */
  readonly #current = new Map<object, string>();
  readonly #leftAt = new Map<string, number>();

  constructor(private readonly now: () => number = () => performance.now()) {}

  /** @param runnerId undefined once the job has left its runner */
  place(job: object, runnerId: string | undefined): void {
    const before = this.#current.get(job);
    if (before !== undefined) this.#leftAt.set(before, this.now());
    if (runnerId === undefined) this.#current.delete(job);
    else this.#current.set(job, runnerId);
  }

  /** If the gateway knows no runner beside the avoided ones, a recent one counts as busy. */
  outlook(route: Outlook, avoided: readonly string[]): Outlook {
    for (const [id, at] of this.#leftAt) if (this.now() > at + BACK_WITHIN_MS) this.#leftAt.delete(id);
    if (route.reason === 'busy' || route.reason === 'unavailable') return route;
    const isExpected = [...this.#current.values(), ...this.#leftAt.keys()].some((id) => !avoided.includes(id));
    return isExpected ? { reason: 'busy', freeSlots: 0 } : route;
  }
}
