/**
 * Checks whether a process of this host runs. Its mark distinguishes it from a later process with the same id. A
 * process that has ended, but was not collected by its parent, does not run. A file that names a process should hold
 * its mark too: compare both before you send a signal.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

export interface ProcessIdentity {
  readonly pid: number;
  readonly parent: number;
  /** The beginning of its name. */
  readonly name: string;
  /** When it started, in a form of this system. */
  readonly mark: string;
}

/** Null when the process does not run. */
export function readProcess(pid: number): ProcessIdentity | null {
  if (process.platform === 'linux') {
    const stat = statOf(pid);
    return stat === null || hasEnded(stat) ? null : stat;
  }
  const { stdout } = spawnSync('/bin/ps', ['-o', 'ppid=,lstart=,command=', '-p', String(pid)], { encoding: 'utf8' });
  const [, parent, mark = '', name = ''] = /^\s*(\d+)\s+(\S+\s+\S+\s+\S+\s+\S+\s+\S+)\s+(.*)/.exec(stdout) ?? [];
  // The mark is safe inside file names and lists.
  return parent === undefined ? null : { pid, parent: Number(parent), name, mark: mark.replace(/\W+/g, '_') };
}

/** When the process started; null when it does not run. */
export function processMark(pid: number): string | null {
  return readProcess(pid)?.mark ?? null;
}

/** Whether a process of any user runs. */
export function isProcessAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
  const stat = statOf(pid);
  return stat === null || !hasEnded(stat);
}

function hasEnded({ state }: { readonly state: string }): boolean {
  return state === 'Z' || state === 'X';
}

/** /proc/PID/stat, or null where it cannot be read. */
function statOf(pid: number): (ProcessIdentity & { readonly state: string }) | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The name in parentheses may itself hold parentheses and blanks; the fields begin after the last one.
    const end = stat.lastIndexOf(')');
    const [state = '', parent, ...fields] = stat.slice(end + 2).split(' ');
    return { pid, parent: Number(parent), name: stat.slice(stat.indexOf('(') + 1, end), mark: fields[17] ?? '', state };
  } catch {
    return null;
  }
}
