/**
 * Plans frame timing. The frame rate that a container states is not trusted, because it can be just the resolution of
 * the timestamps: browser recordings state 1000 frames a second.
 */
import { type Capabilities, frameSyncOption } from '../capabilities.js';
import type { Probe } from '../probe/result.js';
import { numberOf, type Stream } from '../probe/streams.js';
import type { Step } from './step.js';

/**
 * How the output is timed. `exact` keeps every timestamp, and `constant` converts to a constant rate. `playable` keeps
 * the timestamps too, but converts to a constant rate if the stated rate is not credible. From such a rate, the encoder
 * would derive a codec level that playback devices refuse.
 */
export type Timing = 'exact' | 'constant' | 'playable';

/** The frame rate of a stream. */
export interface FrameRate {
  /**
   * The frame rate as a fraction, such as `30000/1001`. It is the rate that the file states or, if that is not
   * credible, one of 24, 25, 30, 50 and 60, chosen by the measured rate.
   */
  readonly rate: string;
  readonly isCredible: boolean;
  readonly isVariable: boolean;
}

const USUAL_RATES: readonly number[] = [24, 25, 30, 50, 60];
/** A stated frame rate above this value is believed only if the sampled frames confirm it. */
const MAX_UNPROVEN_FPS = 61;
/** The tolerated variation between frame gaps. Matroska and FLV round timestamps to milliseconds. */
export const JITTER_SEC = 0.0021;
/**
 * The maximum number of frames that B-frames can reorder. Packets are sampled in decoding order, so a sample that is
 * sorted by display time may have gaps among this many frames at its end.
 */
export const MAX_REORDERED = 16;

/** Returns a stream's frame rate, after comparing the rate that the container states with the sampled timestamps. */
export function frameRateOf(probe: Probe, stream: Stream): FrameRate {
  const gaps = sampledGaps(probe);
  const average = numberOf(stream.avg_frame_rate);
  const spanSec = gaps.reduce((sum, gap) => sum + gap, 0);
  const measured = spanSec > 0 ? gaps.length / spanSec : average;
  const isUneven = Math.max(...gaps) - Math.min(...gaps) > JITTER_SEC;
  // Use the average rate if the stated rate is twice as high, because H.264 and MPEG-2 may state fields per second.
  const countsFields = Math.abs(numberOf(stream.r_frame_rate) - 2 * average) < 0.01;
  const stated = (countsFields ? stream.avg_frame_rate : stream.r_frame_rate) ?? '';
  const nominal = numberOf(stated);
  if (nominal > 0 && (nominal <= MAX_UNPROVEN_FPS || nominal < 1.2 * measured)) {
    const isVariable = isUneven || (average > 0 && Math.abs(average / nominal - 1) > 0.002);
    return { rate: stated, isCredible: true, isVariable };
  }
  const usual = USUAL_RATES.find((rate) => rate >= measured * 0.9 && (rate >= 30 || Math.abs(rate - measured) < 0.5));
  return { rate: `${usual ?? 60}/1`, isCredible: false, isVariable: true };
}

/** The seconds from each of the first frames to the next. */
export function sampledGaps({ packets }: Probe): number[] {
  const all = packets.map(({ pts_time }) => Number(pts_time)).sort((a, b) => a - b);
  const times = all.some(Number.isNaN) ? [] : all.slice(0, Math.max(MAX_REORDERED, all.length - MAX_REORDERED));
  return times.slice(1).map((time, at) => time - (times[at] ?? 0));
}

/**
 * Plans the frame timing. It always sets the sync mode, whose default differs between ffmpeg releases. `lateSec` is
 * when the video starts in its file.
 */
export function planTiming(
  { rate, isCredible, isVariable }: FrameRate,
  timing: Timing,
  lateSec: number,
  capabilities: Capabilities,
): Step {
  const sync = frameSyncOption(capabilities);
  if (timing === 'constant' && !isVariable) {
    // Avoid the mode `cfr`, which would fill the time before a late-starting video with copies of its first frame.
    return { filters: [`fps=${rate}${roundingFor(lateSec * numberOf(rate))}`], options: [sync, 'passthrough'] };
  }
  if (timing === 'constant' || (timing === 'playable' && !isCredible)) {
    const message = `the variable frame rate is converted to a constant ${Number(numberOf(rate).toFixed(3))} fps`;
    // Add the `fps` filter, because before ffmpeg 7 `cfr` alone shows the frame after a pause too early, and repeats
    // the last frame.
    return {
      filters: [`fps=${rate}:eof_action=pass`],
      options: [sync, 'cfr', '-r', rate],
      notices: [{ code: 'frame_rate', message }],
    };
  }
  // Set a fine time base for a variable rate or `exact` timing. The default time base is one frame's duration, so
  // ffmpeg would drop frames that are closer together than that.
  return { options: [sync, 'vfr', ...(isVariable || timing === 'exact' ? ['-enc_time_base:v', '1/90000'] : [])] };
}

/**
 * Returns the `round` option of the `fps` filter for a video that starts `lateFrames` frames into its file. If its
 * timestamps lie about midway between the output's frame times, all must be rounded in the same direction. Otherwise
 * jitter would drop some frames and repeat others.
 */
function roundingFor(lateFrames: number): string {
  const phase = lateFrames - Math.floor(lateFrames);
  if (phase < 0.25 || phase > 0.75) return '';
  return phase < 0.5 ? ':round=down' : ':round=up';
}
