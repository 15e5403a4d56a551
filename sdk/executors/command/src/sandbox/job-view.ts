/**
 * What one job adds to its task's view: its inputs, the stand-in for the folder of `out`, and its working directory.
 * Others may write to those folders, so each file is opened first, and bubblewrap mounts the open file.
 */
import { access, constants, type FileHandle, open, readdir, readlink } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { TaskError } from '@reelhost/sdk';
import { SANDBOX_FDS } from '@reelhost/session-ops/internal';
import type { Layout, MountKind } from './layout.js';
import { routeOf } from './route.js';
import type { MemoryFolder } from './task-view.js';

/** Linux's flag for a descriptor that only names a file. */
const O_PATH = 0o10000000;
/** Each takes a descriptor and a mount. */
const MAX_ENTRIES_BESIDE_OUT = 500;

export class JobView {
  /** They become the descriptors from `SANDBOX_FDS.files` on. */
  readonly handles: FileHandle[] = [];

  constructor(readonly layout: Layout) {}

  /**
   * @param mayFollowLinks false for a file that a watch has found, which had no link in its path then
   * @returns its real path
   * @throws TaskError `invalid_args`
   */
  async addInput(path: string, mayFollowLinks: () => Promise<boolean>): Promise<string> {
    const route = await routeOf(path);
    if (route === undefined) throw new TaskError('invalid_args', `${path} does not exist or cannot be reached`);
    const isSwapped = route.links.length > 0 && !(await mayFollowLinks());
    if (!isSwapped && !route.stats.isFile()) throw new TaskError('invalid_args', `${path} is not a regular file`);
    if (isSwapped || !(await this.#pin(route.real, route.real, 'shown', true)))
      throw new TaskError(
        'invalid_args',
        `${path} has become a link or lies behind one, so the sandbox does not show it`,
      );
    this.layout.lead(route);
    return route.real;
  }

  /**
   * Puts `standIn` in the place of the folder of `out`.
   * @returns the real path of that folder
   * @throws TaskError `invalid_args`, `output_blocked`
   */
  async addStandIn(out: string, standIn: string): Promise<string> {
    const route = await routeOf(dirname(out));
    if (route === undefined || route.real === '/')
      throw new TaskError('invalid_args', `a sandbox cannot write to ${dirname(out)}; choose another folder for out`);
    const there = this.layout.mountOf(route.real);
    if (there?.kind === 'shown' && there.path === route.real) await this.#showEntries(route.real, basename(out));
    this.layout.lead(route);
    if (await this.#pin(standIn, route.real, 'standIn', false)) return route.real;
    throw new TaskError('output_blocked', `the outputs cannot wait in ${standIn}: it is a link`);
  }

  /** @returns its real path, or undefined if it cannot be entered */
  async addWorkingDir(cwd: string, memoryFolder: MemoryFolder): Promise<string | undefined> {
    const route = await access(cwd, constants.X_OK).then(
      () => routeOf(cwd),
      () => undefined,
    );
    if (!route?.stats.isDirectory()) return undefined;
    const { real: path } = route;
    this.layout.lead(route);
    if (path === '/' || this.layout.mountOf(path) !== undefined) this.layout.addFolder(path);
    else this.layout.mount({ path, kind: 'memory', words: memoryFolder(path) });
    return path;
  }

  async close(): Promise<void> {
    await Promise.all(this.handles.splice(0).map((handle) => handle.close()));
  }

  /** The stand-in covers a folder that the owner has granted, so its entries are shown one by one. */
  async #showEntries(folder: string, out: string): Promise<void> {
    const all = await readdir(folder, { withFileTypes: true });
    const entries = all.filter(({ name }) => !name.startsWith(out) && !name.startsWith('.reelhost-'));
    if (entries.length > MAX_ENTRIES_BESIDE_OUT) {
      const problem = `out lies in ${folder}, which the task reads, and which has over ${MAX_ENTRIES_BESIDE_OUT} entries`;
      throw new TaskError('invalid_args', `${problem}; choose another folder for out`);
    }
    for (const entry of entries) {
      const path = `${folder}/${entry.name}`;
      // A mask stays a mask.
      if (this.layout.mountOf(path)?.path === path) continue;
      if (entry.isSymbolicLink()) this.layout.lead({ links: [{ path, target: await readlink(path) }], detours: [] });
      else await this.#pin(path, path, 'shown', false).catch(() => undefined);
    }
  }

  /** Mounts the file that is at `source` now. @returns false if a link has got into that path */
  async #pin(source: string, path: string, kind: MountKind, mustBeFile: boolean): Promise<boolean> {
    const handle = await open(source, O_PATH | constants.O_NOFOLLOW);
    const [stats, opened] = await Promise.all([handle.stat(), readlink(`/proc/self/fd/${handle.fd}`)]);
    // A file system that ignores case may report another spelling.
    if (stats.isSymbolicLink() || (mustBeFile && !stats.isFile()) || opened.toLowerCase() !== source.toLowerCase()) {
      await handle.close();
      return false;
    }
    const fd = String(SANDBOX_FDS.files + this.handles.push(handle) - 1);
    const words = [kind === 'shown' ? '--ro-bind-fd' : '--bind-fd', fd, path];
    this.layout.mount({ path, kind, words, isPinned: true });
    return true;
  }
}
