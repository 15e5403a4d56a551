/**
 * Records failures and successes, and applies the resulting quarantines to the runners connected here. It caches the
 * strikes, so that a healthy fleet pays no statement per job.
 */
import type { Context } from '../context.js';
import { type Quarantine, quarantineOf, slotLimitOf } from '../core/quarantine.js';
import type { Runners } from '../runners/runners.js';
import { type NewFailure, STRIKE, type StrikeRow } from '../store/failures.js';
import type { Hold, Moved } from '../store/rows.js';

export class Health {
  #strikes: readonly StrikeRow[] = [];
  #quarantines: ReadonlyMap<string, Quarantine> = new Map();
  #checksum = '';
  #reads = 0;
  #appliedRead = 0;

  constructor(private readonly parts: Context & { readonly runners: Runners }) {}

  /** By runner key. */
  get quarantines(): ReadonlyMap<string, Quarantine> {
    return this.#quarantines;
  }

  /** A resulting quarantine holds when this resolves, so call it before the job's slot is free. */
  async failed(hold: Hold, failure: NewFailure): Promise<void> {
    const { store, clock } = this.parts;
    if (await store.failures.add(hold, failure, clock.now())) await this.#reload();
  }

  async opSucceeded(jobId: string, op: string): Promise<void> {
    if (!this.#strikes.some((strike) => strike.jobId === jobId && strike.op === op)) return;
    await this.parts.store.failures.withdraw(jobId, op);
    await this.#reload();
  }

  /** Whether the success of this job could change a strike. */
  isAffectedBy({ runnerKey, executionId }: Moved): boolean {
    return this.#strikes.some((strike) => strike.runnerKey === runnerKey || strike.executionId === executionId);
  }

  async jobSucceeded({ id, runnerKey }: Moved): Promise<void> {
    await this.parts.store.failures.succeeded(id, runnerKey ?? '');
    await this.#reload();
  }

  /** Ends a quarantine. Returns false if the runner is unknown. */
  async release(runnerKey: string): Promise<boolean> {
    const isKnown = await this.parts.store.failures.pardon(runnerKey);
    await this.#reload();
    return isKnown;
  }

  /** Learns what other replicas recorded, and starts the trials that are due. */
  async look(): Promise<void> {
    const checksum = await this.parts.store.failures.strikesChecksum();
    if (checksum === this.#checksum) this.#limitSlots();
    else await this.#reload(checksum);
  }

  async #reload(checksum = ''): Promise<void> {
    const { store, limits, log } = this.parts;
    this.#reads += 1;
    const read = this.#reads;
    const strikes = await store.failures.strikes();
    // Reads use several connections and can overtake each other.
    if (read < this.#appliedRead) return;
    const byRunner = new Map<string, StrikeRow[]>();
    for (const row of strikes) {
      if (row.strike === STRIKE.counts) byRunner.set(row.runnerKey, [...(byRunner.get(row.runnerKey) ?? []), row]);
    }
    const quarantines = new Map<string, Quarantine>();
    for (const [runner, own] of byRunner) {
      const quarantine = quarantineOf(own, limits);
      if (quarantine === undefined) continue;
      quarantines.set(runner, quarantine);
      if (!this.#quarantines.has(runner)) log('warn', 'runner.quarantined', { runner, code: quarantine.code });
    }
    for (const runner of this.#quarantines.keys()) {
      if (!quarantines.has(runner)) log('info', 'runner.released', { runner });
    }
    this.#appliedRead = read;
    this.#checksum = checksum;
    this.#strikes = strikes;
    this.#quarantines = quarantines;
    this.#limitSlots();
  }

  #limitSlots(): void {
    const { runners, clock } = this.parts;
    runners.limitSlots(new Map([...this.#quarantines].map(([key, one]) => [key, slotLimitOf(one, clock.now())])));
  }
}
