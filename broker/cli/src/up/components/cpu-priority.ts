/** Runs an owner's executor at its configured CPU priority. */

import type { ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { setPriority } from 'node:os';
import { NICE, niced } from '@reelhost/daemon/platform/nice';
import { NICENESS } from '@reelhost/daemon/platform/niceness';
import type { PartPlan } from '../../config/part.js';
import { missingProgram } from '../plan/part-check.js';

/** The delay before a retry of setting a Unix session's priority. Linux limits how often a user may change it. */
const SESSION_RETRY_MS = 110;

/** Returns the command to spawn, wrapped so that it runs at the plan's CPU priority. */
export function commandOf(plan: PartPlan): [file: string, args: readonly string[]] {
  const { file, args, cpuPriority = 'normal' } = plan;
  // Do not wrap a missing program, so that the spawn itself fails with an error that names it.
  return cpuPriority === 'normal' || missingProgram(plan) !== null ? [file, args] : niced(file, args, cpuPriority);
}

/**
 * Lowers the CPU priority of a child process and of its Unix session (its autogroup). Both are needed, because Linux
 * divides the CPU between sessions first, and each component has its own session.
 */
export function lowerPriority(child: ChildProcess, priority: PartPlan['cpuPriority'] = 'normal'): void {
  if (priority === 'normal' || child.pid === undefined || (child.exitCode ?? child.signalCode) !== null) return;
  try {
    if (NICE === undefined) setPriority(child.pid, NICENESS[priority]);
    writeFileSync(`/proc/${child.pid}/autogroup`, String(NICENESS[priority]));
  } catch (error) {
    // Retry only after EAGAIN. Other errors mean that the child has exited, or that the kernel has no autogroups.
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return;
    setTimeout(() => lowerPriority(child, priority), SESSION_RETRY_MS).unref();
  }
}
