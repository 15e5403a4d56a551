/**
 * Measures the folder in which a host's executors cache staged objects, and decides which entries to evict.
 *
 * The folder has no index and no lock. An entry is one file, and its modification time is its last use. Its content may
 * be in a second file, which sessions pin with hard links. Any process may remove any file at any time: a pin keeps its
 * content, a reader keeps its open file or notices that it was cut, and a writer notices the removal. Evictions are
 * synchronous, so that no check of the free space in this process overtakes one.
 */
import {
  accessSync,
  closeSync,
  constants,
  fstatSync,
  ftruncateSync,
  lstatSync,
  openSync,
  readdirSync,
  rmSync,
  statSync,
} from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { diskSpaceSync, settleDisk } from '../platform/disk-space.js';
import { type BridgeStatusFile, readHostFile } from './host-files.js';

const DEFAULT_SOURCE_CACHE_BYTES = 10 * 1024 ** 3;
/** The suffix of an entry that is being written. */
export const UNFINISHED_SOURCE = '.part';
/**
 * The suffix of an entry's content file. It has no dot, or 0.3.0 would treat the file as an entry and truncate it under
 * a pin.
 */
export const SOURCE_CONTENT = '-content';
/** An unfinished entry that has not grown for this long may be taken over. */
export const STALLED_SOURCE_MS = 5_000;

/** An unfinished entry that has not grown for this long is abandoned, because no transfer survives such a stall. */
const ABANDONED_MS = 10 * 60_000;
/** A listing reads every entry. Small entries are limited by number, so that they cannot evict the large ones. */
const MAX_SMALL_ENTRIES = 1_000;
const SMALL_BYTES = 1024 ** 2;
/**
 * A large cache folder is listed again only after it has grown by this fraction, so that adding an entry does not get
 * slower as the folder grows. Each additional executor that fills the cache at the same time can therefore exceed the
 * cache's size limit by this fraction.
 */
const GROWTH_PER_LISTING = 0.01;
/**
 * The headroom for what programs can write between two checks of the disk. A small disk keeps an eighth of its size.
 */
const MAX_HEADROOM_BYTES = 2 * 1024 ** 3;

interface Entry {
  readonly paths: readonly string[];
  /** An unfinished entry has its final length from the start, if that is known. */
  readonly bytes: number;
  readonly diskBytes: number;
  /** The part of `diskBytes` that an eviction frees: none while a session has pinned the entry. */
  readonly freeableBytes: number;
  readonly idleMs: number;
  readonly isUnfinished: boolean;
}

/** Only `empty` throws. A folder that is missing or cannot be read counts as empty. */
export class SourceCacheFolder {
  readonly path: string;
  /** Set after an eviction. It resolves when the file system reports the freed space, which all processes then see. */
  #settling: Promise<void> | undefined;
  #laggingBytes = 0;
  #isExhausted = false;
  /** The entries and bytes that {@link admit} may still add under `limitBytes` before it must list the folder again. */
  #allowance = { limitBytes: 0, entries: 0, bytes: 0 };

  constructor(private readonly stateDir: string) {
    this.path = join(stateDir, 'source-cache');
  }

  /** The limit if the owner has set none. A pool worker serves many customers, and keeps nothing of them. */
  defaultLimitBytes(): number {
    try {
      const { kind } = JSON.parse(readHostFile(this.stateDir, 'bridgeStatus')) as BridgeStatusFile;
      return kind === 'pool' ? 0 : DEFAULT_SOURCE_CACHE_BYTES;
    } catch {
      return DEFAULT_SOURCE_CACHE_BYTES;
    }
  }

  /** The finished entries, and the disk space of all files. */
  usage(): { objects: number; bytes: number } {
    return usageOf(this.#entries());
  }

  /** Why nothing can be kept in the folder, or null. A missing folder is made with the first entry. */
  problem(): string | null {
    try {
      lstatSync(this.path);
    } catch {
      return null;
    }
    try {
      if (!statSync(this.path).isDirectory()) return 'is not a folder';
      accessSync(this.path, constants.R_OK | constants.W_OK | constants.X_OK);
      return null;
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      return code === 'ENOENT' ? 'is a link to a missing folder' : `cannot be used by this user (${code})`;
    }
  }

  /** The space that evictions can free. */
  freeableBytes(): number {
    return freeableOf(this.#entries());
  }

  /** The space that evictions can free on the disk of `folder`, which may be a hung mount. */
  async bytesOnDiskOf(folder: string): Promise<number> {
    const stats = await stat(folder).catch(() => undefined);
    return stats === undefined ? 0 : this.#bytesOnDevice(() => stats.dev);
  }

  /** The space that evictions can free on the disk of the state directory. */
  bytesOnStateDisk(): number {
    return this.#bytesOnDevice(() => statSync(this.stateDir).dev);
  }

  #bytesOnDevice(device: () => number): number {
    try {
      return device() === statSync(this.path).dev ? this.freeableBytes() : 0;
    } catch {
      return 0;
    }
  }

  /** Evicts down to `limitBytes`, but spares running downloads. @returns false, and evicts nothing, if they alone exceed it */
  trim(limitBytes: number): boolean {
    return this.#trim(this.#entries(), limitBytes, 0) >= 0;
  }

  /**
   * Evicts like {@link trim}, after an unfinished entry has been given its length `bytes`. It also frees space for the
   * next entries.
   */
  admit(limitBytes: number, bytes: number): boolean {
    const left = this.#allowance;
    if (left.limitBytes === limitBytes && left.entries > 0 && left.bytes >= bytes) {
      this.#allowance = { limitBytes, entries: left.entries - 1, bytes: left.bytes - bytes };
      return true;
    }
    const entries = this.#entries();
    const coming = Math.floor(entries.length * GROWTH_PER_LISTING);
    const comingBytes = coming === 0 ? 0 : limitBytes * GROWTH_PER_LISTING;
    const remainingBytes = this.#trim(entries, limitBytes, comingBytes);
    this.#allowance = { limitBytes, entries: coming, bytes: Math.min(comingBytes, remainingBytes) };
    return remainingBytes >= 0;
  }

  /** Tries to leave `spareBytes` of the limit free. @returns what is free, which is negative if the limit is exceeded */
  #trim(entries: readonly Entry[], limitBytes: number, spareBytes: number): number {
    const runningBytes = sum(entries.filter(isRunning).map(({ bytes }) => bytes));
    if (runningBytes > limitBytes) return limitBytes - runningBytes;
    let excessBytes = sum(entries.map(({ bytes }) => bytes)) + spareBytes - limitBytes;
    let excessSmall = entries.filter(({ bytes }) => bytes < SMALL_BYTES).length - MAX_SMALL_ENTRIES;
    for (const entry of entries) {
      if (isRunning(entry)) continue;
      const isSmall = entry.bytes < SMALL_BYTES;
      const isAbandoned = entry.isUnfinished && entry.idleMs > ABANDONED_MS;
      if (!(excessBytes > 0 || (isSmall && excessSmall > 0) || isAbandoned) || !evict(entry)) continue;
      excessBytes -= entry.bytes;
      if (isSmall) excessSmall -= 1;
    }
    return spareBytes - excessBytes;
  }

  /** The free space beyond `reserveBytes` and the headroom. While it is negative, the cache must shrink. */
  slackBytes(reserveBytes: number): number {
    const disk = this.#disk();
    return disk === undefined ? Number.POSITIVE_INFINITY : disk.freeBytes - reserveBytes - disk.headroomBytes;
  }

  /**
   * Evicts until `comingBytes` can be written with `reserveBytes` and the headroom left. Nothing is evicted for bytes
   * that would not fit anyway.
   * @returns the bytes evicted that the file system does not report as free yet; XFS and Btrfs take a moment
   */
  evictForSpace(reserveBytes: number, comingBytes = 0): number {
    this.#isExhausted = false;
    const disk = this.#disk();
    if (disk === undefined || disk.freeBytes >= reserveBytes + disk.headroomBytes + comingBytes) return 0;
    // While an eviction is settling, do not evict for the same shortfall again, unless a fast writer is nearing the
    // reserve.
    if (this.#settling !== undefined && disk.freeBytes >= reserveBytes + disk.headroomBytes / 2) {
      return this.#laggingBytes;
    }
    const entries = this.#entries();
    const canFit = disk.freeBytes + freeableOf(entries) >= reserveBytes + comingBytes;
    const wantedBytes = reserveBytes + disk.headroomBytes + (canFit ? comingBytes : 0);
    let { freeBytes } = disk;
    for (const entry of entries) {
      const isPinned = entry.freeableBytes < entry.diskBytes;
      if (freeBytes < wantedBytes && !isPinned && evict(entry, { fromReaders: true })) freeBytes += entry.diskBytes;
    }
    if (freeBytes > disk.freeBytes) this.#settle(freeBytes);
    this.#isExhausted = freeBytes < wantedBytes;
    return this.#laggingBytes;
  }

  /** Whether the last {@link evictForSpace} needed more space than it could evict. */
  get isExhausted(): boolean {
    return this.#isExhausted;
  }

  /**
   * Like {@link evictForSpace}, but resolves only when the file system reports the space, or nothing is left to evict.
   */
  async makeRoom(reserveBytes: number, comingBytes: number): Promise<void> {
    const isShort = (): boolean => (this.#disk()?.freeBytes ?? Number.POSITIVE_INFINITY) < reserveBytes + comingBytes;
    // Repeat the eviction, because an entry frees nothing while a session has a reflink of it.
    while (this.evictForSpace(reserveBytes, comingBytes) > 0 && isShort()) await this.#settling;
  }

  /** Removes everything. Running jobs go on. @returns what was there @throws the error of the file system */
  empty(): { objects: number; bytes: number } {
    const entries = this.#entries();
    const freeBytes = this.#disk()?.freeBytes ?? 0;
    // Check the permission explicitly, because listing the entries does not report a folder that the user may not
    // change.
    if (statSync(this.path, { throwIfNoEntry: false })?.isDirectory()) accessSync(this.path, constants.W_OK);
    for (const entry of entries) if (!evict(entry)) for (const path of entry.paths) rmSync(path, { force: true });
    // A download may have finished, and changed its name, since the listing.
    for (const entry of this.#entries()) evict(entry);
    if (entries.length > 0) this.#settle(freeBytes + freeableOf(entries));
    return usageOf(entries);
  }

  /** Makes the file system report evicted space, unless it shows `expectedBytes` as free already. */
  #settle(expectedBytes: number): void {
    const laggingBytes = expectedBytes - (this.#disk()?.freeBytes ?? expectedBytes);
    if (laggingBytes <= 0) return;
    this.#laggingBytes += laggingBytes;
    this.#settling ??= (async () => {
      while (this.#laggingBytes > 0) {
        const bytes = this.#laggingBytes;
        await settleDisk(this.path);
        this.#laggingBytes -= bytes;
      }
      this.#settling = undefined;
    })();
  }

  #disk(): { freeBytes: number; headroomBytes: number } | undefined {
    try {
      const { freeBytes, totalBytes } = diskSpaceSync(this.path);
      return totalBytes === 0 ? undefined : { freeBytes, headroomBytes: Math.min(MAX_HEADROOM_BYTES, totalBytes / 8) };
    } catch {
      return undefined;
    }
  }

  /** Lists the entries in the order of eviction: stalled downloads, then the least recently used. */
  #entries(): Entry[] {
    try {
      const now = Date.now();
      // List only our own names, so that other files are never removed. The folder may be a link or a mount point.
      const names = new Set(readdirSync(this.path).filter((name) => /^[0-9a-f]{64}(?:$|\.|-content$)/.test(name)));
      return [...names]
        .filter((name) => !name.endsWith(SOURCE_CONTENT) || !names.has(name.slice(0, -SOURCE_CONTENT.length)))
        .flatMap((name) => {
          const files = [name, `${name}${SOURCE_CONTENT}`].filter((each) => names.has(each));
          return (
            entryOf(
              files.map((each) => join(this.path, each)),
              now,
            ) ?? []
          );
        })
        .sort((a, b) => Number(isStalled(b)) - Number(isStalled(a)) || b.idleMs - a.idleMs);
    } catch {
      return [];
    }
  }
}

function entryOf(paths: readonly string[], now: number): Entry | undefined {
  const files = paths.flatMap((path) => {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    return stats?.isFile() ? [{ path, stats }] : [];
  });
  const [first] = files;
  if (first === undefined) return undefined;
  const diskBytes = sum(files.map(({ stats }) => stats.blocks * 512));
  return {
    paths: files.map(({ path }) => path),
    bytes: sum(files.map(({ stats }) => stats.size)),
    diskBytes,
    freeableBytes: files.some(({ stats }) => stats.nlink > 1) ? 0 : diskBytes,
    // A time in the future, after the clock was set back, must not keep an entry for ever.
    idleMs: first.stats.mtimeMs > now + 1_000 ? Number.MAX_SAFE_INTEGER : now - first.stats.mtimeMs,
    isUnfinished: first.path.endsWith(UNFINISHED_SOURCE),
  };
}

function isStalled({ isUnfinished, idleMs }: Entry): boolean {
  return isUnfinished && idleMs > STALLED_SOURCE_MS;
}

function isRunning(entry: Entry): boolean {
  return entry.isUnfinished && !isStalled(entry);
}

/**
 * Removes an entry. `fromReaders` frees the space at once, and a job that is copying the entry then downloads the
 * object.
 */
function evict({ paths, isUnfinished }: Entry, { fromReaders = false } = {}): boolean {
  // Truncate unfinished entries, because an open file keeps its space, and its writer may be waiting for the network.
  return paths.every((path) => removeFile(path, isUnfinished || fromReaders));
}

function removeFile(path: string, truncates: boolean): boolean {
  let file: number | undefined;
  try {
    if (truncates) file = openSync(path, constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    rmSync(path, { force: true });
    // Check for links, because a session may have pinned the file since the listing. Without a name it cannot be pinned
    // any more.
    if (file !== undefined && fstatSync(file).nlink === 0) ftruncateSync(file);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

function freeableOf(entries: readonly Entry[]): number {
  return sum(entries.map(({ freeableBytes }) => freeableBytes));
}

function usageOf(entries: readonly Entry[]): { objects: number; bytes: number } {
  const objects = entries.filter(({ isUnfinished }) => !isUnfinished).length;
  return { objects, bytes: sum(entries.map(({ diskBytes }) => diskBytes)) };
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
