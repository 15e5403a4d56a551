/** Provides reusable memory blocks for files that are read, passed on and checked in one pass. */

/**
 * The size of a block. Blocks of 4 MiB take a seventh less CPU time than blocks of 1 MiB, and 8 MiB save nothing more.
 */
export const BLOCK_BYTES = 4 << 20;
/** The number of blocks for each file. One block is filled while the others are being passed on and hashed. */
const BLOCKS = 3;

/**
 * Memory that the data's consumer, such as a socket, and the hash thread read at the same time. `free` resolves when
 * both have finished.
 */
export interface Block {
  memory: Buffer;
  free: Promise<unknown>;
}

/** Blocks are reused, because the garbage collector does not count shared memory, and would let it pile up. */
const idle: Block[][] = [];

export function takeBlocks(): Block[] {
  const newBlock = (): Block => ({ memory: Buffer.from(new SharedArrayBuffer(BLOCK_BYTES)), free: Promise.resolve() });
  return idle.pop() ?? Array.from({ length: BLOCKS }, newBlock);
}

/** Returns blocks to the pool. None of them may still be in use. */
export function giveBackBlocks(blocks: Block[]): void {
  idle.push(blocks);
}
