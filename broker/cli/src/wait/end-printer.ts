/** Prints job outcomes in the order in which the jobs were listed, and no faster than standard output is read. */
import { once } from 'node:events';
import type { JobOutcome } from '@reelhost/sdk';
import { releaseOutcome } from './outcome-spool.js';

export class EndPrinter {
  readonly #waiting = new Map<number, JobOutcome>();
  #next = 0;
  #skipsGaps = false;
  #drained: Promise<void> | undefined;

  constructor(private readonly print: (position: number, outcome: JobOutcome) => void) {}

  add(position: number, outcome: JobOutcome): void {
    this.#waiting.set(position, outcome);
    if (this.#drained === undefined) this.#printDue();
  }

  /** Prints the remaining outcomes, skipping the jobs that have not ended. Do not call `add` afterwards. */
  async finish(): Promise<void> {
    this.#skipsGaps = true;
    if (this.#drained === undefined) this.#printDue();
    while (this.#drained !== undefined) await this.#drained;
  }

  #printDue(): void {
    this.#drained = undefined;
    for (; this.#skipsGaps ? this.#waiting.size > 0 : this.#waiting.has(this.#next); this.#next++) {
      const outcome = this.#waiting.get(this.#next);
      if (outcome === undefined) continue;
      if (process.stdout.writableNeedDrain) {
        this.#drained = once(process.stdout, 'drain').then(() => this.#printDue());
        return;
      }
      this.#waiting.delete(this.#next);
      this.print(this.#next, outcome);
      releaseOutcome(outcome);
    }
  }
}
