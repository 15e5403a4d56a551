/** The times of frames in the output, in seconds. Each derives from whole ticks, so no error accumulates. */
import { numberOf } from '@reelhost/media';
import type { Chunk } from './boundaries.js';
import type { ChunkPlan } from './plan.js';

/** The time of the video's first frame. */
export function videoStartSec({ chunks, timeBase, zeroSec }: ChunkPlan): number {
  return (chunks[0]?.pts ?? 0) * numberOf(timeBase) - zeroSec;
}

export function onGrid({ grid }: ChunkPlan, seconds: number): number {
  return grid === null ? seconds : Math.round(seconds / numberOf(grid)) * numberOf(grid);
}

/** The time from the video's first frame to this timestamp of the input. */
export function elapsedSec(plan: ChunkPlan, pts: number): number {
  return onGrid(plan, (pts - (plan.chunks[0]?.pts ?? 0)) * numberOf(plan.timeBase));
}

/** {@link elapsedSec} of each frame that these chunks must produce. */
export function* frameTimes(plan: ChunkPlan, chunks: readonly Chunk[]): Generator<number> {
  for (let { pts, gaps } of chunks) {
    for (const gap of gaps) {
      yield elapsedSec(plan, pts);
      if (plan.doublesFrames) yield elapsedSec(plan, pts + gap / 2);
      pts += gap;
    }
  }
}

/** How many frames a chunk has when it is encoded. */
export function frameCount({ doublesFrames }: ChunkPlan, { gaps }: Chunk): number {
  return gaps.length * (doublesFrames ? 2 : 1);
}

export function chunkDurationSec({ timeBase }: ChunkPlan, { gaps }: Chunk): number {
  return gaps.reduce((sum, gap) => sum + gap, 0) * numberOf(timeBase);
}
