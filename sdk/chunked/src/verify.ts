/** Compares each file with the plan, because ffmpeg exits with 0 even when it loses frames. */
import { numberOf } from '@reelhost/media';
import type { Chunk } from './boundaries.js';
import { elapsedSec, frameCount, frameTimes } from './clock.js';
import { NotChunkable } from './not-chunkable.js';
import { listPackets, type Packets, type StreamingFfprobe } from './packets.js';
import type { ChunkPlan } from './plan.js';

const CHUNK_TOLERANCE_SEC = 0.000_05;
/** The allowed timing error in the output. Matroska rounds all frame times, including the first, to milliseconds. */
const OUTPUT_TOLERANCE_SEC = 0.001_001;

/**
 * Reads the end of the input again, and checks that no frames follow the plan's last one. ffprobe silently treats a
 * read error as the end of the file, and a plan made from such a packet list would omit the rest of the video.
 * @throws NotChunkable
 */
export async function verifyPlannedEnd(plan: ChunkPlan, input: string, ffprobe: StreamingFfprobe): Promise<void> {
  const { pts, gaps, part } = plan.chunks.at(-1) as Chunk;
  const fromSec = part.pts * numberOf(plan.timeBase);
  const packets = await listPackets(ffprobe, input, { stream: plan.videoIndex, demuxer: plan.demuxer, fromSec });
  // Put the limit a quarter of a frame before the planned end, so that neither a rounded timestamp nor the second field
  // of the last frame counts as a further frame.
  const end = gaps.reduce((sum, gap) => sum + gap, pts) - (gaps.at(-1) ?? 0) / 4;
  if (packets.frames().some((each) => each > end))
    throw new NotChunkable('ffprobe stopped before the end of the input, as it does after a read error');
}

/**
 * Checks that the file written by the command from `cutArgv` has the chunk's planned input packets.
 * @returns the `partShiftSec` for `encodeArgv`
 * @throws NotChunkable
 */
export async function verifyPart(
  plan: ChunkPlan,
  { index, part }: Chunk,
  file: string,
  ffprobe: StreamingFfprobe,
): Promise<number> {
  const packets = await listPackets(ffprobe, file);
  if (packets.length !== part.packets || packets.checksum(0, packets.length, part.isTimed) !== part.checksum) {
    throw new NotChunkable(`part ${index + 1} of the input cannot be cut exactly`);
  }
  return packets.pts.at(0) * packets.tickSec - part.pts * numberOf(plan.timeBase);
}

/** Checks an encoded chunk's frames and their times. @returns its codec header, for comparison @throws NotChunkable */
export async function verifyChunk(
  plan: ChunkPlan,
  chunk: Chunk,
  file: string,
  ffprobe: StreamingFfprobe,
): Promise<string> {
  const packets = await listPackets(ffprobe, file, { hashesHeader: true });
  expectFrames(`chunk ${chunk.index + 1}`, packets, plan, [chunk], CHUNK_TOLERANCE_SEC);
  return packets.header;
}

/** Checks the time of every frame in the output. @throws NotChunkable */
export async function verifyJoined(plan: ChunkPlan, file: string, ffprobe: StreamingFfprobe): Promise<void> {
  const packets = await listPackets(ffprobe, file, { stream: plan.tracks.findIndex(({ from }) => from === 'chunks') });
  expectFrames('the joined video', packets, plan, plan.chunks, OUTPUT_TOLERANCE_SEC);
}

function expectFrames(
  what: string,
  packets: Packets,
  plan: ChunkPlan,
  chunks: readonly Chunk[],
  toleranceSec: number,
): void {
  const frames = packets.frames();
  const planned = chunks.reduce((sum, chunk) => sum + frameCount(plan, chunk), 0);
  const mayHaveMore = plan.repeatsLastFrame && chunks.at(-1)?.index === plan.chunks.length - 1;
  if (mayHaveMore ? frames.length < planned : frames.length !== planned)
    throw new NotChunkable(`${what} has ${frames.length} frames instead of ${planned}`);
  const startSec = elapsedSec(plan, chunks[0]?.pts ?? 0);
  let at = 0;
  for (const time of frameTimes(plan, chunks)) {
    const errorSec = Math.abs(((frames[at] ?? 0) - (frames[0] ?? 0)) * packets.tickSec - (time - startSec));
    at += 1;
    if (!(errorSec <= toleranceSec))
      throw new NotChunkable(`frame ${at} of ${what} is ${(errorSec * 1_000).toFixed(2)} ms off`);
  }
}
