/**
 * Makes a job's Python print line by line, by adding the folder of our `sitecustomize.py` to its `PYTHONPATH`.
 * Programs get a copy of that file, because the installed one is missing or partial while npm installs another release.
 * This module must stay directly in `src/`, so that its path to the file is the same in the bundle.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { keepSource } from '@reelhost/session-ops/kept-code';

type Variables = Readonly<Record<string, string>>;

const NAME = 'sitecustomize.py';
const SANDBOX_FOLDER = '/.reelhost-python';
const source = keepSource(() => readFileSync(new URL(`../python/${NAME}`, import.meta.url)));

/** Returns the variables of a task's job without a sandbox. Never throws. */
export function withPythonLines(env: Variables, stateDir: string | undefined): Variables {
  const folder = isChosen(env) ? undefined : storedFolder(stateDir);
  return folder === undefined ? env : appended(env, folder);
}

/**
 * Returns the variables of a queued command whose program is certain to run our file, which restores `PYTHONPATH`. So
 * our folder comes first, where no other `sitecustomize` can hide it. Never throws.
 */
export function withOwnPythonLines(env: Variables, stateDir: string | undefined): Variables {
  const folder = isChosen(env) ? undefined : storedFolder(stateDir);
  if (folder === undefined) return env;
  const path = env['PYTHONPATH'];
  return {
    ...env,
    PYTHONPATH: path ? `${folder}:${path}` : folder,
    REELHOST_PYTHONPATH: path === undefined ? '' : `=${path}`,
  };
}

/** Stores the file in the state directory, and returns its folder if Python can use that. */
function storedFolder(stateDir: string | undefined): string | undefined {
  // A folder with a colon in its path cannot be named in PYTHONPATH.
  if (stateDir === undefined || stateDir.includes(':')) return undefined;
  const folder = join(stateDir, 'python');
  const file = join(folder, NAME);
  try {
    if (!existsSync(file) || readFileSync(file, 'utf8') !== source()) {
      makePrivateFolder(folder);
      writeWhole(file, source());
    }
  } catch {
    // A full disk must not fail the job, whose output then only appears later.
    return undefined;
  }
  return folder;
}

/** Returns the variables of a job in a sandbox, and the files that the sandbox must show for them. */
export function sandboxPythonLines(env: Variables): { env: Variables; files: { path: string; bytes: Uint8Array }[] } {
  if (isChosen(env)) return { env, files: [] };
  try {
    const file = { path: join(SANDBOX_FOLDER, NAME), bytes: Buffer.from(source()) };
    return { env: appended(env, SANDBOX_FOLDER), files: [file] };
  } catch {
    // The file was missing when this process started, as during an installation.
    return { env, files: [] };
  }
}

/** Whether the task or the submitter has chosen how Python buffers. An empty value chooses Python's default. */
function isChosen(env: Variables): boolean {
  return env['PYTHONUNBUFFERED'] !== undefined;
}

function appended(env: Variables, folder: string): Variables {
  const path = env['PYTHONPATH'];
  // Add no empty entry, which Python would take for the working directory.
  return { ...env, PYTHONPATH: path ? `${path}:${folder}` : folder };
}
