/**
 * Tracks the mode of a chunked encode's coordinator:
 *
 * - `planning`: it is an ordinary job with a slot, until its first part is queued or the fleet has its request. If it
 *   released the slot earlier, the job of the next video would take it.
 * - `waiting`: it has no slot, and waits for its parts or the fleet.
 * - `busy`: it has no slot, but runs short programs itself, such as ffprobe or the copy of one chunk's packets. Runners
 *   would idle while such programs waited in the broker's queue. No whole-host job starts until this mode ends, shortly
 *   after the last program.
 * - `delivering`: it delivers its output. This is like `busy`, but lasts until the job ends or has to start over.
 *
 * Before it works without a slot, the coordinator sends a progress report with `busy`. It waits until the broker sends
 * that report back without a reason to wait (`waiting`), and then until the job's disks respond.
 */
import type { JobDisks } from '../local/job-disks.js';
import type { Reporter } from './reporter.js';

type Mode = 'planning' | 'waiting' | 'busy' | 'delivering';

/** The job stays `busy` this long after a program, so that consecutive programs share one busy period. */
const LINGER_MS = 200;

export class Modes {
  #mode: Mode = 'planning';
  #programs = 0;
  /**
   * The id of the current or next busy period, which the job's progress reports carry as `busy`. It is unique across
   * the job's executions, so that a report from an earlier period is never mistaken for one from this period.
   */
  #period = Date.now();
  #linger: NodeJS.Timeout | undefined;

  constructor(
    private readonly reporter: Reporter,
    private readonly disks?: JobDisks,
    private readonly onSlotGivenUp?: () => void,
  ) {}

  /** Whether the job still has its slot. Without one, it must leave heavy work to its parts. */
  get hasSlot(): boolean {
    return this.#mode === 'planning';
  }

  /** Gives up the job's slot, or leaves the mode `delivering`. Call it when other jobs take over the encoding. */
  delegate(): void {
    if (this.#mode === 'planning' || this.#mode === 'delivering') this.#enter(this.#programs > 0 ? 'busy' : 'waiting');
  }

  /**
   * Runs a short program, such as a probe, in the coordinator itself instead of queuing it as a part. A job without a
   * slot first reports `busy`, and waits until the broker lets it work.
   */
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

  /** Waits until the job may deliver its output. A job that still has its slot need not wait. */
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
