/** Computes the times of output frames, in seconds. Each derives from whole ticks, so no error accumulates. */
import { numberOf } from '@reelhost/media';
import type { Chunk } from './boundaries.js';
import type { ChunkPlan } from './plan.js';

/** The time of the video's first frame. */
export function videoStartSec({ chunks, timeBase, zeroSec, fillsGrid }: ChunkPlan): number {
  return fillsGrid ? 0 : (chunks[0]?.pts ?? 0) * numberOf(timeBase) - zeroSec;
}

export function onGrid({ grid }: ChunkPlan, seconds: number): number {
  return grid === null ? seconds : Math.round(seconds / numberOf(grid)) * numberOf(grid);
}

/** The time from the video's first frame to this timestamp of the input. */
export function elapsedSec(plan: ChunkPlan, pts: number): number {
  const [ticks, tickSec] = [pts - (plan.chunks[0]?.pts ?? 0), numberOf(plan.timeBase)];
  return onGrid(plan, plan.fillsGrid && ticks > 0 ? pts * tickSec - plan.zeroSec : ticks * tickSec);
}

/** Yields, for each frame that these chunks must produce, the seconds since the video's first frame. */
export function* frameTimes(plan: ChunkPlan, chunks: readonly Chunk[]): Generator<number> {
  for (const chunk of chunks) {
    let { pts, gaps } = chunk;
    if (plan.fillsGrid) {
      const [startSec, periodSec] = [elapsedSec(plan, pts), numberOf(plan.grid ?? undefined)];
      yield* Array.from({ length: frameCount(plan, chunk) }, (_, at) => startSec + at * periodSec);
      continue;
    }
    for (const gap of gaps) {
      yield elapsedSec(plan, pts);
      if (plan.doublesFrames) yield elapsedSec(plan, pts + gap / 2);
      pts += gap;
    }
  }
}

/** How many frames a chunk has when it is encoded. With `repeatsLastFrame`, the last chunk may have more. */
export function frameCount(plan: ChunkPlan, { index, pts, gaps }: Chunk): number {
  if (!plan.fillsGrid) return gaps.length * (plan.doublesFrames ? 2 : 1);
  const end = plan.chunks[index + 1]?.pts ?? gaps.slice(0, -1).reduce((sum, gap) => sum + gap, pts);
  return Math.round((elapsedSec(plan, end) - elapsedSec(plan, pts)) / numberOf(plan.grid ?? undefined));
}

export function chunkDurationSec({ timeBase }: ChunkPlan, { gaps }: Chunk): number {
  return gaps.reduce((sum, gap) => sum + gap, 0) * numberOf(timeBase);
}
