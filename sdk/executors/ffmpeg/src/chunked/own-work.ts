/**
 * Keeps a coordinator's own probes and cuts apart from whole-host jobs. They are too short for the queue, where they
 * would leave runners idle. Order of events: report `busy` → the broker shows that report and no whole-host job → work.
 */
import { setTimeout as wait } from 'node:timers/promises';
import type { JobView, Reporter } from './reporter.js';

const REPORT_LOOK_MS = 10;
const HOST_LOOK_MS = 1_000;
/** Programs that follow each other share one period. */
const LINGER_MS = 200;

export class OwnWork {
  #running = 0;
  /** Unique among the job's executions, so that an old report is never taken for the current one. */
  #period = Date.now();
  #linger: NodeJS.Timeout | undefined;

  constructor(
    private readonly reporter: Reporter,
    private readonly inspectSelf: () => Promise<JobView>,
  ) {}

  async run<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    try {
      await this.begin(signal);
      return await work();
    } finally {
      this.#running -= 1;
      if (this.#running === 0) this.#linger = setTimeout(() => this.#endPeriod(), LINGER_MS).unref();
    }
  }

  /** Outside `run`, it lasts until the job ends. */
  async begin(signal: AbortSignal): Promise<void> {
    clearTimeout(this.#linger);
    this.#running += 1;
    this.reporter.showBusy(this.#period);
    // Until then the job has its slot.
    while (this.reporter.isCoordinating) {
      const view = await this.inspectSelf().catch(() => undefined);
      this.reporter.waitingForHost = view?.waiting?.message;
      const isFree = view !== undefined && view.waiting === undefined;
      if (isFree && view.progress?.busy === this.#period) return;
      await wait(isFree ? REPORT_LOOK_MS : HOST_LOOK_MS, undefined, { signal });
    }
  }

  #endPeriod(): void {
    this.#period += 1;
    this.reporter.waitingForHost = undefined;
    this.reporter.showBusy(undefined);
  }
}
