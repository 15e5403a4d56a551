/**
 * Lets a test make the broker kill itself with SIGKILL at a chosen point of a commit batch. This simulates a crash of
 * the process. It does not simulate a power cut, because unflushed writes survive in the kernel's page cache.
 *
 * `REELHOST_BROKER_CRASH_AT=<phase>:<step>` chooses the point. If it is unset, a batch costs only a few null checks.
 *
 * - The step selects a batch by its event: `enqueue` (a new job), `start` (a job went to an executor) or `settle` (a
 *   job ended).
 * - The phase is the moment in that batch: `received` (before the commit), `committed` (after the commit is durable,
 *   before any message is sent) or `sent` (after the messages are sent).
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
