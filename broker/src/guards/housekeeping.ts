/**
 * What the guards share: when the broker looks after which thing, and the report of trouble. None of it delays a job for
 * long.
 */
import type { Logger } from '@reelhost/daemon';
import type { Degraded, Input } from '../core/index.js';

export interface MaintenanceTask {
  /** How soon it runs again. It may change with each run. */
  readonly everyMs: number;
  /** It has more to do, so its interval holds in an idle broker too. */
  readonly hasBacklog?: boolean;
  /** Handles its own errors. */
  run(): void;
}

/** The first round waits until the clients that waited for the broker are served. */
const FIRST_ROUND_MS = 200;
/** Between two rounds of an idle broker. */
const IDLE_ROUND_MS = 5000;
/** The broker counts as busy for this long after a commit, so that the chores follow up on it. */
const BUSY_AFTER_WRITE_MS = 2000;
/** A chore that is due this soon joins the present round. */
const SLACK_MS = 20;

/**
 * Runs all chores from one timer. A busy broker keeps the interval of each. An idle one runs them rarely, and
 * {@link catchUp} runs those that are overdue before the next input. So no decision uses older facts than a busy broker has.
 */
export class Housekeeping {
  /** Monotonic ms at which each chore is due. */
  readonly #due = new Map<MaintenanceTask, number>();
  #timer: NodeJS.Timeout | undefined;
  #busyUntil = 0;
  #isIdle = false;

  constructor(
    private readonly hasWork: () => boolean,
    private readonly clock: () => number = () => performance.now(),
  ) {}

  start(tasks: readonly MaintenanceTask[]): void {
    for (const task of tasks) this.#due.set(task, this.clock() + FIRST_ROUND_MS);
    this.noteWrite();
    this.#schedule();
  }

  /** Call it before an input. */
  catchUp(): void {
    if (this.#isIdle) this.#runDue();
  }

  noteWrite(): void {
    this.#busyUntil = this.clock() + BUSY_AFTER_WRITE_MS;
    if (this.#isIdle) this.#schedule();
  }

  stop(): void {
    this.#due.clear();
    this.#isIdle = false;
    clearTimeout(this.#timer);
  }

  #runDue(): void {
    const now = this.clock();
    for (const [task, dueAt] of this.#due) {
      if (dueAt > now + SLACK_MS) continue;
      task.run();
      this.#due.set(task, now + task.everyMs);
    }
    this.#schedule();
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    if (this.#due.size === 0) return;
    const now = this.clock();
    const hasBacklog = [...this.#due.keys()].some((task) => task.hasBacklog === true);
    this.#isIdle = now >= this.#busyUntil && !hasBacklog && !this.hasWork();
    const waitMs = this.#isIdle ? IDLE_ROUND_MS : Math.min(...this.#due.values()) - now;
    this.#timer = setTimeout(() => this.#runDue(), Math.max(0, waitMs));
  }
}

export type Problem = Pick<Degraded, 'code' | 'message'>;

/** New work is refused while the disk or the journal is in trouble. Each guard reports its own trouble, and its end. */
export class Degradation {
  readonly #problems = new Map<'disk' | 'journal' | 'wal', Problem>();
  #since = 0;

  constructor(
    private readonly take: (input: Input) => void,
    private readonly log: Logger,
  ) {}

  get isDegraded(): boolean {
    return this.#problems.size > 0;
  }

  has(guard: 'disk' | 'journal' | 'wal'): boolean {
    return this.#problems.has(guard);
  }

  /** A guard has found trouble, or none (null). */
  report(guard: 'disk' | 'journal' | 'wal', problem: Problem | null): void {
    const wasDegraded = this.#problems.size > 0;
    if (problem !== null) this.#problems.set(guard, problem);
    else if (!this.#problems.delete(guard)) return;
    const [first] = this.#problems.values();
    if (first === undefined) {
      this.log.info({ event: 'broker.recovered', afterMs: Date.now() - this.#since });
    } else if (!wasDegraded) {
      this.#since = Date.now();
      this.log.error({ event: 'broker.degraded', code: first.code, reason: first.message });
    }
    this.take({ kind: 'degraded', degraded: first === undefined ? null : { ...first, since: this.#since } });
  }
}
