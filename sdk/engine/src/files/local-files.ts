/** Writes files and folders on this computer so that they survive a power cut. A path gets a whole file or none. */
import { randomUUID } from 'node:crypto';
import { mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { flushFolder } from '@reelhost/daemon/internal/flush';
import { fitStem } from '@reelhost/media/internal';

export async function writeWhole(path: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
  const partial = join(dirname(path), `${partialStem(path)}.${randomUUID().slice(0, 8)}.partial`);
  // Hours of work must not end with a missing folder.
  await makeFolder(dirname(path));
  try {
    const file = await open(partial, 'wx');
    await pipeline(bytes, file.createWriteStream({ flush: true }));
    await rename(partial, path);
    // The store's copy is removed next.
    await flushFolder(dirname(path));
  } finally {
    await rm(partial, { force: true });
  }
}

/** The file's name, shortened if the ending of a download would not fit behind it. */
function partialStem(path: string): string {
  return fitStem(basename(path), '.01234567.partial');
}

/** Removes what killed downloads to this path have left. None may be running. */
export async function removePartial(path: string): Promise<void> {
  for (const name of await readdir(dirname(path)).catch(() => [])) {
    const isPartial = name.replace(/\.[0-9a-f]{8}\.partial$/, '/') === `${partialStem(path)}/`;
    if (isPartial) await rm(join(dirname(path), name), { force: true });
  }
}

/** Creates a folder with its missing parents, and flushes their names. */
export async function makeFolder(path: string): Promise<void> {
  const first = await mkdir(resolve(path), { recursive: true });
  if (first === undefined) return;
  for (let made = resolve(path); made.length >= first.length; made = dirname(made)) await flushFolder(dirname(made));
}
