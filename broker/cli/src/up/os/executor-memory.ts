/** Measures the memory of an executor's process and its programs, in the same way as for a command task's job. */

import { processesWithVariable } from '@reelhost/daemon/platform/environments';
import { MemoryGauge } from '@reelhost/daemon/platform/memory-gauge';
import { walkProcessTree } from '@reelhost/daemon/platform/process-walk';
import { processTable } from '@reelhost/daemon/platform/processes';
import { endGroup } from './signals.js';

/**
 * The variable that marks an executor with a memory limit. The executor's programs inherit it, so they are found even
 * if they leave its process group and lose their parent.
 */
export const MEASURED_VARIABLE = 'REELHOST_MEASURED';

/**
 * One poll in this many scans all processes. The other polls skip the pids that were twice found not to belong to the
 * executor, although such a pid may have been reused.
 */
const FULL_SCAN_EVERY = 240;

export class ExecutorMemory {
  readonly #gauge = new MemoryGauge();
  readonly #seen = new Map<number, string>();
  readonly #unrelated = new Set<number>();
  /** The pids found unrelated at the last poll. They are checked again, as a process shows no variables during exec. */
  #doubtful = new Set<number>();
  #polls = 0;

  /** @param mark the executor's value of {@link MEASURED_VARIABLE} */
  constructor(
    readonly pid: number,
    private readonly mark: string | undefined,
  ) {}

  /** Measures the memory in bytes, and returns it if it exceeds the limit. */
  above(limitBytes: number): number | undefined {
    this.#gauge.poll(this.#members());
    const bytes = this.#gauge.atMost > limitBytes ? this.#gauge.confirm(limitBytes) : 0;
    return bytes > limitBytes ? bytes : undefined;
  }

  /** Kills the executor before its programs, so that it cannot report a program's death as the job's own failure. */
  kill(): void {
    for (const pid of [this.pid, ...this.#members()]) endGroup(pid);
  }

  #members(): number[] {
    if (++this.#polls % FULL_SCAN_EVERY === 0) this.#unrelated.clear();
    const table = processTable(this.#unrelated);
    const own = table.get(this.pid);
    // Measure nothing unless the pid is a child of `up`. If it is not, the executor has exited, or /proc shows the pids
    // of another namespace.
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
