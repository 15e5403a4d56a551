/**
 * Lists the files of a watched folder, and decides when a file's size and mtime have stopped changing.
 * Links are never followed. file-kinds.ts filters the names.
 */

import { type BigIntStats, type Dirent, lstatSync, readdirSync, statfsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isSameFile } from '@reelhost/chunked/internal';
import { markOf } from '@reelhost/daemon/encodes/local-run';
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { nameMatcher } from '../../core/name-patterns.js';
import { hasExtension, isDerived, isHousekeeping, isMedia, isSidecar, stemOf, whyNotEncoded } from './file-kinds.js';

/** A snapshot of a file in the watched folder. */
export interface WatchedFile {
  /** Relative to the folder. */
  readonly name: string;
  readonly path: string;
  /** The file's fingerprint, which consists of its size and mtime. */
  readonly mark: string;
  readonly inode: string;
  readonly device: string;
  /**
   * Helps to tell this file from another with the same name, and stays the same when the file is overwritten in place.
   * It is the creation time or, where that is unavailable, the inode number, which a new file may reuse.
   */
  readonly birth: string;
  /** The later of the file's mtime and ctime, in Unix milliseconds. */
  readonly changedAt: number;
}

/** The result of listing the watched folder once. */
export interface Scan {
  readonly files: readonly WatchedFile[];
  /** Symbolic links. They are skipped, because anyone who can write to the folder could link to a private file. */
  readonly links: readonly string[];
  /** Files whose names are not UTF-8, so that no program of ours can open them. */
  readonly unnamed: readonly string[];
  /**
   * The entries that are skipped for any other reason, which the watch reports. It does not list those that are ignored
   * silently: the output folder, excluded names, sidecars (`isSidecar`) and system files (`isHousekeeping`).
   */
  readonly skipped: readonly Skipped[];
  /** The files whose names only `--exclude` rules out. It omits those in excluded folders. */
  readonly excluded: readonly string[];
  /** The files that are skipped only because they are empty. */
  readonly empty: readonly WatchedFile[];
  /** Each folder that was read, with its stats from before that. The watched folder itself is `.`. */
  readonly folders: ReadonlyMap<string, { readonly stats: BigIntStats; readonly names: readonly string[] }>;
}

/** Limits a scan to some folders, and to the new folders in them. See folder-changes.ts. */
export interface ScanPart {
  readonly rereads: ReadonlyMap<string, Reread>;
  isKnown(folder: string): boolean;
}

export interface Reread {
  readonly stats: BigIntStats;
  /** Whether the scan looks at the entry with this name. */
  examines(name: string): boolean;
}

/** A file or folder that is not encoded. */
export interface Skipped {
  readonly file: string;
  readonly reason: string;
  /** Whether an error has kept the entry from being read, so that it may be or hold a file that the watch takes. */
  readonly isUnreadable?: boolean;
  /** Whether that error is one of a failing disk or share. */
  readonly isDiskFault?: boolean;
}

export const NEEDS_SUBFOLDERS = 'it is a folder; add --subfolders';

const MAX_DEPTH = 32;
const SETTLE_MS = 5_000;
/** The settle time is longer on a share, because another host's writer may pause and cannot be detected here. */
const SETTLE_REMOTE_MS = 60_000;
/** Types of file systems whose files another computer may write: NFS, SMB, CIFS, SMB2, AFS, Ceph, 9p, FUSE. */
const REMOTE = new Set([
  0x6969, 0x517b, 0xff534d42, 0xfe534d42, 0x5346414f, 0x6b414653, 0x00c36400, 0x01021997, 0x65735546,
]);

const FAT = new Set([0x4d44, 0x2011bab0]);

/** Whether the folder is on a share, where other computers may write and inode numbers may change. */
export function isRemote(folder: string): boolean {
  if (process.platform === 'darwin') return folder.startsWith('/Volumes/');
  return REMOTE.has(statfsSync(folder).type >>> 0);
}

/** Whether the folder is on FAT or exFAT, which store no inode numbers, so Linux assigns new ones at each mount. */
export function isFat(folder: string): boolean {
  return process.platform === 'linux' && FAT.has(statfsSync(folder).type);
}

/**
 * Lists the watched folder.
 * @param except the output folder, which is left out if it lies inside
 * @param exclude the patterns of `--exclude`
 */
export function scanFolder(
  folder: string,
  except: string,
  withSubfolders: boolean,
  extensions?: readonly string[],
  exclude: readonly string[] = [],
  part?: ScanPart,
): Scan {
  const isExcluded = nameMatcher(exclude);
  const files: WatchedFile[] = [];
  const links: string[] = [];
  const unnamed: string[] = [];
  const skipped: Skipped[] = [];
  const excluded: string[] = [];
  const empty: WatchedFile[] = [];
  const folders = new Map<string, { stats: BigIntStats; names: string[] }>();
  /** Adds one entry to the listing, or scans it if it is a subfolder. Returns a reason if it belongs in `skipped`. */
  const take = (entry: Dirent, name: string): string | undefined => {
    const path = join(folder, name);
    const seen = lstatSync(path, { bigint: true, throwIfNoEntry: false });
    if (seen === undefined) {
      if (name.includes('\ufffd')) unnamed.push(name);
    } else if (seen.isSymbolicLink()) links.push(name);
    else if (seen.isDirectory()) {
      if (except !== '' && isSameFile(path, except)) return undefined;
      if (!withSubfolders) return NEEDS_SUBFOLDERS;
      if (name.split('/').length > MAX_DEPTH) return `it is more than ${MAX_DEPTH} folders deep`;
      if (part?.isKnown(name) !== true) visit(name, seen);
    } else if (!seen.isFile()) return 'it is not a regular file';
    else {
      const reason = whyNotEncoded(entry.name, extensions);
      if (reason !== undefined) return reason;
      if (seen.size === 0n) {
        empty.push({ name, path, ...factsOf(seen) });
        return 'it is empty so far';
      }
      files.push({ name, path, ...factsOf(seen) });
    }
    return undefined;
  };
  const sort = (file: string, read: () => string | undefined): void => {
    try {
      const reason = read();
      if (reason !== undefined) skipped.push({ file, reason });
    } catch (error) {
      if (file === '.') throw error;
      // A subfolder may disappear during the scan, or belong to another user.
      const { code } = error as NodeJS.ErrnoException;
      const reason = `it cannot be read (${code})`;
      if (code !== 'ENOENT') skipped.push({ file, reason, isUnreadable: true, isDiskFault: isDiskError(error) });
    }
  };
  const visit = (within: string, stats: BigIntStats, examines: Reread['examines'] = () => true): undefined => {
    // Record the folder before reading it, so that a change of its rights is noticed if that fails.
    folders.set(within, { stats, names: [] });
    const found = readdirSync(join(folder, within), { withFileTypes: true });
    const names = found.map(({ name }) => name);
    folders.set(within, { stats, names });
    const examined = found.filter(({ name }) => examines(name));
    if (examined.length === 0) return;
    // Include the excluded files here, so that their sidecars are still recognised.
    const stems = new Set(names.filter(isMedia).map(stemOf));
    const fileNames = new Set(found.filter((entry) => entry.isFile()).map(({ name }) => name));
    for (const entry of examined) {
      const file = join(within, entry.name);
      if (isHousekeeping(entry.name, entry.isDirectory())) continue;
      if (!entry.isDirectory() && isSidecar(entry.name, stems) && !hasExtension(entry.name, extensions ?? [])) continue;
      const isResult = extensions?.includes('*') && entry.isFile() && isDerived(entry.name, fileNames, stems);
      if (isExcluded(entry.name)) {
        if (entry.isFile() && !isResult && whyNotEncoded(entry.name, extensions) === undefined) excluded.push(file);
        continue;
      }
      sort(file, () =>
        isResult ? 'it looks like a sidecar of another file; include it with --ext' : take(entry, file),
      );
    }
  };
  if (part === undefined) visit('.', statSync(folder, { bigint: true }));
  for (const [within, { stats, examines }] of part?.rereads ?? []) sort(within, () => visit(within, stats, examines));
  return { files: files.sort(oldestFirst), links, unnamed, skipped, excluded, empty, folders };
}

export function oldestFirst(a: WatchedFile, b: WatchedFile): number {
  return a.changedAt - b.changedAt || (a.name < b.name ? -1 : 1);
}

/** Whether the file is still the one that was listed, with the same size and time. */
export function isAsListed({ path, mark, inode, device }: WatchedFile): boolean {
  try {
    const now = factsOf(lstatSync(path, { bigint: true }));
    return now.mark === mark && now.inode === inode && now.device === device;
  } catch {
    return false;
  }
}

/** The file as it is now, if it has only been written to since it was listed. Otherwise `file` itself. */
export function grown(file: WatchedFile): WatchedFile {
  try {
    const seen = lstatSync(file.path, { bigint: true });
    return seen.isFile() && seen.size > 0n && String(seen.ino) === file.inode ? { ...file, ...factsOf(seen) } : file;
  } catch {
    return file;
  }
}

/** One file as it is now. Undefined if it is gone. */
export function statFile(folder: string, name: string): WatchedFile | undefined {
  const path = join(folder, name);
  try {
    return { name, path, ...factsOf(lstatSync(path, { bigint: true })) };
  } catch {
    return undefined;
  }
}

/**
 * Returns the `names` that no longer exist. Lists their folders first, because each `stat` on a share is a round trip.
 */
export function missingFiles(folder: string, names: readonly string[]): string[] {
  const namesIn = (within: string): string[] => entries(join(folder, within)).map((name) => join(within, name));
  const listed = new Set([...new Set(names.map(dirname))].flatMap(namesIn));
  return names.filter((name) => !listed.has(name) && statFile(folder, name) === undefined);
}

function factsOf(seen: BigIntStats): Omit<WatchedFile, 'name' | 'path'> {
  const changedAt = Math.max(Number(seen.mtimeNs), Number(seen.ctimeNs)) / 1e6;
  const birth = String(seen.birthtimeNs || seen.ino);
  return { mark: markOf(seen), inode: String(seen.ino), device: String(seen.dev), birth, changedAt };
}

/** Tracks how long each file's size and mtime have been unchanged. */
export class SettleTracker {
  #since = new Map<string, { readonly mark: string; readonly at: number }>();
  /** When the next of the files that `sift` has held back will have settled, in Unix milliseconds. */
  nextAt = Number.POSITIVE_INFINITY;

  /** @param settleMs replaces the default for the folder's file system */
  constructor(private readonly settleMs: number | undefined) {}

  /** Returns the files that have been unchanged for the settle time. `now` is in Unix milliseconds. */
  sift(files: readonly WatchedFile[], now: number, isShare: boolean): WatchedFile[] {
    const stillMs = this.settleMs ?? (isShare ? SETTLE_REMOTE_MS : SETTLE_MS);
    const before = this.#since;
    this.#since = new Map();
    this.nextAt = Number.POSITIVE_INFINITY;
    return files.filter(({ name, mark, changedAt }) => {
      const known = before.get(name);
      const seen = known?.mark === mark ? known : { mark, at: now };
      this.#since.set(name, seen);
      // Ignore the timestamps on a share, because they come from another host's clock.
      const since = isShare ? seen.at : Math.min(seen.at, changedAt);
      if (now - since >= stillMs) return true;
      this.nextAt = Math.min(this.nextAt, since + stillMs);
      return false;
    });
  }
}

/** Returns the names in a folder, or none if it cannot be listed. */
export function entries(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
