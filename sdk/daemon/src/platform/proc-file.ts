/**
 * Reads a process's file in /proc through one reused buffer, because a scan reads hundreds of them. These files report
 * no size, so `readFileSync` would allocate large buffers and make more system calls for each.
 */
import { closeSync, openSync, readSync } from 'node:fs';

/** The fields of /proc/PID/stat that reelhost uses. proc_pid_stat(5) describes them. */
export interface ProcStat {
  readonly name: string;
  /** One letter, such as `R` for runnable, `D` for a wait for a disk, `T` for stopped or `Z` for a zombie. */
  readonly state: string;
  readonly parent: number;
  readonly group: number;
  /** The kernel's `PF_*` bits. */
  readonly flags: number;
  /** The CPU time, with that of the children that have ended. */
  readonly ticks: number;
  readonly threads: number;
  readonly start: string;
}

const buffer = Buffer.allocUnsafe(16_384);

/**
 * Reads the `stat` file of a process or thread, which `task` names by its id or as `PID/task/TID`. Returns undefined if
 * it has ended or cannot be read.
 */
export function readProcStat(task: number | string): ProcStat | undefined {
  try {
    const stat = readProcFile(task, 'stat');
    // The name in parentheses may itself hold parentheses and blanks; the fields begin after the last one.
    const end = stat.lastIndexOf(')');
    const fields = stat.slice(end + 2).split(' ', 20);
    return {
      name: stat.slice(stat.indexOf('(') + 1, end),
      state: fields[0] ?? '',
      parent: Number(fields[1]),
      group: Number(fields[2]),
      flags: Number(fields[6]),
      ticks: Number(fields[11]) + Number(fields[12]) + Number(fields[13]) + Number(fields[14]),
      threads: Math.max(1, Number(fields[17])),
      start: fields[19] ?? '',
    };
  } catch {
    return undefined;
  }
}

/** @throws if the file cannot be read */
export function readProcFile(task: number | string, name: 'stat' | 'environ'): string {
  const descriptor = openSync(`/proc/${task}/${name}`, 'r');
  try {
    for (let text = ''; ; ) {
      const length = readSync(descriptor, buffer, 0, buffer.length, null);
      // `stat` is one short line, which a single read returns whole.
      if (name === 'stat') return buffer.toString('utf8', 0, length);
      if (length === 0) return text;
      text += buffer.toString('latin1', 0, length);
    }
  } finally {
    closeSync(descriptor);
  }
}

/** Returns a process's pid and those of its ancestors. The list is empty if the process cannot be seen. */
export function lineageOf(first: number): number[] {
  const lineage: number[] = [];
  // The parent is read anew in each step, so reused pids could form a loop.
  for (let pid = first; pid > 0 && !lineage.includes(pid); ) {
    const stat = readProcStat(pid);
    if (stat === undefined) break;
    lineage.push(pid);
    pid = stat.parent;
  }
  return lineage;
}
