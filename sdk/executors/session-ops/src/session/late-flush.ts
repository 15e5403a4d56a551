/**
 * Flushes a large staged file while the next op runs. From the source cache, the flush would be most of the op's time.
 *
 * Order of events: a durable mark with the boot's id → `stage` is answered → flush → the mark is removed. An op that
 * writes waits for that before it succeeds. A mark of an earlier boot means that the files may be torn.
 */
import { randomUUID } from 'node:crypto';
import { lstatSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { bootId, flushTree, isEarlierBoot } from '@reelhost/daemon/internal';
import { writeWhole } from '@reelhost/daemon/whole-file';
import { TaskError } from '@reelhost/sdk';
import { MAX_DEPTH } from './disk-usage.js';
import { UNFLUSHED_MARK } from './session-path.js';

/** Smaller files are flushed at once: the mark costs two flushes itself. */
const LATE_FLUSH_BYTES = 64 * 1024 ** 2;
const MAX_MARK_BYTES = 200;

/** By session folder. A failed flush stays here, so that no later op builds on its files. */
const pending = new Map<string, Promise<void>>();

/** Starts the flush, if it is worth deferring and a reboot would be noticed. @returns whether it has */
export function flushLater(folder: string, stagedBytes: number, maxFiles: number): boolean {
  const boot = bootId();
  if (boot === null || (stagedBytes < LATE_FLUSH_BYTES && !pending.has(folder))) return false;
  const text = `${boot} ${randomUUID()}`;
  writeWhole(join(folder, UNFLUSHED_MARK), text);
  const flushed: Promise<void> = Promise.all([pending.get(folder), flushAll(folder, maxFiles)]).then(() => {
    // A later `stage`, here or in another executor, has its own mark.
    if (readMark(folder) === text) rmSync(join(folder, UNFLUSHED_MARK));
    if (pending.get(folder) === flushed) pending.delete(folder);
  });
  flushed.catch(() => undefined);
  pending.set(folder, flushed);
  return true;
}

/** @throws the error of the file system */
export async function awaitLateFlush(folder: string): Promise<void> {
  await pending.get(folder);
}

export function forgetLateFlush(folder: string): void {
  pending.delete(folder);
}

/** Finishes the flush that another executor has begun. @throws TaskError `op_expired` after a reboot */
export async function takeOverFlush(folder: string, maxFiles: number): Promise<void> {
  const mark = pending.has(folder) ? undefined : readMark(folder);
  if (mark === undefined) return;
  if (isEarlierBoot(mark.split(' ')[0])) {
    throw new TaskError('op_expired', 'this host restarted before a staged file was on its disk; start the work again');
  }
  await flushAll(folder, maxFiles);
  rmSync(join(folder, UNFLUSHED_MARK), { force: true });
}

function flushAll(folder: string, maxFiles: number): Promise<void> {
  return flushTree(folder, { entries: maxFiles, depth: MAX_DEPTH }, () => true);
}

function readMark(folder: string): string | undefined {
  const path = join(folder, UNFLUSHED_MARK);
  try {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    return stats?.isFile() && stats.size <= MAX_MARK_BYTES ? readFileSync(path, 'utf8') : undefined;
  } catch (error) {
    // Its owner has just removed it.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}
