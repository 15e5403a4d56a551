/**
 * Runs the worker thread of content-hash.ts. It keeps one hash for each stream, and answers each `update` and `digest`
 * in order.
 */
import { createHash, type Hash } from 'node:crypto';
import { parentPort } from 'node:worker_threads';
import type { HashAnswer, HashOrder } from './content-hash.js';
import { freeMemory } from './free-memory.js';

const hashes = new Map<string, Hash>();

parentPort?.on('message', (order: HashOrder) => {
  switch (order.kind) {
    case 'update': {
      let hash = hashes.get(order.stream);
      if (!hash) {
        hash = createHash('sha256');
        hashes.set(order.stream, hash);
      }
      for (const piece of order.pieces) hash.update(piece);
      freeMemory(order.pieces);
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

function answer(message: HashAnswer): void {
  parentPort?.postMessage(message);
}
