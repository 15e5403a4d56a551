/**
 * Resolves untrusted paths within a session directory, so that none of them leads out of it.
 *
 * First core/workspace-path.ts checks the text. Then each component is checked on disk, and none may be a symbolic
 * link. The last one must be a regular file, a folder or missing. A file with several hard links is refused, because it
 * could be another user's file.
 *
 * Files are opened folder by folder, so a link that appears in the meantime is not followed. On systems without
 * /proc/self/fd, the opened file is compared with the checked one instead. Every refusal is a `TaskError`
 * `invalid_path`.
 */
import { constants, existsSync, type Stats } from 'node:fs';
import { type FileHandle, lstat, mkdir, open, realpath } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { readWorkspacePath } from './core/workspace-path.js';
import { TaskError } from './errors.js';

/** The entry at a path in a workspace. */
export interface WorkspaceEntry {
  /** The normalised path relative to the session directory, or `.` for the directory itself. */
  readonly relative: string;
  readonly absolute: string;
  readonly kind: 'file' | 'folder' | 'missing';
  /** Size of a file, else 0. */
  readonly bytes: number;
}

function invalid(path: unknown, problem: string): TaskError {
  const shown =
    typeof path === 'string' ? JSON.stringify(path.length > 200 ? `${path.slice(0, 200)}…` : path) : typeof path;
  return new TaskError('invalid_path', `${shown}: ${problem}`);
}

async function lstatIfPresent(path: string): Promise<Stats | undefined> {
  try {
    return await lstat(path);
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw error;
  }
}

/** Whether /proc gives each open folder a path that stays valid when the folder is renamed, as on Linux. */
const HAS_FD_PATHS = existsSync('/proc/self/fd');

/** Error codes for a path that has changed since it was checked. */
const CHANGED_MEANWHILE: ReadonlySet<string> = new Set([
  'ELOOP',
  'EMLINK',
  'EEXIST',
  'ENOENT',
  'ENOTDIR',
  'EISDIR',
  'ENXIO',
]);

/**
 * Opens a file folder by folder, each through the handle of its parent and without following links. Replacing a folder
 * with a link meanwhile therefore cannot lead outside `root`.
 */
async function openBelow(root: string, relative: string, flags: number, mode: number): Promise<FileHandle> {
  const parts = relative.split('/');
  const name = parts.pop() ?? '.';
  let folder = await open(root, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    for (const part of parts) {
      const next = await open(
        `/proc/self/fd/${folder.fd}/${part}`,
        constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW,
      );
      await folder.close();
      folder = next;
    }
    return await open(`/proc/self/fd/${folder.fd}/${name}`, flags, mode);
  } finally {
    await folder.close();
  }
}

/** A session directory. Its methods resolve untrusted paths, and refuse any that lead outside it. */
export class Workspace {
  /** @throws TypeError if `dir` is not absolute, because that is the caller's bug and not invalid job input */
  constructor(readonly dir: string) {
    if (!isAbsolute(dir)) throw new TypeError('a workspace directory must be absolute');
  }

  /** The normalised relative form of a path, decided from its text alone. @throws TaskError `invalid_path` */
  normalize(path: unknown): string {
    return this.#parts(path).join('/') || '.';
  }

  /**
   * Inspects the entry at a path. It accepts a missing file, but refuses a link or a special file.
   * @throws TaskError `invalid_path`
   */
  async resolve(path: unknown): Promise<WorkspaceEntry> {
    const parts = this.#parts(path);
    const relative = parts.join('/') || '.';
    let absolute = this.dir;
    let stats = await this.#root();
    for (const [index, part] of parts.entries()) {
      if (!stats.isDirectory()) throw invalid(path, `${parts.slice(0, index).join('/')} is not a folder`);
      absolute = join(absolute, part);
      const next = await lstatIfPresent(absolute);
      if (next === undefined) return { relative, absolute: join(this.dir, ...parts), kind: 'missing', bytes: 0 };
      if (next.isSymbolicLink()) throw invalid(path, 'it leads through a symbolic link');
      stats = next;
    }
    if (stats.isDirectory()) return { relative, absolute, kind: 'folder', bytes: 0 };
    if (!stats.isFile()) throw invalid(path, 'it is neither a regular file nor a folder');
    if (stats.nlink !== 1) throw invalid(path, 'it is a hard link');
    return { relative, absolute, kind: 'file', bytes: stats.size };
  }

  /** Resolves a path that must be an existing regular file. @throws TaskError `invalid_path` */
  async input(path: unknown): Promise<WorkspaceEntry> {
    const entry = await this.resolve(path);
    if (entry.kind !== 'file') throw invalid(path, entry.kind === 'missing' ? 'it does not exist' : 'it is a folder');
    return entry;
  }

  /**
   * Resolves the path of a file to write, which must be missing or a regular file. Creates missing parent folders
   * (0700).
   * @throws TaskError `invalid_path`
   */
  async output(path: unknown): Promise<WorkspaceEntry> {
    const parts = this.#parts(path);
    if (parts.length === 0) throw invalid(path, 'it is the session directory itself');
    const parent = await this.folder(parts.slice(0, -1).join('/') || '.');
    if (parent.kind !== 'folder') throw invalid(path, 'its parent is not a folder');
    const entry = await this.resolve(path);
    if (entry.kind === 'folder') throw invalid(path, 'it is a folder');
    return entry;
  }

  /** Resolves a folder, and creates it and its parents (0700) if they are missing. @throws TaskError `invalid_path` */
  async folder(path: unknown): Promise<WorkspaceEntry> {
    const parts = this.#parts(path);
    let entry = await this.resolve('.');
    for (const index of parts.keys()) {
      const at = parts.slice(0, index + 1).join('/');
      entry = await this.resolve(at);
      if (entry.kind === 'file') throw invalid(path, `${at} is a file`);
      if (entry.kind === 'folder') continue;
      try {
        await mkdir(entry.absolute, { mode: 0o700 });
      } catch (error) {
        // If another process has created the entry meanwhile, it is checked again below, because it may be a link.
        if (!(error instanceof Error && 'code' in error && error.code === 'EEXIST')) throw error;
      }
      entry = await this.resolve(at);
    }
    return entry;
  }

  /**
   * Opens a file for reading, and verifies that it is a regular file in the workspace. @throws TaskError `invalid_path`
   */
  async openForReading(path: unknown): Promise<FileHandle> {
    const entry = await this.input(path);
    return this.#opened(path, entry, constants.O_RDONLY, 0);
  }

  /** Opens a new file (0600) for writing; it must not exist yet. @throws TaskError `invalid_path` */
  async openNew(path: unknown): Promise<FileHandle> {
    const entry = await this.output(path);
    if (entry.kind !== 'missing') throw invalid(path, 'it exists already');
    return this.#opened(path, entry, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL, 0o600);
  }

  async #opened(path: unknown, entry: WorkspaceEntry, flags: number, mode: number): Promise<FileHandle> {
    let handle: FileHandle;
    try {
      // Use O_NONBLOCK, because `open` would block if the file has been replaced with a FIFO since it was checked.
      const safely = flags | constants.O_NOFOLLOW | constants.O_NONBLOCK;
      handle = await (HAS_FD_PATHS
        ? openBelow(this.dir, entry.relative, safely, mode)
        : open(entry.absolute, safely, mode));
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? String(error.code) : '';
      if (CHANGED_MEANWHILE.has(code)) throw invalid(path, 'it changed while it was opened');
      throw error;
    }
    try {
      const stats = await handle.stat();
      const isOurs = HAS_FD_PATHS || (await this.#isWhereItWas(entry, stats));
      if (!isOurs || !stats.isFile() || stats.nlink !== 1) throw invalid(path, 'it changed while it was opened');
      return handle;
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /**
   * Whether the opened file is still at its path in the workspace, for systems without /proc/self/fd. This check misses
   * a process that swaps folders twice at exactly the right moments.
   */
  async #isWhereItWas(entry: WorkspaceEntry, stats: Stats): Promise<boolean> {
    const real = await realpath(entry.absolute);
    const now = await lstat(real);
    const inside = real === join(await realpath(this.dir), entry.relative);
    return inside && stats.ino === now.ino && stats.dev === now.dev;
  }

  #parts(path: unknown): readonly string[] {
    const read = readWorkspacePath(path);
    if (!read.ok) throw invalid(path, read.problem);
    return read.parts;
  }

  async #root(): Promise<Stats> {
    const stats = await lstatIfPresent(this.dir);
    if (stats?.isDirectory() !== true)
      throw new TaskError('session_lost', 'the session directory does not exist any more');
    return stats;
  }
}
