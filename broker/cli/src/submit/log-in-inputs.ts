/**
 * Warns if the output of `submit` is redirected to a file among the inputs that its jobs send to a fleet, because each
 * printed line changes those inputs.
 */
import { fstatSync, realpathSync } from 'node:fs';
import { pathArrayOf } from '@reelhost/daemon/tasks/path-array';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { fieldsOf } from '../core/json-fields.js';
import { plain } from '../terminal/terminal.js';
import type { Input } from './order-writer.js';

/** @param paths the arguments that name inputs, each with the task's default or null */
export function ownLogWarnings(paths: Readonly<Record<string, unknown>>, jobs: readonly Input[]): string[] {
  const logs = new Set([1, 2].flatMap((fd) => (fstatSync(fd).isFile() ? realPathOf(`/proc/self/fd/${fd}`) : [])));
  if (logs.size === 0) return [];
  const named = jobs.flatMap(({ args }) => {
    const values = { ...paths, ...fieldsOf(args.value()) };
    return Object.keys(paths).flatMap((name) => pathArrayOf(values[name]) ?? values[name] ?? []);
  });
  const inputs = [...new Set(named.map(String))].flatMap(realPathOf);
  const harm = 'each line sends them again, and can fail a job as input_changed; write to a file outside them';
  return [...logs]
    .filter((log) => inputs.some((input) => isWithin(log, input)))
    .map((log) => plain(`warning: this command writes to ${log}, which is among the inputs; ${harm}`));
}

/** Returns `[realPath]`, or `[]` if the path cannot be resolved. A missing input is left for the job to report. */
function realPathOf(path: string): string[] {
  try {
    return [realpathSync.native(path)];
  } catch {
    return [];
  }
}
