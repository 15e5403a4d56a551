/**
 * Reads the files of a pack, back to back. If any file has changed since the inputs were scanned, the last bytes are
 * withheld, so that the upload cannot complete.
 */
import type { BigIntStats } from 'node:fs';
import { constants, type FileHandle, open } from 'node:fs/promises';
import { setTimeout as wait } from 'node:timers/promises';
import { type FoundFile, inputChanged, readError } from '../../files/input-scan.js';

export const CHUNK_BYTES = 256 * 1024;
/** The resolution of a file system's timestamps. Some count only whole seconds, or steps of two seconds. */
const TICK_MS = { fine: 20, coarse: 2_000 };

export type PackedFile = Pick<FoundFile, 'real' | 'stats'>;

/**
 * Returns a fingerprint that differs after each change of a file. It includes the change time (ctime), which no program
 * can set back.
 */
export function versionOf({ real, stats }: PackedFile): string {
  return `${stats.dev} ${stats.ino} ${stats.size} ${stats.mtimeNs} ${stats.ctimeNs} ${real}`;
}

/** @throws TaskError `input_changed`, `invalid_args`, `file_error` */
export async function* readPack(files: readonly PackedFile[]): AsyncGenerator<Uint8Array> {
  // Wait for one tick of the file system's clock before reading. A write in the same tick as the input scan may leave
  // the file's fingerprint unchanged, so the read must not begin until any further write would change it.
  await wait(files.some(({ stats }) => hasCoarseTimes(stats)) ? TICK_MS.coarse : TICK_MS.fine);
  let chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  let filled = 0;
  for (const file of files) {
    let handle: FileHandle | undefined;
    try {
      // Do not block, because a FIFO may have replaced the file.
      handle = await open(file.real, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW);
      await requireUnchanged(handle, file);
      for (let left = Number(file.stats.size); left > 0; ) {
        if (filled === CHUNK_BYTES) {
          yield chunk;
          chunk = Buffer.allocUnsafe(CHUNK_BYTES);
          filled = 0;
          await requireUnchanged(handle, file);
        }
        const { bytesRead } = await handle.read(chunk, filled, Math.min(left, CHUNK_BYTES - filled), null);
        if (bytesRead === 0) throw inputChanged(file.real);
        filled += bytesRead;
        left -= bytesRead;
      }
      await requireUnchanged(handle, file);
    } catch (error) {
      throw readError(file.real, error);
    } finally {
      await handle?.close();
    }
  }
  yield chunk.subarray(0, filled);
}

function hasCoarseTimes({ ctimeNs }: BigIntStats): boolean {
  return ctimeNs % 1_000_000_000n === 0n;
}

async function requireUnchanged(handle: FileHandle, file: PackedFile): Promise<void> {
  const stats = await handle.stat({ bigint: true });
  if (versionOf({ real: file.real, stats }) !== versionOf(file)) throw inputChanged(file.real);
}
