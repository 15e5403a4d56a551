/**
 * Recognises truncated and damaged inputs. ffmpeg exits with 0 for them, and its log is the only evidence. It also logs
 * errors for many healthy files, so only known signs of lost data count.
 */
import { MediaError } from '../media-error.js';
import type { Notice } from '../notice.js';
import { demuxerOf, isEstimated, leadInOf, type Probe } from '../probe/result.js';
import { mainVideo, numberOf, printable, type Stream, tracksOf } from '../probe/streams.js';

/**
 * The errors that ffmpeg logs even for a healthy file of the input's kind, and that therefore do not count as damage.
 */
export interface Tolerance {
  readonly undecodablePackets: number;
  readonly corruptPackets: boolean;
  /**
   * When to tolerate a Matroska file that ends in the middle of a block, as live recordings often do. It is `always` if
   * the file states no duration. Otherwise it is `if_reached`: only if the output reaches the stated duration.
   */
  readonly partialBlock?: 'always' | 'if_reached';
}

/** The first line of ffmpeg's log for each kind of fault in the input, without the line's prefixes. */
export interface Complaints {
  readonly truncation: string | undefined;
  /** The line about a Matroska file that ends within a block, if {@link Tolerance} allows that. */
  readonly partialBlock?: string | undefined;
  readonly damage: string | undefined;
  readonly error: string | undefined;
}

const TRUNCATED = /partial file$|File ended prematurely|Read error at pos/;
const PARTIAL_BLOCK = /^File ended prematurely/;
const DAMAGED =
  /corrupt decoded frame|error while decoding MB|^concealing \d|tex damaged|Invalid NAL unit size|PES packet size mismatch|EBML number|exceeds containing master|CRC (?:mismatch|error)|cu_qp_delta -?\d{1,9} is outside|CABAC_MAX_BIN|Error during demuxing|Input\/output error/;
const CORRUPT_PACKET = /corrupt input packet|^Packet corrupt/;
const UNDECODABLE = /^(?:Error while decoding stream|Error submitting packet to decoder|Decoding error)/;
const LEVEL = /^((?:\[[^\]\n]{1,120}\] ){0,3}?)\[(info|warning|error|fatal)\] /;
/**
 * Matches the formats that can be cut and joined at any byte, which leaves a partial audio frame or a tag at each end.
 */
const BYTE_STREAM = /^(?:mpeg|mpegts|avi|mp3|flac|aac|e?ac3|dts)$/;
const TS_PACKET_BYTES: readonly number[] = [188, 192, 204];

/**
 * Detects a truncated AVI, MPEG-TS or WAV file before the encode. Checking the output's duration would miss it, because
 * ffprobe reports only the duration of the data that is left.
 */
export function truncationOf(probe: Probe): MediaError | undefined {
  const { label, streams, format, packets } = probe;
  const demuxer = demuxerOf(probe);
  const video = mainVideo(streams);
  if (demuxer === 'avi' && video !== undefined && !hasPlaceholderLength(video)) {
    const announced = numberOf(`${video.nb_frames}/${numberOf(video.avg_frame_rate)}`);
    const present = numberOf(video.duration);
    if (present > 0 && present < 0.95 * announced)
      return incomplete(label, `it ends after ${partOf(present, announced)}`);
  }
  if (demuxer === 'mpegts') {
    const sizes = [0, numberOf(packets.findLast(({ pos }) => pos)?.pos)].map((start) => numberOf(format.size) - start);
    const isAligned = TS_PACKET_BYTES.some((bytes) => sizes.some((size) => size % bytes === 0));
    if (!isAligned) return incomplete(label, 'it ends in the middle of a packet');
  }
  const isPcmWav = demuxer === 'wav' && streams[0]?.codec_name?.startsWith('pcm_');
  if (isPcmWav && isEstimated(probe) && !isStreamedWav(probe)) {
    return incomplete(label, 'it does not have the length that its header announces');
  }
  return undefined;
}

/** Whether the stream's frame count is 2^30, the placeholder that an AVI has if it was written to a pipe. */
export function hasPlaceholderLength({ nb_frames }: Stream): boolean {
  return numberOf(nb_frames) === 2 ** 30;
}

/** Returns the complaints to ignore in the log of an encode of this file. */
export function toleranceOf(probe: Probe): Tolerance {
  const demuxer = demuxerOf(probe);
  const edges = BYTE_STREAM.test(demuxer) ? 2 * tracksOf(probe.streams, 'audio').length : 0;
  const hasLength = numberOf(probe.format.duration) > 0 && !isEstimated(probe);
  return {
    ...(demuxer === 'matroska' && { partialBlock: hasLength ? 'if_reached' : 'always' }),
    undecodablePackets: leadInOf(probe.packets) + edges,
    // Tolerate "corrupt" packets where healthy files have them. Concatenated transport streams break the continuity
    // counter, and audio that states no length ends with an incomplete read.
    corruptPackets: /^(?:mpegts|au|caf|w64|mp3)$/.test(demuxer) || isStreamedWav(probe),
  };
}

/**
 * Finds the signs of a truncated or damaged input in ffmpeg's log, except those that `tolerance` allows. The log must
 * have been written with `-loglevel repeat+level+info`.
 */
export function complaintsIn(log: string, tolerance: Tolerance): Complaints {
  const all = log.split(/[\r\n]/).flatMap((line) => {
    const [prefix, component, level] = LEVEL.exec(line) ?? [];
    // Skip ffmpeg's own `info` lines, because they quote the file's name and tags, which may say anything.
    if (prefix === undefined || (level === 'info' && component === '')) return [];
    const text = line.slice(prefix.length).trim();
    // Skip the lines in which a segmenting muxer quotes the output's name, which may say anything.
    return text.startsWith("Opening '") ? [] : [{ level, text }];
  });
  const partial = all.filter(({ text }) => tolerance.partialBlock === 'always' && PARTIAL_BLOCK.test(text));
  const lines = all.filter((line) => !partial.includes(line));
  const first = (pattern: RegExp, skipped = 0): string | undefined =>
    lines.filter(({ text }) => pattern.test(text))[skipped]?.text;
  const damage =
    first(DAMAGED) ??
    first(UNDECODABLE, tolerance.undecodablePackets) ??
    (tolerance.corruptPackets ? undefined : first(CORRUPT_PACKET));
  const error =
    lines.find(({ level, text }) => level === 'error' && text !== '')?.text ?? first(/^Packet corrupt .{0,40}dts = \d/);
  return {
    truncation: first(TRUNCATED),
    partialBlock: partial[0]?.text,
    damage: damage && printable(damage),
    error: error && printable(error),
  };
}

/** Turns a fault into a notice if the user accepts a damaged input. @throws MediaError for the fault otherwise */
export function rejectOrNote(fault: MediaError | undefined, allowDamaged: boolean): Notice[] {
  if (fault === undefined) return [];
  if (!allowDamaged) throw new MediaError(fault.code, fault.message, true);
  return [{ code: fault.code, message: fault.message }];
}

/** The error for a truncated input. */
export function incomplete(label: string, cause: string): MediaError {
  return new MediaError('input_incomplete', `${label} is incomplete: ${cause}`);
}

/** Formats how much of an announced length is present, as in `1.1 of 2 s`. */
export function partOf(presentSec: number, announcedSec: number): string {
  return `${Number(presentSec.toFixed(1))} of ${Number(announcedSec.toFixed(1))} s`;
}

function isStreamedWav({ log }: Probe): boolean {
  return log.includes('Ignoring maximum wav data size');
}
