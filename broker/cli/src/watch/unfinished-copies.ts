/**
 * Names the copies that are to become backups, and removes those that a stopped watch has left. The name identifies the
 * process that makes the copy, because another watch, even on another host, may be working in the same folder.
 */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { lstat, readdir, rename } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { bootId } from '@reelhost/daemon/platform/boot';
import { pidNamespace } from '@reelhost/daemon/platform/pid-namespace';
import { processMark } from '@reelhost/daemon/platform/processes';
import { digest } from './identity.js';

/** A copy's name holds the pid's scope (host, namespace, user), the pid, the process's start and a random part. */
const NAME = /^\.reelhost-([\da-f]{12})-(\d+)-([\da-f]{12})-[\da-f]{8}\.partial$/;
const NAME_IN_0_9_0 = /^\.reelhost-[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\.partial$/;
/** A copy whose process cannot be checked counts as abandoned when it has been unchanged for this long. */
const ABANDONED_AFTER_MS = 86_400_000;

/**
 * Calls `use` with a function that returns unused temporary paths in the folder. Anything left at those paths is
 * removed afterwards, and also at `process.exit`.
 */
export async function withUnfinishedCopies<Result>(
  folder: string,
  use: (newPath: () => string) => Promise<Result>,
): Promise<Result> {
  const paths: string[] = [];
  const removeNow = (): void => {
    for (const path of paths) {
      try {
        rmSync(path, { recursive: true, force: true });
      } catch {
        // The next watch removes the copy.
      }
    }
  };
  process.once('exit', removeNow);
  try {
    return await use(() => {
      const path = join(folder, newName());
      paths.push(path);
      return path;
    });
  } finally {
    for (const path of paths) await removeTree(path);
    process.off('exit', removeNow);
  }
}

/**
 * Removes the unfinished copies that stopped watches have left in the folder. Never throws, because a leftover copy
 * only wastes space.
 */
export async function removeAbandonedCopies(folder: string): Promise<void> {
  for (const name of await readdir(folder).catch(() => [])) {
    try {
      if (!(await isAbandoned(folder, name))) continue;
      // Rename the copy first, so that its process, if still alive, fails instead of finishing an incomplete backup.
      const taken = join(folder, newName());
      await rename(join(folder, name), taken);
      await removeTree(taken);
    } catch {
      // Another watch has removed the copy first, or the copy belongs to another user.
    }
  }
}

async function isAbandoned(folder: string, name: string): Promise<boolean> {
  const [, pidScope, pid, start] = NAME.exec(name) ?? [];
  if (pidScope === undefined && !NAME_IN_0_9_0.test(name)) return false;
  if (pidScope === ownPidScope()) return start !== startOf(Number(pid));
  return Date.now() - (await lstat(join(folder, name))).ctimeMs > ABANDONED_AFTER_MS;
}

function newName(): string {
  return `.reelhost-${ownPidScope()}-${process.pid}-${startOf(process.pid)}-${randomBytes(4).toString('hex')}.partial`;
}

function ownPidScope(): string {
  return digest([hostname(), pidNamespace(), process.getuid?.()]).slice(0, 12);
}

function startOf(pid: number): string {
  return digest([bootId(), processMark(pid)]).slice(0, 12);
}
