/** Divides a stream into chunks: the frames that each one owns, and the packets that it needs to decode them. */
import { NotChunkable } from './not-chunkable.js';
import type { Packets } from './packets.js';

/** A run of frames that one job encodes. Timestamps are in ticks of the input's time base. */
export interface Chunk {
  readonly index: number;
  /** The timestamp of its first frame. */
  readonly pts: number;
  /** The ticks from each frame to the next. The last frame of the video repeats the gap before it. */
  readonly gaps: readonly number[];
  readonly part: Part;
}

/** The consecutive input packets that a chunk needs to decode its frames. The first packet is a keyframe. */
export interface Part {
  readonly pts: number;
  /** The decoding timestamp of the first packet. Null if that packet is the stream's first keyframe. */
  readonly dts: number | null;
  /**
   * The timestamp of the keyframe before the first packet, as a target for inexact seeks. Null if reading should start
   * at the beginning of the stream.
   */
  readonly previousKeyPts: number | null;
  readonly packets: number;
  readonly bytes: number;
  readonly checksum: number;
  /**
   * False if a packet has no timestamp, as can happen to the second field of an interlaced frame. ffmpeg then invents a
   * timestamp when it copies these packets into a file.
   */
  readonly isTimed: boolean;
}

/**
 * The number of extra packets at the end of a chunk's `Part`, because a decoder may read this many further packets
 * before it outputs a frame.
 */
const TAIL_PACKETS = 16;

/**
 * Returns the first index whose value is at least `wanted`, or `length` if there is none. The values must be sorted.
 */
function lowerBound(length: number, valueAt: (index: number) => number, wanted: number): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (valueAt(middle) < wanted) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The frames and keyframes of a stream. */
export class Timeline {
  readonly frames: Float64Array;
  /** The packet index of each keyframe. */
  readonly #keys: Int32Array;

  /** @throws NotChunkable if timestamps are missing, repeat or jump back */
  constructor(readonly packets: Packets) {
    this.frames = packets.frames();
    if (this.frames.some(Number.isNaN)) throw new NotChunkable('some frames of the input have no timestamp');
    if (this.frames.some((pts, at) => pts === this.frames[at - 1]))
      throw new NotChunkable('timestamps of the input repeat');
    const keys = new Int32Array(packets.length);
    let count = 0;
    for (let at = 0; at < packets.length; at += 1) {
      const isKeyEarly =
        packets.isKey.at(at) && count > 0 && packets.pts.at(at) <= packets.pts.at(keys[count - 1] ?? 0);
      if (isKeyEarly || packets.dts.at(at) < packets.dts.at(at - 1))
        throw new NotChunkable('timestamps of the input jump back');
      keys[count] = at;
      count += packets.isKey.at(at);
    }
    this.#keys = keys.subarray(0, count);
  }

  /** Returns the timestamp of the frame at `index`. An index out of range is clamped to the first or last frame. */
  readonly frame = (index: number): number => this.frames[Math.max(0, Math.min(index, this.frames.length - 1))] ?? 0;

  readonly #keyPts = (key: number): number => this.packets.pts.at(this.#keys[key] ?? -1);

  #keyAtOrBefore(pts: number): number {
    return Math.max(0, lowerBound(this.#keys.length, this.#keyPts, pts + 1) - 1);
  }

  gap(index: number): number {
    const next = Math.min(index + 1, this.frames.length - 1);
    return this.frame(next) - this.frame(next - 1);
  }

  /**
   * Returns the index of each chunk's first frame. A chunk starts at the nearest keyframe within half a chunk of its
   * ideal start, or else between keyframes. Each index is then rounded to a multiple of `step`.
   */
  starts(chunkTicks: number, step: number): number[] {
    const { length } = this.frames;
    const starts = [0];
    for (;;) {
      const wanted = this.frame(starts.at(-1) ?? 0) + chunkTicks;
      const before = this.#keyAtOrBefore(Math.floor(wanted));
      const [nearest = wanted] = [this.#keyPts(before), this.#keyPts(before + 1)]
        .filter((pts) => Math.abs(pts - wanted) <= chunkTicks / 2)
        .sort((a, b) => Math.abs(a - wanted) - Math.abs(b - wanted));
      const steps = Math.round(lowerBound(length, this.frame, nearest) / step);
      const start = Math.max(steps * step, (starts.at(-1) ?? 0) + step);
      // A remainder of less than half a chunk is added to the last chunk.
      if (this.frame(length) - this.frame(start) < chunkTicks / 2) return starts;
      starts.push(start);
    }
  }

  /**
   * Finds the first chunk that starts decoding at a keyframe in the middle of the stream, and returns the packets
   * needed for its first frame. Returns undefined if all chunks decode from the stream's first keyframe.
   */
  firstCut(starts: readonly number[]): Part | undefined {
    const pts = starts.map(this.frame).find((each) => this.#keyAtOrBefore(each) > 0);
    return pts === undefined ? undefined : this.#part(pts, pts);
  }

  /** Builds the chunks. A chunk's packets also cover `before` frames before the chunk and `after` frames after it. */
  chunks(starts: readonly number[], before: number, after: number): Chunk[] {
    return starts.map((start, index) => {
      const end = starts[index + 1] ?? this.frames.length;
      const gaps = Array.from({ length: end - start }, (_, at) => this.gap(start + at));
      const from = index === 0 ? Number.NEGATIVE_INFINITY : this.frame(start - before);
      return { index, pts: this.frame(start), gaps, part: this.#part(from, this.frame(end - 1 + after)) };
    });
  }

  #part(fromPts: number, toPts: number): Part {
    const { packets } = this;
    const key = this.#keyAtOrBefore(fromPts);
    const first = this.#keys[key] ?? 0;
    // Search past the next keyframe, because in an open GOP some frames are stored after it but shown before it.
    let last = (this.#keys[this.#keyAtOrBefore(toPts) + 2] ?? packets.length) - 1;
    while (last > first && !(packets.pts.at(last) <= toPts)) last -= 1;
    const count = Math.min(last + 1 + TAIL_PACKETS, packets.length) - first;
    let [bytes, isTimed] = [0, true];
    for (let at = first; at < first + count; at += 1) {
      bytes += packets.size.at(at);
      isTimed &&= !Number.isNaN(packets.pts.at(at));
    }
    const [pts, dts] = [packets.pts.at(first), packets.dts.at(first)];
    return {
      pts,
      dts: key === 0 ? null : Number.isNaN(dts) ? pts : dts,
      previousKeyPts: key < 2 ? null : this.#keyPts(key - 1),
      packets: count,
      bytes,
      checksum: packets.checksum(first, count, isTimed),
      isTimed,
    };
  }
}
