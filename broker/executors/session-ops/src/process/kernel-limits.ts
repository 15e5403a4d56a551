/**
 * Sets a program's priority, and the limits that the kernel enforces for it and its children through `prlimit` on
 * Linux: the size of a file (exact to the byte), open files, no core files, and a last-resort limit for memory.
 * resource-watch.ts enforces the limits that count per op and not per process.
 */

import { execFile } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { setPriority, totalmem } from 'node:os';
import { NICENESS } from '@reelhost/daemon/platform/niceness';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';

/** The absolute path of `prlimit`, where there is one. */
export const PRLIMIT = process.platform === 'linux' ? systemProgram('prlimit') : undefined;

const OPEN_FILES = 1_024;
/** The address space that glibc reserves for the stack of a thread. */
const STACK_BYTES = 8 * 1024 * 1024;
/** The CPU priority of an op's programs. */
export type Priority = keyof typeof NICENESS;

/** A command line; see {@link limited}. */
export interface Command {
  readonly program: string;
  readonly argv: readonly string[];
}

/** Wraps a command in `prlimit`, if the host has it. `threads` is how many threads the command may start. */
export function limited<C extends Command>(command: C, fileBytes: number, threads = 0): C {
  if (PRLIMIT === undefined) return command;
  const size = Number.isSafeInteger(fileBytes) ? [`--fsize=${fileBytes}`] : [];
  // Base `--data` on the machine's whole memory, not on a container's memory limit. That limit would be too tight,
  // because `--data` also counts memory that is only reserved, such as thread stacks.
  const limits = [...size, `--nofile=${OPEN_FILES}`, `--data=${totalmem() + threads * STACK_BYTES}`, '--core=0'];
  return { ...command, program: PRLIMIT, argv: [...limits, '--', command.program, ...command.argv] };
}

/**
 * Lowers the CPU priority of a program that has just started. If `isExpendable`, the kernel also kills it first when
 * memory runs out. `isNiced` says that the program starts under `nice`. Its niceness is then not set here, because the
 * two values would add up.
 */
export function yieldToOthers(pid: number, priority: Priority | 'normal', isNiced = false, isExpendable = true): void {
  if (priority === 'normal') return;
  try {
    if (!isNiced) setPriority(pid, NICENESS[priority]);
  } catch {
    // The program has already ended.
  }
  if (isExpendable) setOomScore(pid, 1000);
  if (process.platform === 'darwin' && priority === 'lowest') {
    execFile('/usr/sbin/taskpolicy', ['-b', '-p', String(pid)], () => undefined);
  }
}

/**
 * Sets this process's `oom_score_adj` to `score` while it calls `spawn`, so that the child inherits it. Setting the
 * child's score afterwards would miss its first children, and overwrite a score that it has set itself.
 */
export function withOomScore<T>(score: number | undefined, spawn: () => T): T {
  const file = '/proc/self/oom_score_adj';
  if (score === undefined || !existsSync(file)) return spawn();
  const own = Number(readFileSync(file, 'utf8'));
  if (score === own) return spawn();
  setOomScore('self', score);
  try {
    return spawn();
  } finally {
    setOomScore('self', own);
  }
}

/** Sets a process's `oom_score_adj`, which its later children inherit. */
function setOomScore(pid: number | 'self', score: number): void {
  try {
    if (process.platform === 'linux') writeFileSync(`/proc/${pid}/oom_score_adj`, String(score));
  } catch {
    // The process has already ended, or only root may set so low a score.
  }
}

/**
 * Lowers the CPU priority of these processes' kernel sessions. Linux shares the processor between sessions first, and a
 * process's niceness counts only within its session. Every sandbox has a session of its own, so this is repeated while
 * a program runs.
 */
export function yieldSessions(pids: readonly number[], priority: Priority | 'normal'): void {
  if (priority === 'normal') return;
  const wanted = NICENESS[priority];
  const done = new Set<string>();
  for (const pid of pids) {
    try {
      // The file reads, for example, "/autogroup-41 nice 0".
      const [group = '', , niceness] = readFileSync(`/proc/${pid}/autogroup`, 'latin1').trim().split(' ');
      if (Number(niceness) >= wanted || done.has(group)) continue;
      done.add(group);
      writeFileSync(`/proc/${pid}/autogroup`, String(wanted));
    } catch {
      // The process has ended, or the kernel has no autogroups, or it requires 0.1 s between two changes.
    }
  }
}
