/** Reads and writes a small file of a session in one go. */
import { TaskError } from '@reelhost/sdk';
import type { IncomingFile, SourceFile, TargetFile } from './session-files.js';

/** @throws TaskError `file_too_large` beyond `limit` bytes */
export async function readWhole(source: SourceFile, limit: number): Promise<Buffer> {
  const file = await source.open();
  try {
    if (file.bytes > limit)
      throw new TaskError('file_too_large', `the file has ${file.bytes} bytes, more than the allowed ${limit}`);
    const content = Buffer.alloc(file.bytes);
    let have = 0;
    while (have < content.length) {
      const { bytesRead } = await file.read(content, have, content.length - have, have);
      if (bytesRead === 0) break;
      have += bytesRead;
    }
    return content.subarray(0, have);
  } finally {
    await file.close();
  }
}

/** Writes a file atomically, so that a reader sees either the old file or the whole new one. */
export async function writeWhole(target: TargetFile, bytes: Buffer): Promise<void> {
  const file = await target.create();
  try {
    await writeAll(file, bytes, 0);
    await file.finish();
  } finally {
    await file.close();
  }
}

export async function writeAll(file: IncomingFile, piece: Buffer, position: number): Promise<void> {
  for (let at = 0; at < piece.length; ) at += (await file.writev([piece.subarray(at)], position + at)).bytesWritten;
}
