/**
 * Schedules the broker's periodic maintenance tasks, and collects the problems that they find. No task delays a job for
 * long.
 */
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { Degraded, Input } from '../core/index.js';

export interface MaintenanceTask {
  /** The interval until the task's next run. It may change with each run. */
  readonly everyMs: number;
  /** Whether the task has work left. If so, the broker does not count as idle, and runs the task every `everyMs`. */
  readonly hasBacklog?: boolean;
  /** Runs the task once. The task must handle its own errors. */
  run(): void;
}

/** The delay of the first maintenance round, so that clients which waited for the broker's start are served first. */
const FIRST_ROUND_MS = 200;
/** The interval between maintenance rounds in an idle broker. */
const IDLE_ROUND_MS = 5000;
/** The broker counts as busy for this long after a commit, so that maintenance runs promptly after writes. */
const BUSY_AFTER_WRITE_MS = 2000;
/** A task that is due this soon runs in the current round. */
const SLACK_MS = 20;

/**
 * Runs all maintenance tasks from one timer. While the broker is busy, each task runs at its own interval. While it is
 * idle, the timer fires only every `IDLE_ROUND_MS`. {@link catchUp} then runs the overdue tasks before the core gets
 * its next input, so that the core does not act on stale measurements, such as of the free disk space.
 */
export class Housekeeping {
  /** Monotonic ms at which each task is due. */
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

  /** Runs an idle broker's overdue maintenance tasks. Call it before passing an input to the core. */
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

/** Makes the core refuse new work while any check reports a problem with the disk or the journal. */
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

  /** Records the problem that the check named `guard` has found. Null clears that check's problem. */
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
