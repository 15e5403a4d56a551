/** Derives the tracks and durations that an output must have from its input's metadata, where that is reliable. */
import { frameRateOf } from '../plan/frame-rate.js';
import type { Container, Track } from '../plan/step.js';
import { demuxerOf, isEstimated, type Probe, statesDuration } from '../probe/result.js';
import { isCover, numberOf, type Stream, tagOf } from '../probe/streams.js';
import { hasPlaceholderLength, type Tolerance, toleranceOf } from './damage.js';

/** A duration that the output must reach. */
export interface Length {
  /** The duration in seconds, or zero if it is unknown. */
  readonly durationSec: number;
  /**
   * Whether the duration is reliable. If it is not, a healthy input can give a shorter output, so a shorter output
   * alone causes a notice and not an error.
   */
  readonly isFirm: boolean;
  /**
   * The time from the input track's first packet to its last, or zero if unknown. An output that is shorter than
   * `durationSec` but at least this long has lost no packets, so it gets no `shorter` notice.
   */
  readonly packetSpanSec?: number;
}

/** What `verifyOutput` checks. */
export interface Expected extends Length {
  /** The input's name in messages. */
  readonly label: string;
  readonly streams: readonly (Length & { readonly type: string; readonly codec: string })[];
  /** The length of the whole input, if its header states it. Otherwise zero. */
  readonly statedSec: number;
  /** How much shorter or longer the output may be. */
  readonly slackSec: number;
  readonly tolerance: Tolerance;
}

/** The usual minimum tolerance for a duration, which covers the priming and padding of audio codecs. */
export const MIN_SLACK_SEC = 0.25;
/**
 * The tolerance for FLAC, whose header states the exact duration. It is small so that the duration reveals a lost
 * frame, which ffmpeg's log does not distinguish from a harmless tag at the end of the file.
 */
const FLAC_SLACK_SEC = 0.01;
const SLACK_FRAMES = 2;

/** Derives the expectations for an output with these `tracks`. */
export function expectedOf(probe: Probe, tracks: readonly Track[], container: Container): Expected {
  const isFirm = statesDuration(probe) && container !== 'other';
  const video = tracks.find(({ source }) => typeOf(source) === 'video')?.source;
  const rate = video && frameRateOf(probe, video);
  const isKnown = !isEstimated(probe) && !probe.streams.some(hasPlaceholderLength);
  const streams = tracks.map(({ source, codec }) => ({
    type: typeOf(source),
    codec,
    durationSec:
      isKnown && isContinuous(source)
        ? Math.max(0, endOf(probe, source) - Math.max(0, numberOf(source.start_time)))
        : 0,
    // The duration of variable-rate video is unreliable, because its last frame can last for any time, and ffmpeg does
    // not always keep that time.
    isFirm: isFirm && !(source === video && rate?.isVariable),
    packetSpanSec: packetSpanOf(source),
  }));
  const longest = Math.max(0, ...streams.map(({ durationSec }) => durationSec));
  // Use the file's duration only if the output keeps all streams, because it is the duration of the longest stream.
  const isWhole = isKnown && probe.streams.every((stream) => tracks.some(({ source }) => source === stream));
  const whole = numberOf(probe.format.duration) - Math.max(0, numberOf(probe.format.start_time));
  return {
    label: probe.label,
    streams,
    durationSec: longest || (isWhole ? Math.max(0, whole) : 0),
    statedSec:
      isFirm && isKnown && whole > 0
        ? Math.max(numberOf(probe.format.duration), ...probe.streams.map((stream) => endOf(probe, stream)))
        : 0,
    isFirm: streams.every((stream) => stream.isFirm),
    packetSpanSec: Math.max(0, ...streams.map(({ packetSpanSec }) => packetSpanSec)),
    slackSec: Math.max(
      demuxerOf(probe) === 'flac' ? FLAC_SLACK_SEC : MIN_SLACK_SEC,
      rate ? SLACK_FRAMES / numberOf(rate.rate) : 0,
    ),
    tolerance: toleranceOf(probe),
  };
}

/** Returns a stream's `codec_type` from ffprobe, or `cover` for cover art. */
export function typeOf(stream: Stream): string {
  return isCover(stream) ? 'cover' : (stream.codec_type ?? 'unknown');
}

/** When a stream ends, in seconds. Zero if the file does not say. */
export function endOf(probe: Probe, stream: Stream): number {
  const demuxer = demuxerOf(probe);
  if (demuxer === 'matroska') {
    const tagged = (tagOf(stream.tags, 'duration') ?? '')
      .split(':')
      .reduce((sum, part) => sum * 60 + numberOf(part), 0);
    // Cap the tag at the file's duration, because a cut file may keep the original's tag.
    return Math.min(tagged, numberOf(probe.format.duration));
  }
  // Ignore the stream's duration in ASF, FLV and RealMedia, which give each stream the duration of the whole file.
  if (/^(?:asf|flv|rm)$/.test(demuxer) || numberOf(stream.duration) <= 0) return 0;
  // Do not add the start time for a fragmented MP4, because its duration already counts from time zero. Such a file is
  // recognised by its missing frame count.
  if (demuxer === 'mov' && stream.nb_frames === undefined) return numberOf(stream.duration);
  return numberOf(stream.start_time) + numberOf(stream.duration);
}

function isContinuous(stream: Stream): boolean {
  return typeOf(stream) === 'video' || typeOf(stream) === 'audio';
}

/** Returns the seconds from a track's first packet to its last, or zero if the last was not read. */
function packetSpanOf(stream: Stream): number {
  return isContinuous(stream) && stream.lastSec !== undefined
    ? Math.max(0, stream.lastSec - numberOf(stream.start_time))
    : 0;
}
