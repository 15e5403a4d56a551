/**
 * Describes the file system of one sandbox as options for bubblewrap. Host paths work unchanged inside, because each
 * file is mounted at its real path, and the links that lead there are recreated. The root starts empty, so only what is
 * added here exists.
 */
import { dirname } from 'node:path';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import type { Route } from './route.js';

/**
 * `shown` exposes a part of the host, read-only. `memory` is a writable folder in memory, `standIn` is a writable
 * host folder (the staging folder, or an offered job's input copies), and `mask` hides a path.
 */
export type MountKind = 'shown' | 'memory' | 'standIn' | 'mask';

export interface Mount {
  readonly path: string;
  readonly kind: MountKind;
  readonly words: readonly string[];
  /**
   * True if the mount must be made even inside a host folder that is already mounted, as for an open file or an
   * overlay.
   */
  readonly isPinned?: boolean;
  /** True for a mounted host folder in which the program's writes stay in memory. */
  readonly isOverlay?: boolean;
  /** The folder that is mounted in place of the host's. It lacks some files, so every mount inside it is made. */
  readonly copy?: string;
}

export class Layout {
  readonly #mounts = new Map<string, Mount>();
  /** The options that make links, copies and empty folders, by path. */
  readonly #entries = new Map<string, readonly string[]>();
  readonly #rebuilt: string[] = [];
  readonly #expected: string[] = [];

  /** Replaces an earlier mount at the same path. */
  mount(mount: Mount): void {
    this.#mounts.set(mount.path, mount);
  }

  unmount(path: string): void {
    this.#mounts.delete(path);
  }

  /** Mounts a file or folder of the host, read-only. */
  show(route: Route): void {
    this.lead(route);
    this.mount({ path: route.real, kind: 'shown', words: ['--ro-bind', route.real, route.real] });
  }

  /** Adds the links and folders that a path passes through, but not the file or folder at which it ends. */
  lead({ links, detours }: Pick<Route, 'links' | 'detours'>): void {
    for (const { path, target } of links) this.#entries.set(path, ['--symlink', target, path]);
    for (const path of detours) this.addFolder(path);
  }

  addFolder(path: string): void {
    if (path !== '/') this.#entries.set(path, ['--dir', path]);
  }

  /** Adds a file that bubblewrap fills from a descriptor. */
  addCopy(path: string, fd: string): void {
    this.#entries.set(path, ['--file', fd, path]);
  }

  /** Notes files that a program creates only to read a mounted file. They count as scaffold, not as its work. */
  expect(...paths: string[]): void {
    this.#expected.push(...paths);
  }

  /** Removes the mount of a host path, because the caller rebuilds that path from folders, copies and links. */
  rebuild(path: string): void {
    this.#mounts.delete(path);
    this.#rebuilt.push(path);
  }

  hasMountBelow(folder: string): boolean {
    return [...this.#mounts.keys()].some((path) => path !== folder && isWithin(path, folder));
  }

  /** Returns the innermost mount that contains this real path. */
  mountOf(path: string): Mount | undefined {
    for (let at = path; at !== '/'; at = dirname(at)) {
      const mount = this.#mounts.get(at);
      if (mount !== undefined) return mount;
    }
    return undefined;
  }

  /** Whether the program finds this file, folder or link as it is on the host. */
  has(path: string): boolean {
    if (this.#rebuilt.some((top) => isWithin(path, top))) return true;
    return this.mountOf(path)?.kind === 'shown' || this.#entries.get(path)?.[0] === '--symlink';
  }

  /** Lists the paths below a folder that exist only to hold mounts and links, or to read a mounted file. */
  scaffoldIn(folder: string): Set<string> {
    const paths = new Set<string>();
    for (const path of [...this.#mounts.keys(), ...this.#entries.keys(), ...this.#expected])
      for (let at = path; at !== folder && isWithin(at, folder); at = dirname(at)) paths.add(at);
    return paths;
  }

  get memoryFolders(): string[] {
    const mounts = [...this.#mounts.values()];
    // Include only one overlay, because all overlays write to the same file system, whose size must be counted once.
    const overlay = mounts.find(({ isOverlay }) => isOverlay);
    return mounts.filter((mount) => mount.kind === 'memory' || mount === overlay).map(({ path }) => path);
  }

  /**
   * Returns bubblewrap's options, with outer mounts first. It omits what a mounted host folder already contains,
   * because nothing can be created there.
   */
  words(): string[] {
    const isShown = (path: string): boolean => this.mountOf(path)?.kind === 'shown';
    const isWhole = (path: string): boolean => isShown(path) && this.mountOf(path)?.copy === undefined;
    const mounts = [...this.#mounts.values()]
      .filter(({ path, kind, isPinned }) => kind !== 'shown' || isPinned === true || !isWhole(dirname(path)))
      .sort((a, b) => a.path.length - b.path.length);
    const entries = [...this.#entries].filter(([path]) => !isShown(path) && !this.#mounts.has(path));
    return [...mounts.flatMap(({ words }) => words), ...entries.flatMap(([, words]) => words)];
  }
}
