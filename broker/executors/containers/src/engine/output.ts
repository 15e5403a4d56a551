/**
 * Separates a container's stdout and stderr. Both arrive on one stream, in frames with a kind, a length and the bytes.
 * Frames are passed on in pieces, so a large announced length costs no memory.
 */
import type { Readable } from 'node:stream';

/** What a program wrote. */
export interface Output {
  readonly from: 'stdout' | 'stderr';
  readonly bytes: Buffer;
}

const HEADER_BYTES = 8;
const KINDS: readonly (Output['from'] | undefined)[] = ['stdout', 'stdout', 'stderr'];

/** Yields the output until the stream ends. @throws Error if the engine sends an unknown kind of frame */
export async function* outputs(stream: Readable): AsyncGenerator<Output> {
  let header = Buffer.alloc(0);
  let from: Output['from'] = 'stdout';
  let left = 0;
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    for (let at = 0; at < chunk.length; ) {
      if (left > 0) {
        const bytes = chunk.subarray(at, at + left);
        at += bytes.length;
        left -= bytes.length;
        yield { from, bytes };
        continue;
      }
      const part = chunk.subarray(at, at + HEADER_BYTES - header.length);
      header = Buffer.concat([header, part]);
      at += part.length;
      if (header.length < HEADER_BYTES) continue;
      const kind = KINDS[header.readUInt8(0)];
      if (kind === undefined) throw new Error('the container engine sent output in an unknown format');
      from = kind;
      left = header.readUInt32BE(4);
      header = Buffer.alloc(0);
    }
  }
}
