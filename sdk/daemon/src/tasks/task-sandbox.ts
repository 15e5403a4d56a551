/**
 * Defines the sandbox of a `[[task]]`, as `up` passes it to the command executor, and the paths that must never be
 * visible in it. See docs/reference/task-sandbox.md.
 */

import type { z } from 'zod';
import type { SandboxKeys } from './task-keys.js';

/** The environment variable in which an `up` of 0.16.0 passes {@link TaskSandbox.secrets}, as a JSON array. */
export const SECRET_FILES_VARIABLE = 'REELHOST_UP_SECRET_FILES';

/** The keys of a task's `sandbox` table, and what the host adds to them. All paths are absolute. */
export interface TaskSandbox extends Partial<Omit<z.infer<typeof SandboxKeys>, 'read'>> {
  /** Further files and folders that a job may read. */
  readonly read: readonly string[];
  /** The names of the variables that the configuration gives to the task. */
  readonly variables: readonly string[];
  /** The host's own paths, which the sandbox hides. */
  readonly places: HostPlaces;
  /** Files with keys and tokens, and their folders. The sandbox hides them even inside a folder that it exposes. */
  readonly secrets: readonly string[];
}

export interface HostPlaces {
  readonly home: string;
  readonly configuration?: string | undefined;
  readonly state?: string | undefined;
  readonly socket?: string | undefined;
}

/** Whether `path` is `folder` or lies below it. Both are normalized. */
export function isWithin(path: string, folder: string): boolean {
  return path === folder || path.startsWith(folder === '/' ? folder : `${folder}/`);
}

/**
 * Whether a path is in `/proc` or `/dev`, which a sandbox replaces with its own. Paths below `/dev/shm` do not count.
 */
export function isKernelPath(path: string): boolean {
  return isWithin(path, '/proc') || (isWithin(path, '/dev') && !path.startsWith('/dev/shm/'));
}

/**
 * Returns why `path` is not allowed in a task's `read` or as its `working_dir`, or undefined if it is allowed. The
 * caller must first resolve the symbolic links in all paths.
 */
export function grantProblem(path: string, { home, ...own }: HostPlaces): string | undefined {
  const fix = 'name only the folder that the program needs';
  if (isWithin(home, path)) return `${path} contains the home folder, which a sandbox hides; ${fix}`;
  for (const [what, ownPath] of Object.entries(own)) {
    if (ownPath === undefined) continue;
    if (isWithin(ownPath, path))
      return `${path} contains reelhost's ${what} (${ownPath}), which a sandbox hides; ${fix}`;
    if (isWithin(path, ownPath)) return `${path} is a part of reelhost's ${what}, which a sandbox hides; ${fix}`;
  }
  return isKernelPath(path) ? `${path} belongs to the host's processes or devices, which a sandbox hides` : undefined;
}
