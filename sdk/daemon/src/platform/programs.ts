/** Finds programs. */
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, resolve } from 'node:path';

/** Why a program cannot be started in this folder and with this `PATH`; null if it can. */
export function programProblem(file: string, path = '', workingDir = '.'): string | null {
  if (!isUsable(workingDir, 'isDirectory')) return `its working_dir ${workingDir} is not a folder`;
  const folders = file.includes('/') ? ['.'] : path.split(delimiter);
  if (folders.some((folder) => isUsable(resolve(workingDir, folder, file), 'isFile'))) return null;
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
