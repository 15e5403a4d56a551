/**
 * Finds what has changed in a watched folder between two whole listings. A new, renamed or removed file changes the
 * times of its folder, so only such folders are read again. A file that is overwritten in place does not, so a listing
 * also expires.
 */
import { type BigIntStats, lstatSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isAsListed, isFat, isRemote, type Reread, type Scan, type ScanPart, type WatchedFile } from './folder.js';

/** What a scan of the changed folders has found. */
export interface Changes {
  readonly scan: Scan;
  /** The names that `scan` speaks for, including those that have gone. Earlier findings hold for all others. */
  readonly names: ReadonlySet<string>;
}

interface KnownFolder {
  readonly stats: BigIntStats;
  readonly names: ReadonlySet<string>;
  /** Whether it was read so soon after a change that a further change may have left the same times. */
  readonly isUncertain: boolean;
}

const MAX_AGE_MS = 60_000;
/** The coarsest resolution of file timestamps. Two changes within this time may leave the same timestamp. */
const TICK_MS = 2_000;
/** The newest files are the likeliest to be overwritten, so this many of them are checked one by one. */
const RECENT_FILES = 100;
/** Up to this many entries are cheap to examine. In a larger folder, the known names wait for a whole listing. */
const FEW_ENTRIES = 1_000;

export class FolderChanges {
  /** Keyed by the path within the watched folder, which itself is `.`. A parent precedes its subfolders. */
  readonly #folders = new Map<string, KnownFolder>();
  readonly #empty = new Map<string, WatchedFile>();
  readonly #recent = new Map<string, WatchedFile>();
  #isReliable = true;
  #expiresAt = performance.now() + MAX_AGE_MS;
  /** Whether another whole listing would be cheap. */
  readonly isSmall: boolean;

  /** @param listedAt when the whole listing began, in Unix milliseconds */
  constructor(
    private readonly root: string,
    listing: Scan,
    listedAt: number,
  ) {
    this.#take(listing, listedAt);
    for (const file of listing.files.slice(-RECENT_FILES)) this.follow(file);
    this.isSmall = [...listing.folders.values()].reduce((sum, { names }) => sum + names.length, 0) <= FEW_ENTRIES;
  }

  /**
   * Whether the folders' timestamps reveal every new, renamed or removed file. A network share caches timestamps, and
   * FAT does not store all of them. Each subfolder counts, because such a file system may be mounted on it.
   */
  get isReliable(): boolean {
    return this.#isReliable;
  }

  /** The time until a whole listing is due, which is negative once it is overdue. */
  get msUntilListing(): number {
    return this.#expiresAt - performance.now();
  }

  /** Adds a file to the recent ones, whose changes in place `find` notices. */
  follow(file: WatchedFile): void {
    this.#recent.delete(file.name);
    this.#recent.set(file.name, file);
    for (const name of this.#recent.keys()) if (this.#recent.size > RECENT_FILES) this.#recent.delete(name);
  }

  /**
   * Returns the changes since the last call, if there are any. After an error, this object must not be used again.
   * @param growing the files that may still be being written
   */
  find(growing: ReadonlyMap<string, WatchedFile>, scanPart: (part: ScanPart) => Scan): Changes | undefined {
    const checkedAt = Date.now();
    const names = new Set<string>();
    for (const files of [growing, this.#empty, this.#recent])
      for (const file of files.values()) if (!isAsListed(file)) names.add(file.name);
    for (const name of names) this.#recent.delete(name);
    const { changed, stats } = this.#compareFolders(names);
    // A growing file is examined too, because a new neighbour may make it a sidecar.
    const suspects = byFolder([...names, ...growing.keys()]);
    const rereads = new Map<string, Reread>();
    for (const within of new Set([...changed, ...[...names].map(dirname)])) {
      const [known, now] = [this.#folders.get(within), stats.get(within)];
      if (known === undefined || now === undefined) continue;
      const isLarge = known.names.size > FEW_ENTRIES;
      // Only a whole listing finds a file that has been replaced in a large folder.
      if (isLarge && changed.has(within)) this.#expiresAt = Math.min(this.#expiresAt, performance.now());
      const examines = (name: string): boolean =>
        !isLarge || !known.names.has(name) || suspects.get(within)?.has(name) === true;
      rereads.set(within, { stats: now, examines });
    }
    if (rereads.size + names.size === 0) return undefined;
    const scan = scanPart({ rereads, isKnown: (within) => this.#folders.has(within) });
    for (const [within, { examines }] of rereads) {
      const present = new Set(scan.folders.get(within)?.names);
      for (const name of this.#folders.get(within)?.names ?? []) if (!present.has(name)) names.add(join(within, name));
      for (const name of present) if (examines(name)) names.add(join(within, name));
    }
    // A subfolder that was not read keeps its findings, such as that it cannot be read.
    for (const within of this.#folders.keys()) if (!rereads.has(within)) names.delete(within);
    for (const within of rereads.keys()) names.add(within);
    for (const name of names) this.#empty.delete(name);
    this.#take(scan, checkedAt);
    return { scan, names };
  }

  /** Forgets each subfolder that has gone or is another one now, and adds its name and all below it to `names`. */
  #compareFolders(names: Set<string>): { changed: Set<string>; stats: Map<string, BigIntStats> } {
    const changed = new Set<string>();
    const stats = new Map<string, BigIntStats>();
    for (const [within, { stats: before, isUncertain }] of this.#folders) {
      const now = statsOf(this.root, within);
      if (now === undefined || differ(now, before, ['dev', 'ino', 'mode', 'uid', 'gid'])) this.#forget(within, names);
      else {
        stats.set(within, now);
        if (isUncertain || differ(now, before, ['size', 'mtimeNs', 'ctimeNs'])) changed.add(within);
      }
    }
    return { changed, stats };
  }

  #forget(name: string, names: Set<string>): void {
    names.add(name);
    const below = this.#folders.get(name)?.names ?? [];
    this.#folders.delete(name);
    if (name === '.') this.#isReliable = false;
    for (const entry of below) this.#forget(join(name, entry), names);
  }

  #take({ folders, empty }: Scan, readAt: number): void {
    const byDevice = new Map<bigint, string>();
    for (const [within, { stats, names }] of folders) {
      const isUncertain = Math.abs(readAt - Number(stats.ctimeMs)) <= TICK_MS;
      this.#folders.set(within, { stats, names: new Set(names), isUncertain });
      byDevice.set(stats.dev, join(this.root, within));
    }
    for (const file of empty) this.#empty.set(file.name, file);
    try {
      if ([...byDevice.values()].some((path) => isRemote(path) || isFat(path))) this.#isReliable = false;
    } catch {
      this.#isReliable = false;
    }
  }
}

function byFolder(names: readonly string[]): Map<string, Set<string>> {
  const groups = new Map<string, Set<string>>();
  for (const name of names)
    groups.set(dirname(name), (groups.get(dirname(name)) ?? new Set<string>()).add(basename(name)));
  return groups;
}

function differ(a: BigIntStats, b: BigIntStats, fields: readonly (keyof BigIntStats)[]): boolean {
  return fields.some((field) => a[field] !== b[field]);
}

function statsOf(root: string, within: string): BigIntStats | undefined {
  try {
    return (within === '.' ? statSync : lstatSync)(join(root, within), { bigint: true });
  } catch {
    return undefined;
  }
}
