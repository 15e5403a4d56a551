/**
 * Resolves a path as the kernel does, and records the links and folders that it passes through (its route). A sandbox
 * must recreate those, so that the same path works inside.
 */
import type { Stats } from 'node:fs';
import { lstat, readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { isKernelPath, isWithin } from '@reelhost/daemon/tasks/task-sandbox';

/** The maximum number of links in one path, as in Linux. */
const MAX_LINKS = 40;

export interface Link {
  readonly path: string;
  readonly target: string;
}

export interface Route {
  /** The real path at which the route ends. */
  readonly real: string;
  readonly stats: Stats;
  /** The links on the way, in their order. */
  readonly links: readonly Link[];
  /** The folders that the path enters and leaves again with `..`. */
  readonly detours: readonly string[];
}

/**
 * Resolves an absolute path, and returns undefined if it does not exist or cannot be reached. It also returns undefined
 * for a path through `/proc` or `/dev` (except `/dev/shm`), because `/dev/stdout`, for example, would resolve to this
 * process's own log.
 * @throws a disk error
 */
export async function strictRouteOf(path: string): Promise<Route | undefined> {
  const links: Link[] = [];
  const detours: string[] = [];
  const names = path.split('/');
  let real = '/';
  let stats: Stats | undefined;
  try {
    for (let name = names.shift(); name !== undefined; name = names.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') detours.push(real);
      const next = join(real, name);
      if (isKernelPath(next) && next !== '/dev' && next !== '/dev/shm') return undefined;
      stats = await lstat(next);
      if (stats.isSymbolicLink()) {
        const target = await readlink(next);
        if (links.push({ path: next, target }) > MAX_LINKS) return undefined;
        names.unshift(...target.split('/'));
        real = target.startsWith('/') ? '/' : dirname(next);
        stats = undefined;
      } else real = next;
    }
    return { real, stats: stats ?? (await lstat(real)), links, detours };
  } catch (error) {
    return throwIfDiskError(error);
  }
}

/** Like `strictRouteOf`, but a disk error gives undefined. Use it for optional paths, such as a folder of fonts. */
export function routeOf(path: string): Promise<Route | undefined> {
  return strictRouteOf(path).catch(() => undefined);
}

/** Returns the routes of those paths that exist. */
export async function routesOf(paths: readonly string[]): Promise<Route[]> {
  return (await Promise.all(paths.map(routeOf))).filter((route) => route !== undefined);
}

/** Removes duplicates, and the paths that lie inside another one. */
export function outermost(paths: readonly string[]): string[] {
  return [...new Set(paths)].filter((path) => !paths.some((other) => other !== path && isWithin(path, other)));
}
