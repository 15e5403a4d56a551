/** Implements the op `hydrate`, which restores a workspace's files from the engine client's journal. */
import { createHash } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { TaskError } from '@reelhost/sdk';
import { abortReason, parseArgs } from '@reelhost/session-ops/ops/op';
import { stage } from '@reelhost/session-ops/ops/transfer-ops';
import { z } from 'zod';
import { readManifest } from '../core/manifest.js';
import type { WorkspaceOp, WorkspaceRun } from './services.js';

/** The number of files that are downloaded concurrently. */
const AT_ONCE = 8;
/** The block size for reading an existing file to compare its hash. */
const BLOCK_BYTES = 1 << 20;

const hydrateArgs = z.object({
  manifest: z.array(
    z.object({
      path: z.string(),
      sha256: z.string().regex(/^[0-9a-fA-F]{64}$/, 'expected 64 hex digits'),
      url: z.string().min(1).max(16_384),
    }),
  ),
});

/**
 * {manifest: [{path, sha256, url}]} → {restored, skipped}. Each file appears only when it is complete and matches its
 * digest. After a failure the same op can run again, and then downloads only what is missing.
 * @throws TaskError invalid_path, stage_failed, file_too_large, disk_full
 */
export const hydrate: WorkspaceOp = async (args, run) => {
  const manifest = readManifest(parseArgs(hydrateArgs, args).manifest);
  if (typeof manifest === 'string') throw new TaskError('invalid_path', manifest);
  const failure = new AbortController();
  const signal = AbortSignal.any([run.signal, failure.signal]);
  // Remove the signal's listener limit, because each transfer adds several listeners and Node would warn of a leak.
  setMaxListeners(0, signal);
  // Measure the free space only once, before any download begins, because `room` also removes partly written files.
  const room = await run.files.room();
  const files = { ...run.files, room: async () => room };
  const each: WorkspaceRun = { ...run, files, signal, progress: () => undefined };
  const left = [...manifest].reverse();
  let restored = 0;
  let skipped = 0;
  const bring = async (): Promise<void> => {
    for (let file = left.pop(); file !== undefined && !signal.aborted; file = left.pop()) {
      if (await isThere(file, each)) skipped += 1;
      else {
        await stage(file, each);
        restored += 1;
      }
      const done = restored + skipped;
      const percent = Math.floor((done / manifest.length) * 100);
      run.progress({ stage: 'hydrate', percent, detail: `${done} of ${manifest.length} files` });
    }
  };
  let first: unknown;
  const guarded = async (): Promise<void> => {
    try {
      await bring();
    } catch (error) {
      first ??= error;
      failure.abort();
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, guarded));
  if (run.signal.aborted) throw abortReason(run.signal);
  if (first !== undefined) throw first;
  return { restored, skipped };
};

async function isThere(
  { path, sha256 }: { path: string; sha256: string },
  { files, services }: WorkspaceRun,
): Promise<boolean> {
  const { exists, bytes } = await files.look(path);
  // Do not hash a file that is larger than the quota. A sparse file can have any size, and could take hours to read.
  if (!exists || bytes > services.sessionQuotaBytes) return false;
  const file = await (await files.source(path)).open();
  try {
    const hash = createHash('sha256');
    const block = Buffer.alloc(Math.min(BLOCK_BYTES, file.bytes));
    for (let at = 0; at < file.bytes; ) {
      const { bytesRead } = await file.read(block, 0, block.length, at);
      if (bytesRead === 0) return false;
      hash.update(block.subarray(0, bytesRead));
      at += bytesRead;
    }
    return hash.digest('hex') === sha256.toLowerCase();
  } finally {
    await file.close();
  }
}
