/** Finds programs, and starts them at a lower CPU priority. */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { getPriority } from 'node:os';
import { delimiter, resolve } from 'node:path';
import { NICENESS } from './niceness.js';

/** The absolute path of `nice`, where there is one. */
export const NICE = ['/usr/bin/nice', '/bin/nice'].find((path) => existsSync(path));

/** The command under `nice`, which acts before the first thread or child exists. A later call would miss those. */
export function niced(
  file: string,
  args: readonly string[],
  priority: keyof typeof NICENESS,
): [file: string, args: readonly string[]] {
  const increment = NICENESS[priority] - getPriority();
  if (NICE === undefined || increment <= 0) return [file, args];
  // BusyBox would take `--` for the program.
  const separator = file.startsWith('-') ? ['--'] : [];
  return [NICE, ['-n', String(increment), ...separator, file, ...args]];
}

/** Why a program cannot be started in this folder and with this `PATH`; null if it can. */
export function programProblem(file: string, path = '', workingDir = '.'): string | null {
  if (!isUsable(workingDir, 'isDirectory')) return `its working_dir ${workingDir} is not a folder`;
  const places = file.includes('/') ? ['.'] : path.split(delimiter);
  if (places.some((folder) => isUsable(resolve(workingDir, folder, file), 'isFile'))) return null;
  return file.includes('/') ? `${file} is not a program that this user can run` : `there is no ${file} on PATH`;
}

function isUsable(path: string, kind: 'isFile' | 'isDirectory'): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path)[kind]();
  } catch {
    return false;
  }
}
