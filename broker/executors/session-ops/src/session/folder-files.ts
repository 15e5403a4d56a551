/**
 * Implements a session's files in a folder on the host. It follows no link except that of a pin; see the SDK's
 * Workspace for the rules of paths.
 */
import { randomBytes } from 'node:crypto';
import { constants, lstatSync, rmSync, writeFileSync } from 'node:fs';
import { copyFile, type FileHandle, open, rename, symlink, truncate, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { newPinPath, pinLinkText, releaseUnusedPins } from '@reelhost/daemon/cache/pins';
import { emptyFolder, removeTree } from '@reelhost/daemon/fs/folder-tree';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { pinFolderOf } from '@reelhost/daemon/host/state-dir';
import { diskSpace } from '@reelhost/daemon/platform/disk-space';
import { flushFile, flushFolder } from '@reelhost/daemon/platform/flush';
import { TaskError } from '@reelhost/sdk';
import { type DiskUsage, hostRoom, measure } from './disk-usage.js';
import type { IncomingFile, NewPin, OutgoingFile, SessionFiles } from './session-files.js';
import {
  RESERVED_PREFIX,
  resolveFile,
  resolvePin,
  resolveSessionPath,
  resolveTarget,
  sessionNames,
} from './session-path.js';

/**
 * The name of a marker file that exists at the top of a session while a download runs. If it is absent, the next op
 * need not search for partial files.
 */
const DOWNLOAD_MARKER = `${RESERVED_PREFIX}pending`;
/** The step in which {@link withoutPreallocation} extends a file on XFS. */
const LENGTH_STEP_BYTES = 64 * 1024 ** 2;

/** The bounds of a session's folder. */
export interface FolderBounds {
  readonly sessionQuotaBytes: number;
  readonly sessionMaxFiles: number;
  readonly hostReserveBytes: number;
  /** Whether a cached source may be pinned instead of copied. */
  canPin?(): boolean;
}

/** Adds methods that let an op skip scanning the whole session, provided that it writes files only through `target`. */
export interface FolderFiles extends SessionFiles {
  /**
   * Flushes each file that was opened with `target`, and its parent folders. Call it once all those files are finished.
   */
  flushTargets(): Promise<void>;
  /**
   * Whether a pin may have become unused: a file was written at a pin's path, or a new pin was never linked into the
   * session.
   */
  mayHaveUnusedPins(): boolean;
}

/** Returns the session files below `folder`, which is an absolute path. */
export function folderFiles(folder: string, bounds: FolderBounds): FolderFiles {
  const marker = join(folder, DOWNLOAD_MARKER);
  const targets: string[] = [];
  let downloads = 0;
  let loosePins = 0;

  async function marked<File extends Pick<IncomingFile, 'close'>>(begin: () => Promise<File>): Promise<File> {
    if (!exists(marker)) writeFileSync(marker, '', { flag: 'wx', mode: 0o600 });
    downloads += 1;
    const unmark = (): void => {
      downloads -= 1;
      if (downloads === 0) rmSync(marker, { force: true });
    };
    try {
      const file = await begin();
      return { ...file, close: () => file.close().then(unmark) };
    } catch (error) {
      unmark();
      throw error;
    }
  }

  async function newPin(name: string): Promise<NewPin> {
    makePrivateFolder(pinFolderOf(folder), { flush: false });
    const path = newPinPath(folder);
    loosePins += 1;
    const finish = async (): Promise<void> => {
      await Promise.all([flushFile(path), flushFolder(dirname(path)), flushFolder(dirname(folder))]);
      const partial = partialBeside(join(folder, name));
      const link = await marked(async () => {
        await symlink(pinLinkText(folder, name, path), partial);
        return { close: () => unlink(partial).catch(() => undefined) };
      });
      await rename(partial, join(folder, name)).finally(link.close);
      loosePins -= 1;
    };
    const create = async (): Promise<IncomingFile> => {
      const file = await marked(() => newFile(path));
      return { ...file, finish: () => file.finish().then(finish) };
    };
    return { path, create, finish };
  }

  return {
    async look(path) {
      const pin = await resolvePin(folder, path);
      if (pin !== undefined) return { exists: true, bytes: pin.stats.size };
      const { kind, bytes } = await resolveSessionPath(folder, path);
      return { exists: kind !== 'missing', bytes };
    },
    async source(path) {
      const absolute = (await resolvePin(folder, path))?.path ?? (await resolveFile(folder, path)).absolute;
      return { open: () => openFile(absolute) };
    },
    async target(path) {
      const name = sessionNames(path).join('/');
      const absolute = join(folder, name);
      // Accept a path that holds a pin. The new file replaces the link, so the pinned content is never overwritten.
      const pin = await resolvePin(folder, path);
      const bytes = pin?.stats.size ?? (await resolveTarget(folder, path)).bytes;
      if (pin !== undefined) loosePins += 1;
      targets.push(name);
      return {
        bytes,
        ...(bounds.canPin?.() && { pin: () => newPin(name) }),
        create: () => marked(() => newFile(absolute)),
        clone: (from, length) => marked(() => newClone(absolute, from, length)).catch(() => undefined),
      };
    },
    async room() {
      const usage = await removePartials(folder, bounds.sessionMaxFiles);
      if (usage.overflow !== undefined)
        throw new TaskError('disk_full', `the session has more than ${bounds.sessionMaxFiles} files and folders`);
      return {
        quotaBytes: bounds.sessionQuotaBytes - usage.bytes,
        diskBytes: (wantedBytes) => hostRoom(folder, bounds.hostReserveBytes, undefined, wantedBytes),
      };
    },
    clear: () => emptyFolder(folder).finally(() => removeTree(pinFolderOf(folder))),
    async flushTargets() {
      for (const name of targets) {
        await flushFile(join(folder, name));
        for (let above = dirname(name); above !== '.'; above = dirname(above)) await flushFolder(join(folder, above));
      }
      await Promise.all([folder, dirname(folder)].map(flushFolder));
    },
    mayHaveUnusedPins: () => loosePins > 0,
  };
}

/**
 * Removes the partial files and unused pins of a download whose executor was killed. It runs before every op except
 * `close`, because any executor may get the session's next op.
 */
export async function takeOverFolder(folder: string, maxFiles: number): Promise<void> {
  if (!exists(join(folder, DOWNLOAD_MARKER))) return;
  await releaseUnusedPins(folder, maxFiles);
  await removePartials(folder, maxFiles);
}

/**
 * Removes all partial files of downloads, and returns the remaining disk usage. None of them can still be needed,
 * because a session runs one op at a time, and no op may name a file with {@link RESERVED_PREFIX}.
 */
async function removePartials(folder: string, maxFiles: number): Promise<DiskUsage> {
  const usage = await measure(folder, maxFiles);
  const partials = [...usage.files.keys()].filter((path) => basename(path).startsWith(RESERVED_PREFIX));
  if (partials.length === 0) return usage;
  // Remove the marker last, so that the next op repeats the cleanup if this executor is killed too. The paths are built
  // as bytes, because the scanned names are raw bytes in latin1, whereas `folder` is UTF-8 text.
  for (const path of [...partials.filter((each) => each !== DOWNLOAD_MARKER), DOWNLOAD_MARKER]) {
    await removeTree(Buffer.concat([Buffer.from(`${folder}/`), Buffer.from(path, 'latin1')]));
  }
  return measure(folder, maxFiles);
}

function exists(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Opens a regular file for reading. */
export async function openFile(path: string): Promise<OutgoingFile> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  const before = await file.stat({ bigint: true });
  if (!before.isFile()) {
    await file.close();
    throw new TaskError('invalid_path', 'only regular files can be read');
  }
  return {
    bytes: Number(before.size),
    read: (memory, offset, length, position) => file.read(memory, offset, length, position),
    async isUnchanged() {
      const now = await file.stat({ bigint: true });
      return now.size === before.size && now.mtimeNs === before.mtimeNs;
    },
    close: () => file.close(),
  };
}

/** Creates a temporary file beside `path`, which `finish` renames to `path`. */
export async function newFile(path: string): Promise<IncomingFile> {
  const partial = partialBeside(path);
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
  const { isXfs } = await diskSpace(dirname(path));
  const file = await open(partial, flags, 0o600);
  return isXfs ? withoutPreallocation(file, incoming(file, partial, path)) : incoming(file, partial, path);
}

/**
 * Wraps a file so that XFS preallocates no space for it. When a write extends a file, XFS reserves as much again as the
 * file's size, which counts as used until the file is closed. So the wrapper first lengthens the file with `truncate`,
 * and then writes into that hole, which takes only the written blocks.
 */
function withoutPreallocation(file: FileHandle, plain: IncomingFile): IncomingFile {
  let [length, end] = [0, 0];
  return {
    ...plain,
    async writev(pieces, position) {
      const upTo = pieces.reduce((at, piece) => at + piece.length, position);
      if (upTo > length) {
        const longer = Math.ceil(upTo / LENGTH_STEP_BYTES) * LENGTH_STEP_BYTES;
        await file.truncate(longer);
        length = longer;
      }
      const written = await plain.writev(pieces, position);
      end = Math.max(end, position + written.bytesWritten);
      return written;
    },
    finish: (options) => file.truncate(end).then(() => plain.finish(options)),
  };
}

async function newClone(path: string, from: string, bytes: number): Promise<IncomingFile & Pick<OutgoingFile, 'read'>> {
  const partial = partialBeside(path);
  await copyFile(from, partial, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE_FORCE);
  try {
    await truncate(partial, bytes);
    const file = await open(partial, constants.O_RDONLY | constants.O_NOFOLLOW);
    return { ...incoming(file, partial, path), read: (...piece) => file.read(...piece) };
  } catch (error) {
    await unlink(partial);
    throw error;
  }
}

function partialBeside(path: string): string {
  return join(dirname(path), `${RESERVED_PREFIX}${randomBytes(9).toString('hex')}`);
}

function incoming(file: FileHandle, partial: string, path: string): IncomingFile {
  let isFinished = false;
  return {
    writev: (pieces, position) => file.writev(pieces, position),
    flush: () => file.datasync(),
    async finish(options) {
      if (options?.flush) await file.datasync();
      await rename(partial, path);
      isFinished = true;
    },
    async close() {
      await file.close();
      if (!isFinished) await unlink(partial).catch(() => undefined);
    },
  };
}
