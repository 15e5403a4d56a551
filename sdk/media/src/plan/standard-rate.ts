/**
 * Chooses the constant frame rate of an editing proxy. Video editors match a proxy to its source by the frame rate, and
 * the rate that ffprobe reports is only a guess.
 */
import type { Probe } from '../probe/result.js';
import { numberOf, type Stream } from '../probe/streams.js';
import { type FrameRate, frameRateOf, JITTER_SEC, sampledGaps } from './frame-rate.js';

/** The rates of cameras and timelines. */
const STANDARD_RATES: readonly string[] = [
  ...[12, 15, 24, 25, 30, 48, 50, 60, 72, 90, 96, 100, 120, 144, 200, 240].map((rate) => `${rate}/1`),
  ...[12, 15, 24, 30, 48, 60, 72, 96, 120, 240].map((rate) => `${rate}000/1001`),
];
/**
 * The relative distance within which a variable frame rate is rounded to a standard rate. ffprobe guesses such a rate
 * in steps of 1/12 fps, which is 0.35 % of 24.
 */
const MAX_DEVIATION = 0.005;
/**
 * The relative distance within which a constant frame rate is rounded to a standard rate. It is small, because such a
 * rate is not ffprobe's guess. It only has to cover a file that states its rate rounded, such as 23.98.
 */
const MAX_ROUNDING = 0.0005;
/** Two rates count as equal up to this relative difference, as Matroska's rounded 19001/317 and 60000/1001 do. */
const SAME_RATE = 1e-5;
/** The share of the sampled frame gaps that must be equal, within `JITTER_SEC`, for the sample to prove a rate. */
const MIN_EVEN_SHARE = 0.8;
/** The precision of the times that ffprobe prints, which it rounds to microseconds. */
const PRINTED_SEC = 2e-6;

/**
 * Returns the standard frame rate that the stream's timestamps prove or that is very near its own rate. If there is
 * none, it returns the stream's own rate.
 */
export function standardRateOf(probe: Probe, stream: Stream, isInterlaced: boolean): FrameRate {
  const found = frameRateOf(probe, stream);
  const nominal = numberOf(found.rate);
  const near = nearest(STANDARD_RATES, nominal);
  const guess = deviation(near, nominal) <= (found.isVariable ? MAX_DEVIATION : MAX_ROUNDING) ? near : found.rate;
  const fitting = provenRates(sampledGaps(probe), numberOf(stream.avg_frame_rate));
  // Ignore twice the stated rate for interlaced video, because field-coded H.264 has two packets for each frame.
  const proven = fitting.filter((rate) => !isInterlaced || deviation(rate, 2 * nominal) > MAX_DEVIATION);
  const rate = proven.length === 0 ? guess : nearest(proven, nominal);
  return { ...found, rate, isVariable: found.isVariable || deviation(rate, nominal) > SAME_RATE };
}

/**
 * Returns the standard rates that match the gaps between the sampled frames. It leaves out irregular gaps, because a
 * single one, as between joined clips, can make ffprobe guess twice the real rate.
 */
function provenRates(gaps: readonly number[], averageFps: number): string[] {
  const median = [...gaps].sort((a, b) => a - b)[gaps.length >> 1] ?? 0;
  const even = gaps.filter((gap) => Math.abs(gap - median) <= JITTER_SEC);
  if (median <= 0 || even.length < MIN_EVEN_SHARE * gaps.length) return [];
  const totalSec = even.reduce((sum, gap) => sum + gap, 0);
  const measured = even.length / totalSec;
  // Trust no sampled rate below the file's average. The sample covers only the start, and later frames may come faster.
  if (averageFps > measured * (1 + 2 * MAX_DEVIATION)) return [];
  // Allow one rounding error for each run of evenly spaced frames, because the errors within a run cancel out.
  const runs = gaps.length - even.length + 1;
  const errorSec = runs * (Math.max(...even) - Math.min(...even) + PRINTED_SEC);
  return STANDARD_RATES.filter((rate) => deviation(rate, measured) <= Math.min(MAX_DEVIATION, errorSec / totalSec));
}

function nearest(rates: readonly string[], fps: number): string {
  return rates.reduce((best, rate) => (deviation(rate, fps) < deviation(best, fps) ? rate : best));
}

function deviation(rate: string, fps: number): number {
  return Math.abs(numberOf(rate) / fps - 1);
}
