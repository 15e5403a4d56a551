/** Compares the content of two files. It follows no link. */
import { constants, type FileHandle, open } from 'node:fs/promises';

/** Large buffers for thousands of small files would keep the garbage collector busy. */
const FIRST_BYTES = 4 * 1024;
const COMPARED_BYTES = 256 * 1024;

/** Whether two files have the same content. A file that cannot be opened counts as different. */
export async function haveSameBytes(first: string | Buffer, second: string | Buffer): Promise<boolean> {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const [one, other] = await Promise.all([first, second].map((path) => open(path, flags).catch(() => undefined)));
  try {
    if (one === undefined || other === undefined) return false;
    for (let bytes = FIRST_BYTES; ; ) {
      const [ours, theirs] = await Promise.all([nextBytes(one, bytes), nextBytes(other, bytes)]);
      if (!ours.equals(theirs)) return false;
      if (ours.length === 0) return true;
      if (ours.length === bytes) bytes = COMPARED_BYTES;
    }
  } finally {
    await Promise.all([one?.close(), other?.close()]);
  }
}

async function nextBytes(file: FileHandle, bytes: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.allocUnsafe(bytes) });
  return buffer.subarray(0, bytesRead);
}
