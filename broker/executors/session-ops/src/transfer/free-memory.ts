/** Frees buffers at once. The garbage collector would free them only after up to 64 MiB had piled up. */
import { MessageChannel } from 'node:worker_threads';

/** Memory that is transferred to a closed port is freed. */
const { port1: closedPort } = new MessageChannel();
closedPort.close();

/** Empties the pieces. It spares shared memory, and a piece that is only a part of its buffer. */
export function freeMemory(pieces: readonly Uint8Array[]): void {
  const owned = pieces.flatMap(({ buffer, byteLength }) =>
    buffer instanceof ArrayBuffer && buffer.byteLength === byteLength ? [buffer] : [],
  );
  closedPort.postMessage(undefined, owned);
}
