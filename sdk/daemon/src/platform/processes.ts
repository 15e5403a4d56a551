/**
 * Checks whether a process of this host runs. Its mark, a fingerprint made of its start time, distinguishes it from a
 * later process with the same id. A zombie, which has ended but was not collected by its parent, does not run. A file
 * that names a process should hold its mark too, and both must be compared before a signal is sent.
 */
import { readdirSync, readlinkSync } from 'node:fs';
import { basename, isAbsolute } from 'node:path';
import { readProcStat } from './proc-file.js';
import { ps } from './ps.js';

export interface ProcessIdentity {
  readonly pid: number;
  readonly parent: number;
  /** The process's name, which the system may have truncated. */
  readonly name: string;
  /** The process's fingerprint: its start time, in a format that depends on the operating system. */
  readonly mark: string;
}

/** One row of the process table. */
export interface ProcessFacts {
  readonly parent: number;
  readonly group: number;
  /** Always 1 without /proc. */
  readonly threads: number;
  /** The process's start time, which is its mark. */
  readonly start: string;
  /** False for a zombie, which has ended but still occupies its pid. */
  readonly isAlive: boolean;
  /** Whether the process is stopped, and waits for SIGCONT. */
  readonly isStopped?: boolean;
}

type Row = ProcessFacts & { readonly pid: number; readonly name: string };

/** Null when the process does not run. */
export function readProcess(pid: number): ProcessIdentity | null {
  const row = rowOf(pid);
  return row?.isAlive ? { pid, parent: row.parent, name: row.name, mark: row.start } : null;
}

/** When the process started; null when it does not run. */
export function processMark(pid: number): string | null {
  return readProcess(pid)?.mark ?? null;
}

/** The file name of a process's program, which for a script is the interpreter. Null if it cannot be read. */
export function programName(pid: number): string | null {
  if (process.platform !== 'linux') return readProcess(pid)?.name ?? null;
  try {
    return basename(readlinkSync(`/proc/${pid}/exe`));
  } catch {
    return null;
  }
}

/** Whether a process of any user runs. */
export function isProcessAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
  return rowsOfProc([pid])[0]?.isAlive ?? true;
}

/** Whether the process with this mark is certainly gone, so that its files may be removed. False when in doubt. */
export function hasProcessEnded(pid: number, mark: string | null): boolean {
  const row = rowOf(pid);
  if (row === undefined) return !isProcessAlive(pid);
  return !row.isAlive || (mark !== null && row.start !== mark);
}

/** All processes, by pid. Those in `unneeded` are left out where that saves work. */
export function processTable(unneeded?: ReadonlySet<number>): Map<number, ProcessFacts> {
  const rows =
    process.platform === 'linux' ? rowsOfProc(pidsInProc().filter((pid) => !unneeded?.has(pid))) : rowsOfPs();
  return new Map(rows.map((row) => [row.pid, row]));
}

/** Empty without /proc. */
export function pidsInProc(): number[] {
  try {
    return readdirSync('/proc').map(Number).filter(Number.isInteger);
  } catch {
    return [];
  }
}

/** Undefined if there is no such process, or if it cannot be read. */
function rowOf(pid: number): Row | undefined {
  return (process.platform === 'linux' ? rowsOfProc([pid]) : rowsOfPs([pid]))[0];
}

function rowsOfProc(pids: readonly number[]): Row[] {
  return pids.flatMap((pid) => {
    const stat = readProcStat(pid);
    if (stat === undefined) return [];
    const { name, parent, group, threads, start, state } = stat;
    const isAlive = state !== 'Z' && state !== 'X';
    return { pid, name, parent, group, threads, start, isAlive, isStopped: state === 'T' };
  });
}

function rowsOfPs(pids?: readonly number[]): Row[] {
  // Request `comm`, the command line's first word, only for specific pids, because each costs ps a system call.
  const columns = ['pid', 'ppid', 'pgid', 'state', 'lstart', ...(pids === undefined ? [] : ['comm'])];
  return ps(columns, pids).map(([pid, parent, group, state = '', ...words]) => ({
    pid: Number(pid),
    name: withoutFolder(words.slice(5).join(' ')),
    parent: Number(parent),
    group: Number(group),
    threads: 1,
    // ps prints a time such as "Fri Dec 25 03:53:05 2026". Replace its spaces and colons, for file names and lists.
    start: words.slice(0, 5).join('_').replaceAll(':', '_'),
    isAlive: !state.startsWith('Z'),
    isStopped: state.startsWith('T'),
  }));
}

/**
 * Strips the folder from an absolute path. Any other name stays whole, because it may be a title that the process set.
 */
function withoutFolder(name: string): string {
  return isAbsolute(name) ? basename(name) : name;
}
