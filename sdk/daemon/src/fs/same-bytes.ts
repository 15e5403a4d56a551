/** Compares the content of two files. It follows no link. */
import { constants, type FileHandle, open } from 'node:fs/promises';

const COMPARED_BYTES = 256 * 1024;

/** Whether two files have the same content. A file that cannot be opened counts as different. */
export async function haveSameBytes(first: string | Buffer, second: string | Buffer): Promise<boolean> {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const [one, other] = await Promise.all([first, second].map((path) => open(path, flags).catch(() => undefined)));
  try {
    if (one === undefined || other === undefined) return false;
    for (;;) {
      const [ours, theirs] = await Promise.all([nextBytes(one), nextBytes(other)]);
      if (!ours.equals(theirs)) return false;
      if (ours.length === 0) return true;
    }
  } finally {
    await Promise.all([one?.close(), other?.close()]);
  }
}

async function nextBytes(file: FileHandle): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.allocUnsafe(COMPARED_BYTES) });
  return buffer.subarray(0, bytesRead);
}
