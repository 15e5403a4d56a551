/**
 * Drops the descriptors, priorities and CPU affinity that an on-demand host has inherited from the command that started
 * it, because it serves all later commands too. Each step may fail; `inherited-limits.ts` reports what is left.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { setPriority } from 'node:os';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';
import { cpuMask, readLimits } from '../../client/caller/inherited-limits.js';

const O_CLOEXEC = 0o2000000;
const TOOL_TIMEOUT_MS = 5_000;
/** A mask of all CPUs. The kernel ignores those that do not exist. */
const ALL_CPUS = 'f'.repeat(256);

/** Call it before the first child starts. Without Linux's `/proc` it does nothing. */
export function dropInheritance(): void {
  if (!existsSync('/proc/self/fdinfo')) return;
  for (const fd of readdirSync('/proc/self/fd').map(Number)) if (fd > 2) attempt(() => closeIfInherited(fd));
  // Reset the CPU and I/O priorities of every thread, because Linux keeps them per thread.
  const threads = readdirSync('/proc/self/task');
  for (const thread of threads) attempt(() => setPriority(Number(thread), 0));
  runTool('ionice', '-c', '0', '-p', ...threads);
  // Reset the scheduling policy. BusyBox's `chrt` has no long options and no `-a` (all threads), so fall back to
  // changing only the main thread, from which children inherit.
  const policy = ['-o', '-p', '0', String(process.pid)];
  if (!runTool('chrt', '-a', ...policy)) runTool('chrt', ...policy);
  // Widen the CPU affinity by the CPUs that process 1 may use. Allowing all CPUs would include those that the
  // administrator has isolated.
  const cpus = attempt(() => (cpuMask(readLimits(1)) | cpuMask(readLimits(process.pid))).toString(16));
  runTool('taskset', '-a', '-p', cpus ?? ALL_CPUS, String(process.pid));
  attempt(() => {
    if (Number(readFileSync('/proc/self/oom_score_adj', 'utf8')) > 0) writeFileSync('/proc/self/oom_score_adj', '0');
  });
}

/**
 * Closes a descriptor that lacks close-on-exec. Node sets that flag on all descriptors that it opens, but only on the
 * lowest of those that it inherits.
 */
function closeIfInherited(fd: number): void {
  const flags = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))?.[1];
  if (flags !== undefined && (Number.parseInt(flags, 8) & O_CLOEXEC) === 0) closeSync(fd);
}

/** Runs a tool for a system call that Node lacks. Returns whether it succeeded. */
function runTool(tool: string, ...args: string[]): boolean {
  const program = systemProgram(tool);
  if (program === undefined) return false;
  return spawnSync(program, args, { stdio: 'ignore', timeout: TOOL_TIMEOUT_MS, env: {} }).status === 0;
}

function attempt<T>(step: () => T): T | undefined {
  try {
    return step();
  } catch {
    return undefined;
  }
}
