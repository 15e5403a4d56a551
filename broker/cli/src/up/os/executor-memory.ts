/** Measures an executor's process and its programs, as a task's job is measured. */
import { MemoryGauge, processesWithVariable, walkProcessTree } from '@reelhost/daemon/internal';
import { processTable } from '@reelhost/daemon/platform';
import { endGroup } from './signals.js';

/** Marks an executor that has a limit. Its programs inherit this, also those that leave their group and parent. */
export const MEASURED_VARIABLE = 'REELHOST_MEASURED';

/** In looks. The others skip the processes that were unrelated twice, although their pids may have been reused. */
const FULL_SCAN_EVERY = 240;

export class ExecutorMemory {
  readonly #gauge = new MemoryGauge();
  readonly #seen = new Map<number, string>();
  readonly #unrelated = new Set<number>();
  /** Unrelated at the last look. A process shows no environment while it starts a program. */
  #doubtful = new Set<number>();
  #looks = 0;

  /** @param mark its value of {@link MEASURED_VARIABLE} */
  constructor(
    readonly pid: number,
    private readonly mark: string | undefined,
  ) {}

  /** The size in bytes, if that is above the limit. */
  above(limitBytes: number): number | undefined {
    this.#gauge.poll(this.#members());
    const bytes = this.#gauge.atMost > limitBytes ? this.#gauge.confirm(limitBytes) : 0;
    return bytes > limitBytes ? bytes : undefined;
  }

  /** The executor goes first, so that it cannot report the death of a program as the job's own failure. */
  kill(): void {
    for (const pid of [this.pid, ...this.#members()]) endGroup(pid);
  }

  #members(): number[] {
    if (++this.#looks % FULL_SCAN_EVERY === 0) this.#unrelated.clear();
    const table = processTable(this.#unrelated);
    const own = table.get(this.pid);
    // It has exited, or /proc shows the pids of another namespace.
    if (own?.parent !== process.pid) return [];
    const isSkipped = (pid: number): boolean =>
      this.#seen.has(pid) || Number(table.get(pid)?.start) < Number(own.start);
    const found = this.mark ? processesWithVariable(MEASURED_VARIABLE, this.mark, [...table.keys()], isSkipped) : [];
    const marked = found.map(({ pid }) => pid);
    const members = walkProcessTree({ leader: this.pid, seen: this.#seen }, table, marked);
    const others = [...table.keys()].filter((pid) => !this.#seen.has(pid));
    for (const pid of others) if (this.#doubtful.has(pid)) this.#unrelated.add(pid);
    this.#doubtful = new Set(others);
    return members;
  }
}
