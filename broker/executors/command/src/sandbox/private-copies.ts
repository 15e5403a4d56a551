/**
 * Copies the small entries of the folder of `out` into the staging folder that is mounted over it, so that a program
 * can change them as it could without a sandbox. A copy never has the name of an output, so it never leaves the
 * sandbox. No link is followed, because other users may write to the real folder.
 *
 * If a file changes while it is copied, the copy is discarded, and folder-cover.ts tries to mount the original instead.
 * But if its writer pauses during the copy, the file looks unchanged, and the program gets an unfinished copy.
 *
 * docs/adr/0030-a-sandbox-gets-copies-of-small-files.md says why this does not use an overlay.
 */
import type { Stats } from 'node:fs';
import { chmod, constants, copyFile, lstat, mkdir, readdir, readlink, statfs, utimes } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { COMPANION_SUFFIXES } from '../files/existing-file.js';
import { openExactly, pathOf, type StandIn } from './job-view.js';
import type { Layout } from './layout.js';
import type { Link } from './route.js';
import { smallestWithin } from './smallest.js';

const MAX_COPIED_ENTRIES = 1_000;
const MAX_COPIED_BYTES = 64 * 2 ** 20;
/**
 * A subfolder with more entries than this is not copied, so that a large one such as `.git` leaves capacity for other
 * copies.
 */
const MAX_SUBFOLDER_ENTRIES = 200;
/** Limits the copies' share of the free space, because the outputs need the same disk. */
const MAX_SHARE_OF_FREE_SPACE = 0.1;
const ENTRIES_AT_ONCE = 32;

interface Original {
  /** The path relative to the folder of `out`. */
  readonly name: string;
  readonly stats: Stats;
}

/** An entry of the folder of `out` with all its content, parents first. It is copied whole or not at all. */
interface Tree {
  readonly name: string;
  readonly members: readonly Original[];
  readonly bytes: number;
}

/**
 * Whether this entry is hidden by the staging folder that is mounted over `folder`, and so needs a copy or a mount.
 * False for reelhost's own `.reelhost-*` entries, and for an entry that the sandbox already shows or masks.
 */
export function isCovered(layout: Layout, folder: string, name: string): boolean {
  const path = `${folder}/${name}`;
  return !name.startsWith('.reelhost-') && !layout.has(path) && layout.mountOf(path)?.path !== path;
}

export class PrivateCopies {
  /** The stats of each copy when it was made, by its path relative to the staging folder. */
  readonly #made = new Map<string, Stats>();

  constructor(
    private readonly standIn: StandIn,
    private readonly layout: Layout,
  ) {}

  /**
   * Copies as many of `names` as the limits allow.
   * @param listing all names in the folder
   * @returns the names that were copied
   */
  async make(names: readonly string[], listing: readonly string[]): Promise<Set<string>> {
    const copied = new Set<string>();
    if (names.length === 0 || names.length > MAX_COPIED_ENTRIES) return copied;
    const live = liveDatabases(listing);
    const trees = await this.#treesOf(names.filter((name) => !live.has(name)));
    await forEach(smallestWithin(trees, await this.#capacity()), async ({ name, members }) => {
      if (await this.#copyTree(members).catch(() => false)) return void copied.add(name);
      for (const member of members) this.#made.delete(member.name);
      await removeTree(`${this.standIn.from}/${name}`);
    });
    return copied;
  }

  /**
   * Removes the copies from the staging folder. A top-level file that the program has changed stays, and is then
   * treated as a file that the program has created. Call it only when the sandbox's processes are gone.
   * @returns the paths that the program has written in the copied subfolders, which are now lost
   */
  async remove(): Promise<string[]> {
    const { folder, from } = this.standIn;
    const scaffold = this.layout.scaffoldIn(folder);
    const writtenAt = async (name: string): Promise<string[]> => {
      const made = this.#made.get(name);
      if (made === undefined) return scaffold.has(`${folder}/${name}`) ? [] : [name];
      const now = await lstat(`${from}/${name}`).catch(() => undefined);
      if (!now?.isDirectory() || !made.isDirectory()) return now && isUnchanged(made, now) ? [] : [name];
      const inner = await readdir(`${from}/${name}`).catch(() => []);
      return (await Promise.all(inner.map((each) => writtenAt(`${name}/${each}`)))).flat();
    };
    const dropped: string[] = [];
    const left = (await readdir(from).catch(() => [])).filter((name) => this.#made.has(name));
    await forEach(left, async (name) => {
      const written = await writtenAt(name);
      if (written.includes(name)) return;
      dropped.push(...written);
      await removeTree(`${from}/${name}`);
    });
    return dropped.sort();
  }

  async #capacity(): Promise<number> {
    const disk = await statfs(this.standIn.from).catch(() => undefined);
    // Use the fixed limit if the disk's size is unknown, as it is on some network file systems.
    if (disk === undefined || disk.blocks === 0) return MAX_COPIED_BYTES;
    return Math.min(MAX_COPIED_BYTES, disk.bavail * disk.bsize * MAX_SHARE_OF_FREE_SPACE);
  }

  async #treesOf(names: readonly string[]): Promise<Tree[]> {
    const trees: Tree[] = [];
    let spare = MAX_COPIED_ENTRIES - names.length;
    for (const top of await this.#originals(names)) {
      const maximum = Math.min(spare, MAX_SUBFOLDER_ENTRIES);
      const inner = top.stats.isDirectory() ? await this.#namesBelow(top.name, maximum).catch(() => undefined) : [];
      if (inner === undefined || liveDatabases(inner).size > 0) continue;
      spare -= inner.length;
      const members = [top, ...(await this.#originals(inner))];
      const bytes = members.reduce((sum, { stats }) => sum + stats.size, 0);
      if (members.length === inner.length + 1) trees.push({ name: top.name, members, bytes });
    }
    return trees;
  }

  /** Reads the entries' stats. It omits entries that are gone, and those that cannot be copied, such as sockets. */
  async #originals(names: readonly string[]): Promise<Original[]> {
    const found = names.map(async (name) => {
      const stats = await lstat(`${this.standIn.folder}/${name}`).catch(() => undefined);
      return stats?.isFile() || stats?.isDirectory() || stats?.isSymbolicLink() ? [{ name, stats }] : [];
    });
    return (await Promise.all(found)).flat();
  }

  /**
   * Lists recursively the entries below `top` that pass `isCovered`, or returns undefined if there are more than
   * `maximum`.
   */
  async #namesBelow(top: string, maximum: number): Promise<string[] | undefined> {
    const names: string[] = [];
    const folders = [top];
    for (const inner of folders) {
      const real = `${this.standIn.folder}/${inner}`;
      for (const entry of await through(real, false, (path) => readdir(path, { withFileTypes: true }))) {
        if (!isCovered(this.layout, real, entry.name)) continue;
        if (names.push(`${inner}/${entry.name}`) > maximum) return undefined;
        if (entry.isDirectory()) folders.push(`${inner}/${entry.name}`);
      }
    }
    return names;
  }

  /** @returns false if a file has changed meanwhile, so that its copy may be torn */
  async #copyTree(members: readonly Original[]): Promise<boolean> {
    const { folder, from } = this.standIn;
    const links: Link[] = [];
    for (const { name, stats } of members) {
      const [path, copy] = [`${folder}/${name}`, `${from}/${name}`];
      if (stats.isSymbolicLink()) {
        const target = await through(dirname(path), false, (parent) => readlink(`${parent}/${basename(path)}`));
        links.push({ path, target });
      } else if (stats.isDirectory()) await mkdir(copy);
      else {
        await through(path, true, (file) => copyFile(file, copy, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE));
        if (!isUnchanged(stats, await lstat(path))) return false;
      }
    }
    for (const { name, stats } of members.filter((member) => !member.stats.isSymbolicLink())) {
      const copy = `${from}/${name}`;
      // Keep the folder writable, because bubblewrap may have to create links and mount points in it.
      if (stats.isDirectory()) await chmod(copy, stats.mode | constants.S_IRWXU);
      // Keep the times, because programs such as make compare them.
      await utimes(copy, stats.atimeMs / 1_000, stats.mtimeMs / 1_000);
      this.#made.set(name, await lstat(copy));
    }
    // Let bubblewrap create the links. It does so after all mounts, so no mount can follow one of the links.
    this.layout.lead({ links, detours: [] });
    return true;
  }
}

/**
 * Returns the names of the databases that have a log file, such as `shop.db-wal`, and of those logs. Such a database
 * may be in use, so it is not copied: a program that read a copy would not share the locks of its other users.
 */
function liveDatabases(names: readonly string[]): Set<string> {
  return new Set(
    COMPANION_SUFFIXES.flatMap((suffix) =>
      names.filter((name) => name.endsWith(suffix)).flatMap((log) => [log, log.slice(0, -suffix.length)]),
    ),
  );
}

function isUnchanged(before: Stats, now: Stats): boolean {
  return before.size === now.size && before.mtimeMs === now.mtimeMs;
}

/**
 * Opens `real`, and calls `use` with the open file's path in `/proc/self/fd`, which no rename can redirect.
 * @throws if `real` now contains a link
 */
async function through<Result>(
  real: string,
  mustBeFile: boolean,
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  const handle = await openExactly(real, mustBeFile);
  if (handle === undefined) throw new Error(`${real} has been replaced`);
  return use(pathOf(handle)).finally(() => handle.close());
}

/**
 * Runs `work` in batches. It rejects only once a whole batch has settled, because the caller then closes the
 * descriptors that the work uses.
 */
async function forEach<Item>(items: readonly Item[], work: (item: Item) => Promise<void>): Promise<void> {
  for (let at = 0; at < items.length; at += ENTRIES_AT_ONCE) {
    const results = await Promise.allSettled(items.slice(at, at + ENTRIES_AT_ONCE).map(work));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }
}
