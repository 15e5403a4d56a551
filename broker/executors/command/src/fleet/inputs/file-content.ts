/**
 * Reads a job's single input file for its upload. If the bytes that were read may mix two versions of the file, the
 * last ones are withheld, so that the upload cannot complete.
 */
import { createHash } from 'node:crypto';
import { constants, type FileHandle, open } from 'node:fs/promises';
import { inputChanged, readError } from '../../files/input-scan.js';
import { CHUNK_BYTES, type PackedFile, versionOf } from './pack-content.js';

export interface SingleFile extends PackedFile {
  /**
   * The file's first and last bytes. If the file is longer when its upload starts, they show whether it was only
   * appended to or was rewritten. A change between the two ends then goes undetected.
   */
  readonly edges: Buffer;
}

/** The flags for opening the input without blocking, because a FIFO may have replaced the file. */
const READING = constants.O_RDONLY | constants.O_NONBLOCK;

export async function singleFileAt(real: string): Promise<SingleFile> {
  const handle = await open(real, READING);
  try {
    const stats = await handle.stat({ bigint: true });
    return { real, stats, edges: await edgesOf(handle, Number(stats.size)) };
  } finally {
    await handle.close();
  }
}

/**
 * Yields the file's bytes, and fails if they changed during the read. Renaming another file over it, appending to it or
 * changing its mode does not affect those bytes, so the read still succeeds.
 * @param onChange called if the file has changed in a way that leaves the read intact
 * @throws TaskError `input_changed`, `invalid_args`, `file_error`
 */
export async function* readUntorn(file: SingleFile, onChange: () => void): AsyncGenerator<Uint8Array> {
  let handle: FileHandle | undefined;
  try {
    handle = await open(file.real, READING);
    if (!(await fitsItsSize(handle, file))) throw inputChanged(file.real);
    const sent = createHash('sha256');
    let held: Uint8Array | undefined;
    for await (const chunk of chunksOf(handle, file)) {
      sent.update(chunk);
      if (held !== undefined) yield held;
      held = chunk;
    }
    if (versionOf({ real: file.real, stats: await handle.stat({ bigint: true }) }) !== versionOf(file)) {
      const now = createHash('sha256');
      for await (const chunk of chunksOf(handle, file)) now.update(chunk);
      if (now.digest('hex') !== sent.digest('hex')) throw inputChanged(file.real);
      onChange();
    }
    if (held !== undefined) yield held;
  } catch (error) {
    throw readError(file.real, error);
  } finally {
    await handle?.close();
  }
}

/**
 * Whether the file still has its recorded size, or has only been appended to. The upload sends exactly the recorded
 * number of bytes, so a file that was rewritten with longer content would be cut off.
 */
async function fitsItsSize(handle: FileHandle, { stats, edges }: SingleFile): Promise<boolean> {
  const { ino, size } = await handle.stat({ bigint: true });
  // A file with a new inode may differ anywhere, so it counts as appended to only if `edges` holds the whole old file.
  const mayHaveGrown = ino === stats.ino || stats.size <= CHUNK_BYTES;
  return size === stats.size || (mayHaveGrown && edges.equals(await edgesOf(handle, Number(stats.size))));
}

/**
 * Reads both ends of the file's first `size` bytes. The start is needed because formats such as WAV and SQLite update a
 * length in their header when they grow, so their growth is not a plain append.
 */
async function edgesOf(handle: FileHandle, size: number): Promise<Buffer> {
  return Buffer.concat([await bytesBefore(handle, Math.min(size, CHUNK_BYTES)), await bytesBefore(handle, size)]);
}

async function bytesBefore(handle: FileHandle, position: number): Promise<Buffer> {
  const length = Math.min(position, CHUNK_BYTES);
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), 0, length, position - length);
  return buffer.subarray(0, bytesRead);
}

async function* chunksOf(handle: FileHandle, { real, stats }: PackedFile): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < stats.size; ) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, Number(stats.size) - at));
    const { bytesRead } = await handle.read(chunk, 0, chunk.length, at);
    if (bytesRead === 0) throw inputChanged(real);
    at += bytesRead;
    yield chunk.subarray(0, bytesRead);
  }
}
