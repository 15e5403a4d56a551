/**
 * Makes one job's own copy of its inputs on the offering host, from the staged list and packs. It writes nothing before
 * the whole list is checked, and creates only folders and regular files.
 */
import { chmodSync, closeSync, fchmodSync, futimesSync, mkdirSync, openSync, readSync, writeSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { hostDiskFull, hostRoom, type SessionBounds } from '@reelhost/session-ops/session/disk-usage';
import { parentOf } from '../../files/input-limits.js';
import { type InputList, type ListedFile, type ListRules, MAX_LIST_BYTES, readList } from './input-list.js';
import { bytesOf } from './pack-plan.js';

const SLICE_MS = 10;
const BUFFER_BYTES = 512 * 1024;
/** The most disk space that a file or folder takes beyond its length. */
const BLOCK_BYTES = 64 * 1024;
/**
 * Copies get ordinary modes and not private ones, because programs such as tar and zip store modes in their output.
 * Other users still cannot read the copies, because the folder above them is private.
 */
const FILE_MODE = 0o644;
const EXECUTABLE_MODE = 0o755;

export interface StagedInputs {
  /** The absolute paths of the staged list and packs. */
  readonly list: string;
  readonly packs: readonly string[];
}

export interface InputCopy {
  /** The task's arguments, as absolute paths. */
  readonly args: Readonly<Record<string, string | string[]>>;
  /** The program's working directory, if that is a folder among the copies of its inputs. */
  readonly cwd?: string;
  /**
   * Raises a session's limits by the size of the copies, so that only what the program adds counts against the limits.
   */
  widen(bounds: SessionBounds): SessionBounds;
}

/** @param root the folder for the copies, which must not exist yet @throws TaskError `invalid_args`, `disk_full` */
export async function copyInputs(
  staged: StagedInputs,
  rules: Omit<ListRules, 'packBytes'>,
  root: string,
  { signal, terms }: Pick<TaskContext, 'signal'> & { readonly terms: { readonly hostReserveBytes: number } },
): Promise<InputCopy> {
  if ((await stat(staged.list)).size > MAX_LIST_BYTES)
    throw new TaskError('invalid_args', `the list of inputs has more than ${MAX_LIST_BYTES} bytes`);
  const packBytes = await Promise.all(staged.packs.map(async (path) => (await stat(path)).size));
  const list = readList(await readFile(staged.list, 'utf8'), { ...rules, packBytes });
  const bytes = bytesOf(list.files);
  makePrivateFolder(root);
  if ((await hostRoom(root, terms.hostReserveBytes, undefined, bytes)) < bytes)
    throw hostDiskFull(terms.hostReserveBytes);
  await unpack(list, staged.packs, root, signal).catch((error: unknown) => {
    const { code = '' } = error as NodeJS.ErrnoException;
    // These errors mean that this disk cannot hold the inputs' names. The sender's disk may be case-sensitive, or allow
    // longer names.
    if (!['EEXIST', 'ENAMETOOLONG', 'EINVAL', 'EILSEQ'].includes(code)) throw error;
    throw new TaskError('invalid_args', `this host's disk cannot hold the names of the inputs (${code})`);
  });
  const args = Object.entries(list.args).map(([name, value]) => [
    name,
    typeof value === 'string' ? join(root, value) : value.map((path) => join(root, path)),
  ]);
  const entries = list.folders.length + list.files.length;
  return {
    args: Object.fromEntries(args),
    cwd: join(root, startOf(list)),
    widen: (bounds) => ({
      ...bounds,
      totalBytes: bounds.totalBytes + bytes + entries * BLOCK_BYTES,
      entries: bounds.entries + entries,
      fileBytes: list.files.reduce((largest, file) => Math.max(largest, file.bytes), bounds.fileBytes),
    }),
  };
}

/**
 * Returns where the program starts: in the folder of `file`, in `file` itself if that is a folder, or in the inputs'
 * common parent folder if the job has no `file`.
 */
export function startOf({ args, folders }: Pick<InputList, 'args' | 'folders'>): string {
  const [file = ''] = [args['file'] ?? []].flat();
  return folders.includes(file) ? file : parentOf(file);
}

/**
 * Creates the listed folders and files. The system calls are synchronous, because most of them take less time than a
 * round trip through Node's thread pool. Blocking is acceptable because they touch only this host's state directory,
 * and the loop regularly yields to the event loop.
 */
async function unpack(list: InputList, paths: readonly string[], root: string, signal: AbortSignal): Promise<void> {
  let sliceEndsAt = 0;
  const pauseIfDue = async (): Promise<void> => {
    if (performance.now() < sliceEndsAt) return;
    await nextTurn();
    signal.throwIfAborted();
    sliceEndsAt = performance.now() + SLICE_MS;
  };
  for (const folder of list.folders) {
    await pauseIfDue();
    mkdirSync(join(root, folder));
    chmodSync(join(root, folder), EXECUTABLE_MODE);
  }
  const packs: number[] = [];
  const buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  try {
    for (const path of paths) packs.push(openSync(path, 'r'));
    for (const file of list.files) {
      await pauseIfDue();
      await copyOne(file, packs[file.pack], join(root, file.path), buffer, pauseIfDue);
    }
  } finally {
    for (const pack of packs) closeSync(pack);
  }
}

async function copyOne(
  file: ListedFile,
  pack: number | undefined,
  to: string,
  buffer: Buffer,
  pauseIfDue: () => Promise<void>,
): Promise<void> {
  const copy = openSync(to, 'wx');
  try {
    fchmodSync(copy, file.executable ? EXECUTABLE_MODE : FILE_MODE);
    for (let at = 0; at < file.bytes; ) {
      await pauseIfDue();
      const wanted = Math.min(buffer.length, file.bytes - at);
      const read = pack === undefined ? 0 : readSync(pack, buffer, 0, wanted, file.offset + at);
      if (read === 0) throw new Error('a pack has become shorter');
      at += writeSync(copy, buffer, 0, read, at);
    }
    // Keep the modification time, because programs such as make compare it.
    futimesSync(copy, new Date(), new Date(file.mtimeMs));
  } finally {
    closeSync(copy);
  }
}
