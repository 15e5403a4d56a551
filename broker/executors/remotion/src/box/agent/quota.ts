/**
 * Measures a workspace's disk use, and keeps the agent's own writes within the quota. Without root, no container engine
 * can limit the size of a volume on disk, so the quota relies on this measurement alone. A file's size is that of its
 * allocated blocks, and is counted once however many hard links it has.
 */
import {
  chmodSync,
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  opendirSync,
  openSync,
  type Stats,
  type StatsFs,
  statfsSync,
  truncateSync,
} from 'node:fs';
import { codeOf, inside, Refusal, ROOT } from './folders.js';
import type { Disk, Quota, Usage } from './protocol.js';

/** The Linux flag that opens an entry without read permission. Node has no constant for it. */
const O_PATH = 0o10000000;
/**
 * The deepest folder level that is walked, because each level needs a file descriptor and some stack frames. A deeper
 * tree counts as having too many entries.
 */
const MAX_DEPTH = 1_024;
/** The disk space assumed for a new entry, in addition to its content. */
const BLOCK_BYTES = 4_096;
/**
 * How far `trim` leaves a workspace over its limit, so that it still shows as full after a command was stopped for
 * writing too much.
 */
const TRIM_SLACK_BYTES = 64 * 1024;
/** `trim` includes files changed up to this long before `sinceMs`, because the kernel's file times are coarse. */
const TICK_MS = 10;

/** Tracks how much of its quota one workspace has left. */
export class Ledger {
  /**
   * The free quota at the last measurement, minus what the agent has written since. Commands write too, but the host
   * requests a new measurement after each command.
   */
  #free: { bytes: number; files: number } | undefined;

  constructor(private readonly quota: Quota) {}

  disk(): Disk {
    const { bavail, bsize, frsize, ffree }: StatsFs & { frsize?: number } = statfsSync(ROOT);
    return { diskBytes: bavail * (frsize || bsize) - this.quota.reserveBytes, diskFiles: ffree };
  }

  measure(): Usage {
    const { workspaceBytes, workspaceFiles } = this.quota;
    const linked = new Set<number>();
    let usedBytes = 0;
    let files = 0;
    const isComplete = walk(({ ino, nlink, blocks }) => {
      if (!linked.has(ino)) usedBytes += blocks * 512;
      if (nlink > 1) linked.add(ino);
      files += 1;
      return files <= workspaceFiles;
    });
    this.#free = { bytes: workspaceBytes - usedBytes, files: isComplete ? workspaceFiles - files : -1 };
    return { ...this.disk(), usedBytes, freeBytes: this.#free.bytes, freeFiles: this.#free.files, atMs: Date.now() };
  }

  /** Deducts a write from the free quota before it is made. @throws ENOSPC */
  charge(writtenBytes: number, files: number): void {
    const bytes = writtenBytes + files * BLOCK_BYTES;
    if (bytes === 0) return;
    const fits = (): boolean => this.#free !== undefined && bytes <= this.#free.bytes && files <= this.#free.files;
    if (!fits()) this.measure();
    if (this.#free === undefined || !fits()) throw new Refusal('ENOSPC', 'the workspace is full');
    if (bytes > this.disk().diskBytes) throw new Refusal('ENOSPC', "the container engine's disk is full");
    this.#free = { bytes: this.#free.bytes - bytes, files: this.#free.files - files };
  }

  /**
   * Truncates the files changed since `sinceMs`, largest first, to free the space that exceeds the quota or comes out
   * of the disk's reserve.
   */
  trim(sinceMs: number): void {
    const seen = new Set<number>();
    const changed: { ino: number; bytes: number }[] = [];
    let usedBytes = 0;
    walk((stats) => {
      if (seen.has(stats.ino)) return true;
      if (stats.nlink > 1) seen.add(stats.ino);
      const bytes = stats.blocks * 512;
      usedBytes += bytes;
      if (stats.isFile() && bytes > 0 && stats.ctimeMs >= sinceMs - TICK_MS) changed.push({ ino: stats.ino, bytes });
      return true;
    });
    let excess = Math.max(usedBytes - this.quota.workspaceBytes - TRIM_SLACK_BYTES, -this.disk().diskBytes);
    const keptBytes = new Map<number, number>();
    for (const { ino, bytes } of changed.sort((a, b) => b.bytes - a.bytes)) {
      if (excess <= 0) break;
      keptBytes.set(ino, Math.max(0, bytes - excess));
      excess -= bytes;
    }
    this.#free = undefined;
    if (keptBytes.size === 0) return;
    walk(({ ino, size }, path) => {
      const kept = keptBytes.get(ino);
      if (kept !== undefined)
        withRights(path, 0o600, (file) => truncateSync(`/proc/self/fd/${file}`, Math.min(size, kept)));
      return true;
    });
  }
}

/**
 * Visits every entry while `visit` returns true. The daemon's `walkTree` is unsuitable, because it changes the modes of
 * unreadable folders for good, and those modes belong to the project.
 * @returns whether all were visited
 */
function walk(visit: (stats: Stats, path: Buffer) => boolean, from: Buffer = Buffer.from(ROOT), depth = 0): boolean {
  if (depth > MAX_DEPTH) return false;
  const walkFolder = (folder: number): boolean => {
    const prefix = Buffer.from(inside(folder, ''));
    const folders: Buffer[] = [];
    // The type of `opendirSync` does not know that names can be buffers.
    const entries = opendirSync(prefix, { encoding: 'buffer' as BufferEncoding });
    try {
      for (let entry = entries.readSync(); entry !== null; entry = entries.readSync()) {
        const path = Buffer.concat([prefix, entry.name as unknown as Buffer]);
        const stats = lstatSync(path, { throwIfNoEntry: false });
        if (stats === undefined) continue;
        if (!visit(stats, path)) return false;
        if (stats.isDirectory()) folders.push(path);
      }
    } finally {
      entries.closeSync();
    }
    return folders.every((path) => walk(visit, path, depth + 1));
  };
  try {
    return withRights(from, 0o500, walkFolder);
  } catch (error) {
    // Skip a folder that a running command has meanwhile removed, replaced or made unreadable.
    if (['ENOENT', 'ENOTDIR', 'ELOOP', 'EACCES'].includes(codeOf(error))) return true;
    // Running out of descriptors means that the tree is too deep.
    if (codeOf(error) === 'EMFILE') return false;
    throw error;
  }
}

/**
 * Calls `work` with a descriptor of `path`, and adds any missing mode bits in `rights` until `work` returns.
 * @throws ELOOP for a link
 */
function withRights<T>(path: Buffer, rights: number, work: (descriptor: number) => T): T {
  const descriptor = openSync(path, O_PATH | constants.O_NOFOLLOW);
  const own = `/proc/self/fd/${descriptor}`;
  try {
    const stats = fstatSync(descriptor);
    if (stats.isSymbolicLink()) throw new Refusal('ELOOP', 'it is a symbolic link');
    if ((stats.mode & rights) === rights) return work(descriptor);
    chmodSync(own, stats.mode | rights);
    try {
      return work(descriptor);
    } finally {
      chmodSync(own, stats.mode);
    }
  } finally {
    closeSync(descriptor);
  }
}
