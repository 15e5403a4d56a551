/**
 * Writes the body of an upload into a file. The file is flushed on the way, so that little is left to flush after the last
 * byte, when a runner waits only two minutes for the answer. Those flushes run beside the writes, which wait only for a
 * disk that is slower than the line.
 */
import { createHash } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { FileError } from './file-store.js';

const FLUSH_EVERY_BYTES = 32 * 1024 ** 2;

/**
 * Writes `bytes` bytes, flushes them and returns their SHA-256. The client's `stalledAfterMs` run only while it is the one
 * that is waited for, so this leaves the socket without a timeout. After an error of the disk the request can still be answered.
 * @throws if the disk fails, or the connection breaks before the last byte
 */
export async function receiveBody(
  request: IncomingMessage,
  file: FileHandle,
  bytes: number,
  stalledAfterMs: number,
): Promise<string> {
  const { socket } = request;
  const hash = createHash('sha256');
  let done = 0;
  let flushedBytes = 0;
  let flush = Promise.resolve();
  socket.setTimeout(stalledAfterMs);
  // By default, leaving the loop destroys the request and sets its `socket` to null.
  for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    socket.setTimeout(0);
    hash.update(chunk);
    for (let at = 0; at < chunk.length; ) at += (await file.write(chunk, at)).bytesWritten;
    done += chunk.length;
    if (done - flushedBytes >= FLUSH_EVERY_BYTES) {
      // The kernel reports lost data only once, so the outcome of every flush counts.
      await flush;
      flush = file.sync();
      flush.catch(() => undefined);
      flushedBytes = done;
    }
    socket.setTimeout(stalledAfterMs);
  }
  socket.setTimeout(0);
  if (done !== bytes) throw new FileError('bad_request', 'the upload was cut off');
  await flush;
  await file.sync();
  return hash.digest('hex');
}
