/**
 * Writes the body of an upload to a file. The file is flushed periodically, so that the final flush is short: after its
 * last byte, a runner waits only two minutes for the response. The flushes run alongside the writes, which wait only if
 * the disk is slower than the network.
 */
import { createHash } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { FileError } from './file-store.js';

const FLUSH_EVERY_BYTES = 32 * 1024 ** 2;

/**
 * Writes the request's body, which must be `bytes` long, to `file`, flushes it and returns its SHA-256. The timeout
 * `stalledAfterMs` applies only while waiting for the client, and the socket has no timeout when this returns. A disk
 * error leaves the connection open, so the caller can still respond.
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
  // Keep the request open if a disk error leaves the loop, so that the caller can respond. By default, the iterator
  // would destroy the request and set its `socket` to null.
  for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    socket.setTimeout(0);
    hash.update(chunk);
    for (let at = 0; at < chunk.length; ) at += (await file.write(chunk, at)).bytesWritten;
    done += chunk.length;
    if (done - flushedBytes >= FLUSH_EVERY_BYTES) {
      // Await the previous flush, because the kernel reports a write error only once, and a later flush would succeed.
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
