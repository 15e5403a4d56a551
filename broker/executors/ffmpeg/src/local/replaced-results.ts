/** Keeps the results that a watch's encode replaces with other bytes. */
import { lstat } from 'node:fs/promises';
import { dirname, relative } from 'node:path';
import type { FinishedFile, FoundFile } from '@reelhost/daemon/encodes/local-run';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { keptParentOf } from '@reelhost/daemon/fs/kept-folder';
import { haveSameBytes } from '@reelhost/daemon/fs/same-bytes';
import { byteName } from '@reelhost/daemon/kept/byte-paths';
import { limitEdited } from '@reelhost/daemon/kept/edited-copies';
import { type KeepError, moveToKept, type Original, shownCopy } from '@reelhost/daemon/kept/kept-copies';
import { KIND_OF, originRule } from '@reelhost/daemon/kept/origins';
import { limitSpares, sweepSpares } from '@reelhost/daemon/kept/spare-copies';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';

/**
 * Links or renames the old files into the kept folder, so the new ones must get their names right afterwards.
 * @param outFolder the watch's output folder. An output outside it is kept in its own folder
 * @returns the paths of the copies @throws the file system's error if a copy fails that is not spare
 */
export async function keepReplaced(
  found: FoundFile,
  outFolder: string,
  finished: readonly FinishedFile[],
): Promise<string[]> {
  if (found.keepsNothing === true) return [];
  const originOf = originRule(found, found.needsBackup === true);
  const byParent = new Map<string, Original[]>();
  for (const { to, beside, bytes } of finished.filter(({ replaces }) => replaces)) {
    const old = await lstat(to, { bigint: true }).catch(throwIfDiskError);
    if (old?.isFile() !== true || (Number(old.size) === bytes && (await haveSameBytes(to, beside)))) continue;
    const parent = isWithin(to, outFolder) ? await keptParentOf(outFolder, dirname(to)) : dirname(to);
    const files = byParent.get(parent) ?? [];
    files.push({ name: byteName(relative(parent, to)), kind: KIND_OF[originOf(to, old)] });
    byParent.set(parent, files);
  }
  const kept: string[][] = [];
  for (const [parent, files] of byParent) {
    // The watch sweeps only its output folder.
    if (parent !== outFolder) await sweepSpares(parent, { isBeforeJob: false });
    const moved = await moveToKept(parent, files).catch((error: KeepError) => Promise.reject(error.cause));
    const copies = moved.filter((copy) => copy !== undefined);
    await limitSpares(parent, copies);
    await limitEdited(parent, copies);
    kept.push(copies.map((copy) => shownCopy(parent, copy)));
  }
  return kept.flat();
}
