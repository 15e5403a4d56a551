/**
 * Adds one job's paths to the files that its task's sandbox shows (the view): the job's inputs, its working directory,
 * and the stand-in. The stand-in is the staging folder, mounted in place of the folder of `out`. Other users may write
 * to those folders, so each file is opened first, and bubblewrap mounts the open file.
 */
import { access, constants, type FileHandle, open, readlink } from 'node:fs/promises';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { TaskError } from '@reelhost/sdk';
import { SANDBOX_FDS } from '@reelhost/session-ops/sandbox/sandbox-link';
import { outFolderOf } from '../files/out-name.js';
import type { Places } from '../files/output-moves.js';
import type { Layout, MountKind } from './layout.js';
import { type Route, strictRouteOf } from './route.js';
import type { MemoryFolder } from './task-view.js';

/** Linux's flag for a descriptor that only names a file. */
const O_PATH = 0o10000000;
/** If the sandbox shows a host file as a link, the link leads to a read-only mount at this path plus the host path. */
export const ORIGINALS = '/reelhost/originals';

/**
 * The mounted staging folder. `from` and `to` are paths in `/proc/self/fd`, so they stay valid whatever is renamed in
 * the folder of `out`.
 */
export interface StandIn extends Places {
  /** The real path of the staging folder when the job started. */
  readonly path: string;
  /** The path at which the program sees the staging folder. */
  readonly folder: string;
}

export class JobView {
  /** The open files that bubblewrap receives, as the descriptors from `SANDBOX_FDS.files` on. */
  readonly handles: FileHandle[] = [];
  /** A handle on the real folder of `out`. It must never be passed to the sandbox. */
  #outFolder: FileHandle | undefined;
  readonly #keptOpen: FileHandle[] = [];
  readonly #sources = new Map<FileHandle, string>();

  constructor(readonly layout: Layout) {}

  /**
   * Mounts a single input file in the sandbox.
   * @param mayFollowLinks false for a file that a watch has found. Its path had no link then, so any link in it has
   * been put there since.
   * @returns the file's real path
   * @throws TaskError `invalid_args`
   */
  async addInput(path: string, mayFollowLinks: () => Promise<boolean>): Promise<string> {
    const route = await this.follow(path, mayFollowLinks);
    if (!route.stats.isFile()) throw new TaskError('invalid_args', `${path} is not a regular file`);
    await this.show(route.real, true, path);
    return route.real;
  }

  /**
   * Recreates the links in an input's path inside the sandbox, but does not mount the input yet.
   * @throws TaskError `invalid_args`
   */
  async follow(path: string, mayFollowLinks: () => Promise<boolean>): Promise<Route> {
    const route = await strictRouteOf(path);
    if (route === undefined) throw new TaskError('invalid_args', `${path} does not exist or cannot be reached`);
    await checkLinks(path, route, mayFollowLinks, 'show it');
    this.layout.lead(route);
    return route;
  }

  /** Mounts a real path in the sandbox, read-only. Call it once for each path. @throws TaskError `invalid_args` */
  async show(real: string, mustBeFile: boolean, path = real): Promise<void> {
    if (!(await this.#pin(real, real, 'shown', mustBeFile))) throw swapped(path, 'show it');
  }

  /**
   * Makes a file appear in a writable folder of the sandbox as a link, which the program can replace.
   * @throws TaskError `invalid_args`
   */
  async showBehindLink(real: string): Promise<void> {
    if (!(await this.#pin(real, ORIGINALS + real, 'shown', true))) throw swapped(real, 'show it');
    this.layout.lead({ links: [{ path: real, target: ORIGINALS + real }], detours: [] });
  }

  /** Mounts a real folder under an overlay, so that the program can write there without changing the folder. */
  addOverlay(path: string): void {
    const words = ['--overlay-src', path, '--tmp-overlay', path];
    this.layout.mount({ path, kind: 'shown', words, isPinned: true, isOverlay: true });
  }

  /** Mounts the folder with an offered job's copies of its inputs as writable. @throws TaskError `invalid_args` */
  async addCopy(folder: string): Promise<void> {
    const route = await strictRouteOf(folder);
    if (route === undefined || !(await this.#pin(route.real, route.real, 'standIn', false)))
      throw swapped(folder, 'show it');
    this.layout.lead(route);
  }

  /**
   * Mounts the staging folder `standIn` in place of the folder of `out`.
   * @param mayFollowLinks false for a watch's job. The path of its output folder had no link, so any link in it has
   * been put there since.
   * @param at a different mount point for the staging folder
   * @throws TaskError `invalid_args`, `output_blocked`
   */
  async addStandIn(
    out: string,
    standIn: string,
    mayFollowLinks: () => Promise<boolean>,
    at?: string,
  ): Promise<StandIn> {
    const route = await strictRouteOf(outFolderOf(out));
    if (route === undefined || route.real === '/')
      throw new TaskError(
        'invalid_args',
        `a sandbox cannot write to ${outFolderOf(out)}; choose another folder for out`,
      );
    await checkLinks(outFolderOf(out), route, mayFollowLinks, 'write there');
    this.#outFolder = isWithin(standIn, route.real) ? await openExactly(route.real, false) : undefined;
    if (this.#outFolder === undefined) throw swapped(outFolderOf(out), 'write there');
    const folder = at ?? route.real;
    if (at === undefined) this.layout.lead(route);
    const handle = await this.#pin(standIn, folder, 'standIn', false);
    if (handle === undefined)
      throw new TaskError('output_blocked', `the outputs cannot wait in ${standIn}: it is a link`);
    return { path: standIn, folder, from: pathOf(handle), to: pathOf(this.#outFolder) };
  }

  /** Creates the working directory in the sandbox. Returns its real path, or undefined if it cannot be entered. */
  async addWorkingDir(cwd: string, memoryFolder: MemoryFolder): Promise<string | undefined> {
    const route = await access(cwd, constants.X_OK).then(() => strictRouteOf(cwd), throwIfDiskError);
    if (!route?.stats.isDirectory()) return undefined;
    const { real: path } = route;
    this.layout.lead(route);
    if (path === '/' || this.layout.mountOf(path) !== undefined) this.layout.addFolder(path);
    else this.layout.mount({ path, kind: 'memory', words: memoryFolder(path) });
    return path;
  }

  /**
   * Adds an open file to those that bubblewrap receives, and takes ownership of the handle.
   * @returns the descriptor under which bubblewrap finds it
   */
  pass(handle: FileHandle): string {
    return String(SANDBOX_FDS.files + this.handles.push(handle) - 1);
  }

  /** Opens a real path for reading, until the view is closed. The sandbox does not get the descriptor. */
  async keepOpen(real: string): Promise<FileHandle> {
    const handle = await open(real, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW);
    this.#keptOpen.push(handle);
    return handle;
  }

  /** Whether a file has been replaced, moved or removed since it was opened. bubblewrap refuses to mount it then. */
  async isOutdated(): Promise<boolean> {
    const found = await Promise.all([...this.#sources].map(([handle, source]) => isAt(pathOf(handle), source)));
    return found.includes(false);
  }

  async close(): Promise<void> {
    const handles = [...this.handles.splice(0), ...this.#keptOpen.splice(0), this.#outFolder];
    await Promise.all(handles.map((handle) => handle?.close()));
  }

  /**
   * Opens `source` and mounts the open file at `path`, so that the file cannot be swapped before the sandbox starts.
   * @returns undefined if `source` now contains a link, or `mustBeFile` is set and it is not a regular file
   */
  async #pin(source: string, path: string, kind: MountKind, mustBeFile: boolean): Promise<FileHandle | undefined> {
    const handle = await openExactly(source, mustBeFile);
    if (handle === undefined) return undefined;
    this.#sources.set(handle, source);
    const words = [kind === 'shown' ? '--ro-bind-fd' : '--bind-fd', this.pass(handle), path];
    this.layout.mount({ path, kind, words, isPinned: true });
    return handle;
  }
}

/**
 * Whether the open file behind a path in `/proc/self/fd` is at `real`. The comparison ignores case, because a
 * case-insensitive file system may report another spelling.
 */
export async function isAt(descriptorPath: string, real: string): Promise<boolean> {
  return (await readlink(descriptorPath)).toLowerCase() === real.toLowerCase();
}

/**
 * Opens a real path. Returns undefined if it now contains a link, or `mustBeFile` is set and it is not a regular file.
 */
export async function openExactly(real: string, mustBeFile: boolean): Promise<FileHandle | undefined> {
  const handle = await open(real, O_PATH | constants.O_NOFOLLOW);
  const [stats, isThere] = await Promise.all([handle.stat(), isAt(pathOf(handle), real)]).catch(
    async (error: unknown) => {
      await handle.close();
      throw error;
    },
  );
  if (isThere && (mustBeFile ? stats.isFile() : !stats.isSymbolicLink())) return handle;
  await handle.close();
  return undefined;
}

export function pathOf({ fd }: FileHandle): string {
  return `/proc/self/fd/${fd}`;
}

/**
 * Rejects a path that contains a link if a watch has submitted the job. Even the owner's own link, in a watch's
 * `--args` or in a step, is rejected, because it looks like a link that another user has put there.
 */
async function checkLinks(
  path: string,
  route: Route,
  mayFollow: () => Promise<boolean>,
  refused: string,
): Promise<void> {
  const [link] = route.links;
  if (link === undefined || (await mayFollow())) return;
  const advice = `; a watched job follows no link, so if the link ${link.path} is your own, write its target instead`;
  throw swapped(path, refused + advice);
}

function swapped(path: string, refused: string): TaskError {
  return new TaskError(
    'invalid_args',
    `${path} has become a link or lies behind one, so the sandbox does not ${refused}`,
  );
}
