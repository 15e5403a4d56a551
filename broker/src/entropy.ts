/** Provides the core with the current time, random ids and random numbers. */

import { randomBytes, randomInt } from 'node:crypto';
import { awakeClock } from '@reelhost/protocol/internal';
import type { Entropy, Moment } from './core/index.js';

/** Random bytes are drawn in blocks of this size, so that one call serves hundreds of ids. */
const BLOCK_BYTES = 7168;

function randomText(encoding: 'hex' | 'base64url'): (length: number) => string {
  let block = '';
  let at = 0;
  return (length) => {
    if (at + length > block.length) {
      block = randomBytes(BLOCK_BYTES).toString(encoding);
      at = 0;
    }
    at += length;
    return block.slice(at - length, at);
  };
}

export class SystemEntropy implements Entropy {
  readonly #digits = randomText('hex');
  readonly #letters = randomText('base64url');
  #ms = 0;
  #time = '';
  #count = 0;

  /**
   * Returns a new job id: 48 bits of UTC ms, a 24-bit counter and 56 random bits, much like a UUID of version 7. Ids
   * rise with time, so they are appended to the journal's index. Random ids would dirty another page for each job.
   */
  jobId(): string {
    this.#count = (this.#count + 1) & 0xffffff;
    const now = Date.now();
    if (now !== this.#ms) {
      this.#ms = now;
      this.#time = now.toString(16).padStart(12, '0');
    }
    // Pad the counter to six hex digits by adding a leading digit and slicing it off.
    return this.#time + (0x1000000 + this.#count).toString(16).slice(1) + this.#digits(14);
  }

  token(): string {
    return this.#letters(24);
  }

  upTo(max: number): number {
    return max <= 0 ? 0 : randomInt(max + 1);
  }
}

export function now(): Moment {
  return { wall: Date.now(), mono: awakeClock.now() };
}
