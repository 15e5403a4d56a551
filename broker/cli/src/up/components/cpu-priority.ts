/** Runs an owner's executor at the host's CPU priority. */

import type { ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { setPriority } from 'node:os';
import { NICE, niced } from '@reelhost/daemon/internal';
import { NICENESS } from '@reelhost/daemon/platform';
import type { PartPlan } from '../../config/part.js';
import { missingProgram } from '../plan/part-check.js';

/** Linux lets a user change one session's priority in this time. */
const SESSION_RETRY_MS = 110;

/** The command to spawn. */
export function commandOf(plan: PartPlan): [file: string, args: readonly string[]] {
  const { file, args, cpuPriority = 'normal' } = plan;
  // A missing program must fail the spawn itself, which names it.
  return cpuPriority === 'normal' || missingProgram(plan) !== null ? [file, args] : niced(file, args, cpuPriority);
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
