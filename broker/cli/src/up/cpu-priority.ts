/** Runs an owner's executor at the host's CPU priority. */

import type { ChildProcess } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { NICENESS } from '@reelhost/daemon/platform';
import type { PartPlan } from '../config/part.js';
import { missingProgram } from './part-check.js';

const NICE = ['/usr/bin/nice', '/bin/nice'].find((path) => existsSync(path));
/** Linux lets a user change one session's priority in this time. */
const SESSION_RETRY_MS = 110;

/** The command to spawn. `nice` acts before the first thread or child exists; a later call would miss those. */
export function commandOf(plan: PartPlan): [file: string, args: readonly string[]] {
  const { file, args, cpuPriority = 'normal' } = plan;
  // A missing program must fail the spawn itself, which names it.
  if (cpuPriority === 'normal' || NICE === undefined || missingProgram(plan) !== null) return [file, args];
  return [NICE, ['-n', String(Math.max(0, NICENESS[cpuPriority] - getPriority())), '--', file, ...args]];
}

/** Lowers its session too: Linux shares the CPU between sessions first, and each part has its own. */
export function lowerPriority(child: ChildProcess, priority: PartPlan['cpuPriority'] = 'normal'): void {
  if (priority === 'normal' || child.pid === undefined || (child.exitCode ?? child.signalCode) !== null) return;
  try {
    if (NICE === undefined) setPriority(child.pid, NICENESS[priority]);
    writeFileSync(`/proc/${child.pid}/autogroup`, String(NICENESS[priority]));
  } catch (error) {
    // Otherwise it has exited, or the kernel has no such groups.
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return;
    setTimeout(() => lowerPriority(child, priority), SESSION_RETRY_MS).unref();
  }
}
