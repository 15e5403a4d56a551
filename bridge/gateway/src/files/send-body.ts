/**
 * Sends a stored file through one reused buffer. A read stream would allocate a buffer for each read, and their garbage
 * collection costs the gateway as much CPU time as the transfer.
 */
import type { FileHandle } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { finished } from 'node:stream/promises';

const BUFFER_BYTES = 512 * 1024;

/** Sends the bytes from `start` to just before `end`, and ends the response. Rejects if the connection breaks. */
export async function sendBody(file: FileHandle, start: number, end: number, response: ServerResponse): Promise<void> {
  const buffer = Buffer.allocUnsafeSlow(Math.min(BUFFER_BYTES, end - start));
  let goOn = (): void => undefined;
  // Watch for the end of the response too, because Node never calls back a write to a destroyed socket.
  const sent = finished(response);
  sent.catch(() => goOn());
  for (let at = start; at < end && !response.destroyed; ) {
    const { bytesRead } = await file.read(buffer, 0, Math.min(buffer.length, end - at), at);
    if (bytesRead === 0) throw new Error('the stored file has become shorter');
    at += bytesRead;
    await new Promise<void>((resolve) => {
      goOn = resolve;
      response.write(buffer.subarray(0, bytesRead), () => resolve());
    });
  }
  response.end();
  await sent;
}
