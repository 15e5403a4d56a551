/**
 * Keeps the home folder in a sandbox writable although the user's fonts are mounted in it. Each font folder is rebuilt
 * in memory: small files become private copies, and the others become links to a read-only mount. This makes no
 * additional file visible.
 */
import type { Stats } from 'node:fs';
import { constants, lstat, open, readdir, readlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type JobView, ORIGINALS } from './job-view.js';
import type { Layout } from './layout.js';
import { type Route, routeOf } from './route.js';
import { smallestWithin } from './smallest.js';
import type { MemoryFolder } from './task-view.js';

/** Limits the font files that are copied, because they are copied for every job, and each needs a file descriptor. */
const MAX_COPIED_FONTS = 100;
const MAX_COPIED_FONT_BYTES = 16 * 2 ** 20;
/**
 * The share of the job's memory limit that font copies may take. They lie in the sandbox's home folder, whose size is
 * that limit.
 */
const MAX_SHARE_OF_MEMORY = 1 / 32;
/**
 * Limits the entries of rebuilt font folders, because each takes three of the 9,000 arguments that bubblewrap accepts.
 */
const MAX_REBUILT_ENTRIES = 1_000;

/** An entry of a font folder that is not rebuilt entry by entry: a file, or a subfolder with too many entries. */
interface Leaf {
  readonly path: string;
  readonly bytes: number;
  /** The mounted font path that is, or contains, this entry. */
  readonly top: string;
}

/**
 * Rebuilds the font folders in memory. Call it after all other mounts were added, so that it hides no input and no path
 * that the task may read.
 * @returns the size of the copies
 */
export async function makeFontsWritable(
  view: JobView,
  fonts: readonly Route[],
  inMemory: MemoryFolder,
  memoryBytes: number,
): Promise<number> {
  const { layout } = view;
  const addMemory = (path: string): void => layout.mount({ path, kind: 'memory', words: inMemory(path) });
  // If a font path passes through a link, such as a linked ~/.config, mount a writable folder at the link's target.
  // Otherwise that target would be part of the sandbox's read-only root directory.
  for (const link of fonts.flatMap(({ links }) => links)) {
    const end = await routeOf(link.path);
    if (end?.stats.isDirectory() && end.real !== '/' && layout.mountOf(end.real) === undefined) addMemory(end.real);
  }
  const tree = new FontTree(layout);
  for (const { real, stats } of fonts) {
    if (!isShownAlone(layout, real)) continue;
    const isInMemory = layout.mountOf(dirname(real))?.kind === 'memory';
    if (stats.isFile() && isInMemory) tree.leaves.push({ path: real, bytes: stats.size, top: real });
    else if (!(await tree.addFolder(real, real))) continue;
    layout.rebuild(real);
    if (!isInMemory) addMemory(real);
  }
  await tree.addSubfolders();
  return addLeaves(view, tree.leaves, Math.min(MAX_COPIED_FONT_BYTES, memoryBytes * MAX_SHARE_OF_MEMORY));
}

/**
 * Whether a font path's mount is separate from all other mounts, such as inputs and masks. Only then can the path be
 * rebuilt without losing those mounts.
 */
function isShownAlone(layout: Layout, real: string): boolean {
  const mount = layout.mountOf(real);
  if (mount?.path !== real || mount.kind !== 'shown' || mount.isPinned === true) return false;
  return layout.mountOf(dirname(real))?.kind !== 'shown' && !layout.hasMountBelow(real);
}

/** Adds font folders and their links to a layout, outer ones first, and collects the remaining entries in `leaves`. */
class FontTree {
  readonly leaves: Leaf[] = [];
  readonly #subfolders: Leaf[] = [];
  #spare = MAX_REBUILT_ENTRIES;

  constructor(private readonly layout: Layout) {}

  /** Adds a folder with its links. @returns false if the folder has too many entries, or cannot be listed */
  async addFolder(folder: string, top: string): Promise<boolean> {
    const names = await readdir(folder).catch(() => undefined);
    if (names === undefined || names.length > this.#spare) return false;
    const entries = await Promise.all(names.map((name) => entryOf(`${folder}/${name}`))).catch(() => undefined);
    if (entries === undefined) return false;
    this.#spare -= names.length;
    this.layout.addFolder(folder);
    for (const { path, stats, target } of entries) {
      const leaf = { path, top, bytes: stats.isFile() ? stats.size : Number.POSITIVE_INFINITY };
      if (target !== undefined) this.layout.lead({ links: [{ path, target }], detours: [] });
      else (stats.isDirectory() ? this.#subfolders : this.leaves).push(leaf);
    }
    return true;
  }

  async addSubfolders(): Promise<void> {
    // The loop also visits the subfolders that it adds.
    for (const each of this.#subfolders) if (!(await this.addFolder(each.path, each.top))) this.leaves.push(each);
  }
}

async function entryOf(path: string): Promise<{ path: string; stats: Stats; target: string | undefined }> {
  const stats = await lstat(path);
  return { path, stats, target: stats.isSymbolicLink() ? await readlink(path) : undefined };
}

async function addLeaves(view: JobView, leaves: readonly Leaf[], capacity: number): Promise<number> {
  const { layout } = view;
  const small = new Set(smallestWithin(leaves, capacity).slice(0, MAX_COPIED_FONTS));
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const sizes = leaves.map(async (leaf) => {
    const { path, top, bytes } = leaf;
    const handle = small.has(leaf) ? await open(path, flags).catch(() => undefined) : undefined;
    if (handle !== undefined) {
      layout.addCopy(path, view.pass(handle));
      return bytes;
    }
    layout.mount({ path: ORIGINALS + top, kind: 'shown', words: ['--ro-bind', top, ORIGINALS + top] });
    layout.lead({ links: [{ path, target: ORIGINALS + path }], detours: [] });
    return 0;
  });
  return (await Promise.all(sizes)).reduce((sum, bytes) => sum + bytes, 0);
}
