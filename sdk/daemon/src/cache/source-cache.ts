/**
 * Measures the folder in which a host's executors cache staged objects, and decides which entries to evict.
 *
 * The folder has no index and no lock. An entry is one file, and its modification time is its last use. Its content may
 * be in a second file, which sessions pin with hard links. Any process may remove any file at any time. This is safe
 * because a pin keeps its content, a reader keeps its open file or notices that it was truncated, and a writer notices
 * the removal. Evictions are synchronous, so that this process never checks the free space in the middle of one.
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
import { type BridgeStatusFile, readHostFile } from '../host/host-files.js';
import { diskSpaceSync, settleDisk } from '../platform/disk-space.js';

const DEFAULT_SOURCE_CACHE_BYTES = 10 * 1024 ** 3;
/** The suffix of an entry that is being written. */
export const UNFINISHED_SOURCE = '.part';
/** The suffix of an entry's content file. */
export const SOURCE_CONTENT = '-content';
/** An unfinished entry that has not grown for this long is stalled, and another download may take it over. */
export const STALLED_SOURCE_MS = 5_000;

/** An unfinished entry that has not grown for this long is abandoned, because no transfer survives such a stall. */
const ABANDONED_MS = 10 * 60_000;
/**
 * The maximum number of small entries. The number is limited because listing the folder reads every entry. Only small
 * entries count, so that a flood of them cannot evict the large ones.
 */
const MAX_SMALL_ENTRIES = 1_000;
const SMALL_BYTES = 1024 ** 2;
/**
 * A large cache folder is listed again only after it has grown by this fraction, so that adding an entry does not get
 * slower as the folder grows. Each additional executor that fills the cache at the same time can therefore exceed the
 * cache's size limit by this fraction.
 */
const GROWTH_PER_LISTING = 0.01;
/**
 * The free disk space that the cache leaves, on top of the reserve, for what programs can write between two checks of
 * the disk. On a small disk, this headroom is an eighth of the disk's size.
 */
const MAX_HEADROOM_BYTES = 2 * 1024 ** 3;

interface Entry {
  readonly paths: readonly string[];
  /** The size of the entry's files. An unfinished entry already has its final size, if that is known. */
  readonly bytes: number;
  readonly diskBytes: number;
  /** The part of `diskBytes` that an eviction frees: none while a session has pinned the entry. */
  readonly freeableBytes: number;
  readonly idleMs: number;
  readonly isUnfinished: boolean;
}

/** The source cache's folder. If it is missing or unreadable, it counts as empty. Only {@link empty} throws. */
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

  /**
   * Returns the cache's size limit for when the owner has set none. It is 0 on a pool worker, which serves many
   * organisations and so should keep none of their files.
   */
  defaultLimitBytes(): number {
    try {
      const { kind } = JSON.parse(readHostFile(this.stateDir, 'bridgeStatus')) as BridgeStatusFile;
      return kind === 'pool' ? 0 : DEFAULT_SOURCE_CACHE_BYTES;
    } catch {
      return DEFAULT_SOURCE_CACHE_BYTES;
    }
  }

  /** Returns the number of finished entries, and the disk space that all entries use, including unfinished ones. */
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

  /** Returns the space that evictions can free on the disk of `folder`. It is async because that disk may hang. */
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

  /**
   * Evicts entries until the cache fits into `limitBytes`, but never a running download.
   * @returns false if the running downloads alone exceed the limit, in which case nothing is evicted
   */
  trim(limitBytes: number): boolean {
    return this.#trim(this.#entries(), limitBytes, 0) >= 0;
  }

  /**
   * Evicts like {@link trim} for a new entry, whose unfinished file must already have its length `bytes`. In a large
   * cache it also frees space for the next entries, so that they need no new listing of the folder.
   * @returns whether the new entry fits within `limitBytes`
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

  /**
   * Evicts entries, if possible until the cache is `spareBytes` below `limitBytes`.
   * @returns the bytes left under the limit, which is negative if the limit is exceeded
   */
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
   * Evicts entries until the disk has space for `comingBytes`, `reserveBytes` and the headroom. If `comingBytes` would
   * not fit even after all possible evictions, it evicts only for the reserve and the headroom.
   * @returns the bytes evicted that the file system does not report as free yet; XFS and Btrfs take a moment
   */
  evictForSpace(reserveBytes: number, comingBytes = 0): number {
    this.#isExhausted = false;
    const disk = this.#disk();
    if (disk === undefined || disk.freeBytes >= reserveBytes + disk.headroomBytes + comingBytes) return 0;
    // If the file system has not reported the space of the last eviction yet, do not evict again for the same
    // shortfall, unless a fast writer has used up half of the headroom.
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

  /**
   * Removes all entries. Running jobs continue.
   * @returns the cache's usage before the removal
   * @throws the error of the file system
   */
  empty(): { objects: number; bytes: number } {
    const entries = this.#entries();
    const freeBytes = this.#disk()?.freeBytes ?? 0;
    // Check the permission explicitly, because listing the entries does not report a folder that the user may not
    // change.
    if (statSync(this.path, { throwIfNoEntry: false })?.isDirectory()) accessSync(this.path, constants.W_OK);
    for (const entry of entries) if (!evict(entry)) for (const path of entry.paths) rmSync(path, { force: true });
    // List and evict again, because a download may have finished and been renamed since the first listing.
    for (const entry of this.#entries()) evict(entry);
    if (entries.length > 0) this.#settle(freeBytes + freeableOf(entries));
    return usageOf(entries);
  }

  /**
   * Starts waiting for the file system to report evicted space as free, and sets `#settling` meanwhile. It does nothing
   * if `expectedBytes` are free already.
   */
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
      // List only names that the cache itself creates, so that other files are never removed. There may be some,
      // because the folder may be a link or a mount point.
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
    // Treat an entry with a future time as the oldest, so that setting the clock back does not keep it for ever.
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
 * Removes an entry. With `fromReaders` it also truncates the files, which frees their space even while they are open. A
 * job that is copying the entry then downloads the object instead.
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
    // Truncate the file only if no hard link is left, because a session may have pinned it since the listing. The file
    // is already unlinked, so no new pin can appear after this check.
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
