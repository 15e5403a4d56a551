/**
 * Defines the points at which a broker under test kills itself with SIGKILL, as a power cut would.
 * REELHOST_BROKER_CRASH_AT = `<phase>:<step>` chooses one. Outside tests it is not set and costs one comparison per
 * commit batch.
 *
 * Phases of a batch: `received` (decided, nothing durable), `committed` (durable, nothing sent), `sent`. Steps:
 * `enqueue` (a new job), `start` (a job went to an executor), `settle` (a job ended).
 */
import type { Records } from './core/index.js';

export class CrashPoint {
  #hit = false;

  /** `place` is the crash point, as `<phase>:<step>`. */
  constructor(private readonly place: string) {}

  /**
   * Notes whether this commit batch has the event chosen for the crash: a job's enqueue, start or end. Call it before
   * the core clears the batch's `records`.
   */
  observe(records: Records): void {
    this.#hit = [...records.jobs].some((job) => {
      if (this.place.endsWith(':enqueue')) return !job.stored;
      if (this.place.endsWith(':start')) return job.state === 'executing';
      return job.completedAt !== null;
    });
  }

  pass(phase: 'received' | 'committed' | 'sent'): void {
    if (this.#hit && this.place.startsWith(phase)) process.kill(process.pid, 'SIGKILL');
  }
}
