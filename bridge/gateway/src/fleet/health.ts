/**
 * Records failures and successes, and applies the resulting quarantines to the runners connected to this replica. It
 * caches the strikes (the failures that count towards a quarantine), so that in a healthy fleet a job's success needs
 * no extra database query.
 */
import type { Context } from '../context.js';
import { type Quarantine, quarantineOf, type Strike, slotLimitOf } from '../core/quarantine.js';
import { isTaskOp, taskOpOf } from '../core/task-ops.js';
import type { Runners } from '../runners/runners.js';
import { type NewFailure, STRIKE, type StrikeRow } from '../store/failures.js';
import type { Hold, Moved } from '../store/rows.js';

/** The quarantines of tasks, by runner key and then by the task's op. */
export type TaskQuarantines = ReadonlyMap<string, ReadonlyMap<string, Quarantine>>;

export class Health {
  #strikes: readonly StrikeRow[] = [];
  #quarantines: ReadonlyMap<string, Quarantine> = new Map();
  #ofTasks: TaskQuarantines = new Map();
  #checksum = '';
  #reads = 0;
  #appliedRead = 0;

  constructor(private readonly parts: Context & { readonly runners: Runners }) {}

  /** The quarantines of whole hosts, by runner key. */
  get quarantines(): ReadonlyMap<string, Quarantine> {
    return this.#quarantines;
  }

  get taskQuarantines(): TaskQuarantines {
    return this.#ofTasks;
  }

  /**
   * Records a failure. Any resulting quarantine is in force when this resolves, so call it before freeing the job's
   * slot.
   */
  async failed(hold: Hold, failure: NewFailure): Promise<void> {
    const { store, clock } = this.parts;
    if (await store.failures.add(hold, failure, clock.now())) await this.#reload();
  }

  async opSucceeded(jobId: string, op: string): Promise<void> {
    if (!this.#strikes.some((strike) => strike.jobId === jobId && strike.op === op)) return;
    await this.parts.store.failures.withdraw(jobId, op);
    await this.#reload();
  }

  /** Whether this job's success could change a strike, which is a failure that counts towards a runner's quarantine. */
  isAffectedBy({ runnerKey, executionId, lane: id }: Moved): boolean {
    const lane = this.parts.store.queue.lanes.get(id);
    const mayClear = ({ op }: StrikeRow): boolean => !isTaskOp(op) || lane === undefined || op === taskOpOf(lane);
    return this.#strikes.some(
      (one) => one.executionId === executionId || (one.runnerKey === runnerKey && mayClear(one)),
    );
  }

  async jobSucceeded({ id, runnerKey, lane }: Moved): Promise<void> {
    const { failures, queue } = this.parts.store;
    await failures.succeeded(id, runnerKey ?? '', taskOpOf((await queue.lane(lane)) ?? {}));
    await this.#reload();
  }

  /** Ends a runner's quarantines. Returns false if the runner is unknown. */
  async release(runnerKey: string): Promise<boolean> {
    const isKnown = await this.parts.store.failures.pardon(runnerKey);
    await this.#reload();
    return isKnown;
  }

  /**
   * Polls for the failures that other replicas have recorded, and gives one slot to each runner whose quarantine has
   * ended.
   */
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
    // Discard this result if a later read has already been applied. Reads use several database connections, so they can
    // finish out of order.
    if (read < this.#appliedRead) return;
    const quarantines = new Map<string, Quarantine>();
    const ofTasks = new Map<string, Map<string, Quarantine>>();
    for (const { runner, op, own } of grouped(strikes)) {
      const quarantine = quarantineOf(own, limits);
      if (quarantine === undefined) continue;
      const isKnown = op === undefined ? this.#quarantines.has(runner) : this.#ofTasks.get(runner)?.has(op);
      if (isKnown !== true) log('warn', 'runner.quarantined', { runner, code: quarantine.code, ...(op && { op }) });
      if (op === undefined) quarantines.set(runner, quarantine);
      else ofTasks.set(runner, (ofTasks.get(runner) ?? new Map()).set(op, quarantine));
    }
    for (const runner of this.#quarantines.keys()) {
      if (!quarantines.has(runner)) log('info', 'runner.released', { runner });
    }
    for (const [runner, before] of this.#ofTasks) {
      for (const op of before.keys()) if (!ofTasks.get(runner)?.has(op)) log('info', 'runner.released', { runner, op });
    }
    this.#ofTasks = ofTasks;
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

interface Group {
  readonly runner: string;
  /** The op of the task that the strikes belong to, or undefined if they count against the whole host. */
  readonly op: string | undefined;
  readonly own: Strike[];
}

function grouped(strikes: readonly StrikeRow[]): Iterable<Group> {
  const groups = new Map<string, Group>();
  for (const row of strikes) {
    const op = isTaskOp(row.op) ? row.op : undefined;
    const isExcused = row.strike === STRIKE.excused;
    if (isExcused && op === undefined) continue;
    const key = JSON.stringify([row.runnerKey, op]);
    const group = groups.get(key) ?? { runner: row.runnerKey, op, own: [] };
    groups.set(key, group);
    group.own.push(op === undefined ? { ...row, startedAt: null } : { ...row, isExcused });
  }
  return groups.values();
}
