/**
 * Runs the worker thread of content-hash.ts. It keeps one hash for each stream, and answers each `update` and `digest`
 * in order.
 */
import { createHash, type Hash } from 'node:crypto';
import { MessageChannel, parentPort } from 'node:worker_threads';
import type { HashAnswer, HashOrder } from './content-hash.js';

const hashes = new Map<string, Hash>();
/**
 * A port that frees hashed buffers: memory that is transferred to a closed port is freed at once. The garbage collector
 * would free those buffers only after 64 MiB had piled up.
 */
const { port1: closedPort } = new MessageChannel();
closedPort.close();

parentPort?.on('message', (order: HashOrder) => {
  switch (order.kind) {
    case 'update': {
      let hash = hashes.get(order.stream);
      if (!hash) {
        hash = createHash('sha256');
        hashes.set(order.stream, hash);
      }
      for (const piece of order.pieces) hash.update(piece);
      closedPort.postMessage(undefined, order.pieces.map(({ buffer }) => buffer).filter(isOwn));
      answer({ kind: 'hashed', stream: order.stream });
      return;
    }
    case 'digest': {
      const hash = hashes.get(order.stream) ?? createHash('sha256');
      hashes.delete(order.stream);
      answer({ kind: 'digest', stream: order.stream, hex: hash.digest('hex') });
      return;
    }
    case 'abandon':
      hashes.delete(order.stream);
      return;
  }
});

function isOwn(memory: ArrayBufferLike): memory is ArrayBuffer {
  return memory instanceof ArrayBuffer;
}

function answer(message: HashAnswer): void {
  parentPort?.postMessage(message);
}
