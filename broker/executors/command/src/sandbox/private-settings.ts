/**
 * Keeps a copy of what all users may read in `/etc`, which the sandboxes of root's host show in its place. The kernel
 * keeps `shadow` and the SSH host keys from an ordinary user's job, but root's job runs as their owner. A mask on the
 * real `/etc` is not enough, because it falls off when its file is replaced.
 *
 * All jobs share the copy, and each brings it up to date, file by file. That is safe while other jobs run, because the
 * copy never receives a private byte. The scan is synchronous, which takes a fraction of the CPU time.
 */
import { isUtf8 } from 'node:buffer';
import {
  chmodSync,
  closeSync,
  constants,
  copyFileSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  type Stats,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import type { Route } from './route.js';

export const SETTINGS_FOLDER = '/etc';

/** `utimes` rounds a time by less than this. */
const TIME_ERROR_MS = 0.01;
const SLASH = Buffer.from('/');

/** A path on the host and its place in the copy. They are bytes, because a name need not be UTF-8. */
type Pair = readonly [real: Buffer, copy: Buffer];

export class PublicCopy {
  readonly path: string;
  /** Where a file or link is made before it is renamed into the copy. */
  readonly #draft: string;

  /** @param source a real path @param store a folder that holds nothing but the copy */
  constructor(
    private readonly source: string,
    private readonly store: string,
  ) {
    this.path = `${store}/etc`;
    this.#draft = `${store}/draft-${process.pid}`;
  }

  /**
   * Brings the copy up to date. A private file or folder is empty there, so that it can serve as a mount point.
   * @returns the outermost private files and folders that a mount can name. What cannot be read counts as private.
   */
  update(): Route[] {
    mkdirSync(this.store, { recursive: true, mode: 0o700 });
    return this.#updateEntry([Buffer.from(this.source), Buffer.from(this.path)]);
  }

  #updateEntry(pair: Pair): Route[] {
    const [real, copy] = pair;
    const stats = attempt(() => lstatSync(real));
    if (stats === undefined) return [];
    const old = lstatSync(copy, { throwIfNoEntry: false });
    if (old !== undefined && old.isDirectory() !== stats.isDirectory()) remove(copy);
    const hidden = stats.isDirectory() ? this.#updateFolder(pair, stats, old) : this.#updateFile(pair, stats, old);
    return hidden ?? (isUtf8(real) ? [{ real: String(real), stats, links: [], detours: [] }] : []);
  }

  /** @returns the private entries inside, or undefined if the folder itself is private */
  #updateFolder([real, copy]: Pair, stats: Stats, old: Stats | undefined): Route[] | undefined {
    if (old?.mode !== stats.mode) {
      mkdirSync(copy, { recursive: true });
      chmodSync(copy, stats.mode);
    }
    // List the copy first, so that a file which another process has just added does not look like a removed one.
    const removed = new Set(readdirSync(copy, 'latin1'));
    // Whoever may enter a folder can read its public files, even without the right to list them.
    const isPublic = (stats.mode & constants.S_IXOTH) !== 0;
    const entries = isPublic
      ? attempt(() => readdirSync(real, { withFileTypes: true, encoding: 'buffer' }))
      : undefined;
    for (const entry of entries ?? []) removed.delete(entry.name.toString('latin1'));
    for (const each of removed) remove(below(copy, Buffer.from(each, 'latin1')));
    return entries?.flatMap((entry) => {
      const pair = [below(real, entry.name), below(copy, entry.name)] as const;
      return entry.isSymbolicLink() ? this.#updateLink(pair) : this.#updateEntry(pair);
    });
  }

  #updateLink([real, copy]: Pair): [] {
    const [target, old] = [real, copy].map((path) => attempt(() => readlinkSync(path, 'latin1')));
    if (target === undefined || target === old) return [];
    if (lstatSync(copy, { throwIfNoEntry: false })?.isDirectory()) remove(copy);
    this.#replace(copy, (draft) => symlinkSync(Buffer.from(target, 'latin1'), draft));
    return [];
  }

  /** @returns undefined if the file is private */
  #updateFile([real, copy]: Pair, stats: Stats, old: Stats | undefined): [] | undefined {
    if (isPublicFile(stats) && (isCopyOf(stats, old) || this.#copyFile([real, copy]))) return [];
    if (old?.mode !== constants.S_IFREG) this.#replace(copy, (draft) => writeFileSync(draft, '', { mode: 0 }));
    return undefined;
  }

  #copyFile([real, copy]: Pair): boolean {
    const fd = attempt(() => openSync(real, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK));
    if (fd === undefined) return false;
    try {
      // Check the open file, because a private one may have taken its place, or a link that of its folder.
      const [stats, opened] = [fstatSync(fd), `/proc/self/fd/${fd}`];
      const found = readlinkSync(opened, 'buffer');
      if (!isPublicFile(stats) || ![String(real), `${real} (deleted)`].includes(String(found))) return false;
      this.#replace(copy, (draft) => {
        copyFileSync(opened, draft);
        chmodSync(draft, stats.mode & 0o777);
        utimesSync(draft, stats.atime, stats.ctimeMs / 1000);
      });
      return true;
    } finally {
      closeSync(fd);
    }
  }

  #replace(copy: Buffer, make: (draft: string) => void): void {
    remove(this.#draft);
    make(this.#draft);
    renameSync(this.#draft, copy);
  }
}

/** Whether root's bubblewrap can reach a real folder. Its user namespace cannot enter other users' private ones. */
export function isMountable(folder: string): boolean {
  const stats = lstatSync(folder, { throwIfNoEntry: false });
  const isOpen = stats === undefined || stats.uid === 0 || (stats.mode & constants.S_IXOTH) !== 0;
  return isOpen && (folder === '/' || isMountable(dirname(folder)));
}

function isPublicFile(stats: Stats): boolean {
  return stats.isFile() && (stats.mode & constants.S_IROTH) !== 0;
}

/** A copy's modification time is its source's change time, which every change moves and no program can set. */
function isCopyOf(source: Stats, copy: Stats | undefined): boolean {
  return (
    copy?.isFile() === true && copy.size === source.size && Math.abs(copy.mtimeMs - source.ctimeMs) < TIME_ERROR_MS
  );
}

function below(folder: Buffer, name: Buffer): Buffer {
  return Buffer.concat([folder, SLASH, name]);
}

function remove(path: string | Buffer): void {
  rmSync(path, { recursive: true, force: true });
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
