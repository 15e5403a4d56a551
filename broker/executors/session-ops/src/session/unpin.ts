/**
 * Turns pinned sources into the session's own files, for a program that may write to them, or that runs without a
 * sandbox.
 */

import { releaseUnusedPins } from '@reelhost/daemon/cache/pins';
import { abortReason, type OpRun } from '../ops/op.js';
import { BLOCK_BYTES } from '../transfer/blocks.js';
import { hostDiskFull } from './disk-usage.js';
import { writeAll } from './whole-file.js';

/** @throws TaskError disk_full, or the reason of the op's signal */
export async function unpin(run: OpRun, names: readonly string[]): Promise<void> {
  if (names.length === 0) return;
  const { diskBytes } = await run.files.room();
  const memory = Buffer.allocUnsafe(BLOCK_BYTES);
  for (const name of names) {
    const target = await run.files.target(name);
    await run.cache?.makeRoom(target.bytes);
    if ((await diskBytes(target.bytes)) < target.bytes) throw hostDiskFull(run.hostReserveBytes);
    const source = await (await run.files.source(name)).open();
    try {
      const copy = await target.create();
      try {
        for (let at = 0; ; ) {
          if (run.signal.aborted) throw abortReason(run.signal);
          const { bytesRead } = await source.read(memory, 0, memory.length, at);
          if (bytesRead === 0) break;
          await writeAll(copy, memory.subarray(0, bytesRead), at);
          at += bytesRead;
        }
        // Flush the copy, because an earlier op has reported this file as stored, and this op may fail before its own
        // flush.
        await copy.finish({ flush: true });
      } finally {
        await copy.close();
      }
    } finally {
      await source.close();
    }
    // Release the pin, so that the cache can evict its entry to free space for the next copy or for the program.
    await releaseUnusedPins(run.sessionDir, run.services.sessionMaxFiles);
  }
}
