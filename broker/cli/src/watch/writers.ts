/**
 * Finds the watched files that a process has open for writing. On a local disk of Linux, a read lease decides that
 * (read-leases.ts). The other files are searched for among the open files of all visible processes.
 */
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';
import { runShort } from '../short-program.js';
import { entries, isRemote, type WatchedFile } from './folder.js';
import type { ReadLeases } from './read-leases.js';

/** Keeps the command line of lsof within the limit of macOS. */
const LSOF_BATCH = 200;

/** Returns the paths of the `files` that a process has open for writing. */
export async function writtenNow(files: readonly WatchedFile[], leases: ReadLeases): Promise<ReadonlySet<string>> {
  if (files.length === 0) return new Set();
  if (process.platform !== 'linux') return writtenByLsof(files);
  const local = onLocalDisks(files).map(({ path }) => path);
  const answers = await leases.query(local);
  const answered = new Set(local.filter((_, at) => answers[at] !== 'unknown'));
  const others = files.filter(({ path }) => !answered.has(path));
  const found = others.length === 0 ? [] : writtenByProc(others);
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
function writtenByProc(files: readonly WatchedFile[]): Set<string> {
  // Inode numbers are unique only per device, so /dev/null, which most processes write, may share one with a file.
  const byFile = new Map(files.map(({ device, inode, path }) => [`${device}:${inode}`, path]));
  const paths = new Set(files.map(({ path }) => path));
  const inodes = new Set(files.map(({ inode }) => inode));
  const written = new Set<string>();
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    for (const descriptor of entries(`/proc/${pid}/fd`)) {
      try {
        const file = `/proc/${pid}/fd/${descriptor}`;
        const name = readlinkSync(file);
        if (!name.startsWith('/')) continue;
        const info = readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'utf8');
        // The lowest two bits of the flags are the access mode: 0 is read-only, 1 write-only and 2 read-write.
        if (Number(/^flags:\s+\d*(\d)$/m.exec(info)?.[1]) % 4 === 0) continue;
        // Filter by inode first, because `stat` accesses the file's disk, which may hang. Linux before 5.14 shows no
        // inode in fdinfo. A program that writes to a hung share can still block this check if its file has the inode
        // number of a due file.
        const inode = /^ino:\t(\d+)$/m.exec(info)?.[1];
        if (inode !== undefined && !inodes.has(inode) && !paths.has(name)) continue;
        const { dev, ino } = statSync(file, { bigint: true });
        const path = byFile.get(`${dev}:${ino}`);
        if (path !== undefined) written.add(path);
      } catch {
        // The process has closed the descriptor, or belongs to another user.
      }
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
