/**
 * The modes of a coordinator, and what leaves each:
 *
 * - `planning`: an ordinary job with a slot. It leaves when its first step is queued or the fleet has its request. If it
 *   gave the slot up earlier, the next video would take it.
 * - `waiting`: for steps or the fleet, without a slot. It leaves for a probe, a cut or the delivery.
 * - `busy`: probes and cuts run. They are too short for the queue, where they would leave runners idle. No whole-host
 *   job starts meanwhile. It leaves shortly after the last one.
 * - `delivering`: as `busy`, until the job ends or has to start over.
 *
 * Order of events for own work: report `busy` → that report comes back without `waiting` → the disks answer → work.
 */
import type { JobDisks } from '../local/job-disks.js';
import type { Reporter } from './reporter.js';

type Mode = 'planning' | 'waiting' | 'busy' | 'delivering';

/** Programs that follow each other share one period. */
const LINGER_MS = 200;

export class Modes {
  #mode: Mode = 'planning';
  #programs = 0;
  /** Unique among the job's executions, so that an old report is never taken for the current one. */
  #period = Date.now();
  #linger: NodeJS.Timeout | undefined;

  constructor(
    private readonly reporter: Reporter,
    private readonly disks?: JobDisks,
    private readonly onSlotGivenUp?: () => void,
  ) {}

  /** Without it, the job must leave heavy work to steps. */
  get hasSlot(): boolean {
    return this.#mode === 'planning';
  }

  /** Other jobs do the encoding from now on. */
  delegate(): void {
    if (this.#mode === 'planning' || this.#mode === 'delivering') this.#enter(this.#programs > 0 ? 'busy' : 'waiting');
  }

  /** Runs a short program of the coordinator itself. */
  async whileBusy<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    clearTimeout(this.#linger);
    this.#programs += 1;
    try {
      if (this.#mode === 'waiting') this.#enter('busy');
      await this.#untilHostIsFree(signal);
      return await work();
    } finally {
      this.#programs -= 1;
      if (this.#programs === 0) this.#linger = setTimeout(() => this.#rest(), LINGER_MS).unref();
    }
  }

  /** A job that still has its slot delivers in it. */
  async deliver(signal: AbortSignal): Promise<void> {
    if (!this.hasSlot) this.#enter('delivering');
    await this.#untilHostIsFree(signal);
  }

  #rest(): void {
    if (this.#mode === 'busy') this.#enter('waiting');
  }

  #enter(mode: Exclude<Mode, 'planning'>): void {
    if (this.hasSlot) this.onSlotGivenUp?.();
    this.#mode = mode;
    if (mode === 'waiting') this.#period += 1;
    this.reporter.coordinate(mode === 'waiting' ? undefined : this.#period);
  }

  async #untilHostIsFree(signal: AbortSignal): Promise<void> {
    while (!this.hasSlot) {
      signal.throwIfAborted();
      const { echo } = this.reporter;
      if (echo?.busy === this.#period && echo.waiting === undefined) return await this.disks?.wait();
      await this.reporter.nextEcho(signal);
    }
  }
}
