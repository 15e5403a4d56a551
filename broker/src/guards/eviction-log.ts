/**
 * Logs how many finished jobs retention has removed early to meet its count or size limit. A busy host removes jobs
 * constantly, so the totals are logged at most once a minute.
 */
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { MaintenanceTask } from './housekeeping.js';

const BETWEEN_LINES_MS = 60_000;

export class EvictionLog implements MaintenanceTask {
  readonly everyMs = 1000;
  readonly #jobsByLimit = new Map<string, number>();
  #loggedAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly log: Logger) {}

  add(limit: string, jobs: number): void {
    this.#jobsByLimit.set(limit, (this.#jobsByLimit.get(limit) ?? 0) + jobs);
  }

  run(): void {
    if (this.#jobsByLimit.size === 0 || performance.now() - this.#loggedAt < BETWEEN_LINES_MS) return;
    for (const [limit, jobs] of this.#jobsByLimit) this.log.warn({ event: 'journal.evicted', limit, jobs });
    this.#jobsByLimit.clear();
    this.#loggedAt = performance.now();
  }
}
