/** Starts programs at a lower CPU priority. */
import { getPriority } from 'node:os';
import { NICENESS } from './niceness.js';
import { systemProgram } from './system-folders.js';

/** The absolute path of `nice`, where there is one. */
export const NICE = systemProgram('nice');

/**
 * Wraps a command in `nice`, so that its priority is low from the start. Lowering it later would miss the threads and
 * children that the program has already created.
 */
export function niced(
  file: string,
  args: readonly string[],
  priority: keyof typeof NICENESS,
): [file: string, args: readonly string[]] {
  const increment = NICENESS[priority] - getPriority();
  if (NICE === undefined || increment <= 0) return [file, args];
  // Add `--` only where it is needed, because BusyBox's `nice` would take it for the program's name.
  const separator = file.startsWith('-') ? ['--'] : [];
  return [NICE, ['-n', String(increment), ...separator, file, ...args]];
}
