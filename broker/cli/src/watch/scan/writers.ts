/**
 * Finds the watched files that a process has open for writing. On a local disk of Linux, a read lease decides that.
 * The other files are searched for among the open files of all visible processes.
 */
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';
import { queryLeases } from '@reelhost/daemon/syscalls/read-leases';
import { runShort } from '../../short-program.js';
import { entries, isRemote, type WatchedFile } from './folder.js';

/** Keeps the command line of lsof within the limit of macOS. */
const LSOF_BATCH = 200;
/** A search serves further files for this many times its own duration, so that short jobs in a row share one. */
const SEARCH_REUSE = 10;
/** A job that takes longer than this is always followed by a new search. */
const MAX_SEARCH_AGE_MS = 2_000;

interface WriteDescriptor {
  /** Its entry in `/proc`. */
  readonly link: string;
  readonly target: string;
  /** Linux before 5.14 shows none. */
  readonly inode: string | undefined;
}

/** Keeps the result of the last search of `/proc` for a moment, because its cost grows with all open files of the host. */
export class ProcSearch {
  #found: readonly WriteDescriptor[] = [];
  #expiresAt = Number.NEGATIVE_INFINITY;

  /** Call this before asking about a file that may have arrived since the last search. */
  forget(): void {
    this.#found = [];
    this.#expiresAt = Number.NEGATIVE_INFINITY;
  }

  /** Call this at the end of each job. A search for another file may have run just before the end of a long one. */
  noteJob(durationMs: number): void {
    if (durationMs > MAX_SEARCH_AGE_MS) this.forget();
  }

  descriptors(): readonly WriteDescriptor[] {
    const startedAt = performance.now();
    if (startedAt < this.#expiresAt) return this.#found;
    this.#found = searchProc();
    const now = performance.now();
    this.#expiresAt = now + Math.min((now - startedAt) * SEARCH_REUSE, MAX_SEARCH_AGE_MS);
    return this.#found;
  }
}

/** Returns the paths of the `files` that a process has open for writing. */
export async function writtenNow(
  files: readonly WatchedFile[],
  search: ProcSearch = new ProcSearch(),
): Promise<ReadonlySet<string>> {
  if (files.length === 0) return new Set();
  if (process.platform !== 'linux') return writtenByLsof(files);
  const local = onLocalDisks(files).map(({ path }) => path);
  const answers = await queryLeases(local);
  const answered = new Set(local.filter((_, at) => answers[at] !== 'unknown'));
  const others = files.filter(({ path }) => !answered.has(path));
  const found = others.length === 0 ? [] : writtenThrough(search.descriptors(), others);
  return new Set([...local.filter((_, at) => answers[at] === 'written'), ...found]);
}

/** Checks each device, because a share may be mounted on a subfolder. */
function onLocalDisks(files: readonly WatchedFile[]): WatchedFile[] {
  const isLocal = new Map<string, boolean>();
  for (const { device, path } of files) {
    try {
      if (!isLocal.has(device)) isLocal.set(device, !isRemote(path));
    } catch {
      // The file has gone, so the next one on its device decides.
    }
  }
  return files.filter(({ device }) => isLocal.get(device) === true);
}

/** Searches `/proc`, where only root sees other users' processes, and those that hide themselves, as SSH servers do. */
function searchProc(): WriteDescriptor[] {
  const found: WriteDescriptor[] = [];
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    for (const descriptor of entries(`/proc/${pid}/fd`)) {
      try {
        const link = `/proc/${pid}/fd/${descriptor}`;
        const target = readlinkSync(link);
        if (!target.startsWith('/')) continue;
        const info = readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'utf8');
        // The lowest two bits of the flags are the access mode: 0 is read-only, 1 write-only and 2 read-write.
        if (Number(/^flags:\s+\d*(\d)$/m.exec(info)?.[1]) % 4 === 0) continue;
        found.push({ link, target, inode: /^ino:\t(\d+)$/m.exec(info)?.[1] });
      } catch {
        // The process has closed the descriptor, or belongs to another user.
      }
    }
  }
  return found;
}

function writtenThrough(descriptors: readonly WriteDescriptor[], files: readonly WatchedFile[]): Set<string> {
  // Inode numbers are unique only per device, so /dev/null, which most processes write, may share one with a file.
  const byFile = new Map(files.map(({ device, inode, path }) => [`${device}:${inode}`, path]));
  const paths = new Set(files.map(({ path }) => path));
  const inodes = new Set(files.map(({ inode }) => inode));
  const written = new Set<string>();
  for (const { link, target, inode } of descriptors) {
    // Filter by inode first, because `stat` accesses the file's disk, which may hang. A program that writes to a hung
    // share can still block this check if its file has the inode number of a due file.
    if (inode !== undefined && !inodes.has(inode) && !paths.has(target)) continue;
    try {
      const { dev, ino } = statSync(link, { bigint: true });
      const path = byFile.get(`${dev}:${ino}`);
      if (path !== undefined) written.add(path);
    } catch {
      // The process has closed the descriptor.
    }
  }
  return written;
}

/** Finds the files that are open for writing. It compares device and inode, because lsof escapes names by locale. */
export async function writtenByLsof(files: readonly WatchedFile[]): Promise<Set<string>> {
  // Also search /usr/sbin, which the PATH of cron lacks. Without lsof, no file would seem open for writing.
  const lsof = systemProgram('lsof', ['/usr/sbin']) ?? 'lsof';
  const written = new Set<string>();
  for (let at = 0; at < files.length; at += LSOF_BATCH) {
    const paths = files.slice(at, at + LSOF_BATCH).map(({ path }) => path);
    const { stdout } = await runShort(lsof, ['-w', '-n', '-F', 'aDi', '--', ...paths]);
    for (const [, device = '', inode] of stdout.matchAll(/^a[wu]\nD(0x[\da-f]+)\ni(\d+)$/gm)) {
      written.add(`${BigInt(device)}:${inode}`);
    }
  }
  return new Set(files.filter(({ device, inode }) => written.has(`${device}:${inode}`)).map(({ path }) => path));
}
