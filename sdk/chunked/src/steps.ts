/** Builds the ffmpeg commands that copy out a chunk's input packets, encode a chunk, encode the audio, and join. */
import { fileArgument, frameSyncOption, LOGGING, numberOf } from '@reelhost/media';
import type { Chunk } from './boundaries.js';
import { chunkDurationSec, elapsedSec, onGrid, videoStartSec } from './clock.js';
import { nameOf, needsContext } from './filters.js';
import { readingOptions } from './packets.js';
import type { ChunkPlan } from './plan.js';
import type { Options } from './tracks.js';

export interface StepFiles {
  readonly input: string;
  readonly output: string;
}

export interface EncodeFiles extends StepFiles {
  /** The word after "ffmpeg version" on the host that encodes. */
  readonly version: string;
  /**
   * How far the timestamps in `input` are shifted from the original's, as returned by `verifyPart`. Set only if `input`
   * is the file written by {@link cutArgv}, not the whole video.
   */
  readonly partShiftSec?: number | undefined;
}

export interface JoinFiles extends StepFiles {
  /** A file with the text of {@link concatList}. */
  readonly list: string;
  /** The file that the command from {@link audioArgv} has written. Unused if no audio is encoded. */
  readonly audio: string;
}

/**
 * The minimum number of ticks per second in a chunk's video track. The join rounds the video's start time to a whole
 * tick, so longer ticks would put it noticeably out of sync with the audio.
 */
const MIN_TIMESCALE = 10_000;
/**
 * The offset added to the timestamps of intermediate audio in Matroska, because that container would shift audio that
 * starts before zero. The join subtracts the offset again.
 */
const MATROSKA_OFFSET_SEC = 100;

const seconds = (value: number): string => value.toFixed(6);
const words = (text: string): string[] => text.split(' ');
const isMatroska = ({ audioExtension }: ChunkPlan): boolean => ['mkv', 'webm'].includes(audioExtension);

function optionsFor(stream: number | string, options: Options): string[] {
  return Object.entries(options).flatMap(([name, value]) => [`-${name}:${stream}`, value]);
}

function seek({ timeBase, startSec }: ChunkPlan, pts: number | null): string[] {
  const target = pts === null ? 0 : pts * numberOf(timeBase) - startSec;
  return target > 0 ? ['-noaccurate_seek', '-ss', seconds(target)] : [];
}

/**
 * Returns the input options that shift the timestamps so that `time` becomes zero. MPEG streams are shifted by 2 µs
 * more, because ffmpeg 5 substitutes its own offset if the given one cancels the stream's start time exactly.
 */
function zeroAt({ demuxer }: ChunkPlan, time: number): string[] {
  return ['-itsoffset', seconds(-time - (demuxer.startsWith('mpeg') ? 2e-6 : 0))];
}

/** Copies the packets that a chunk needs into a file with `plan.partExtension`, for another host. */
export function cutArgv(plan: ChunkPlan, { index, part }: Chunk, { input, output }: StepFiles): string[] {
  const timescale = `-video_track_timescale ${plan.timeBase.split('/')[1]} -use_editlist 0`;
  // Shift negative timestamps above zero, because the output's `-ss` cannot be negative. If a stream's timestamps wrap
  // around, ffmpeg reports those before the wrap as negative.
  const liftSec = Math.max(0, Math.ceil(1 - (plan.chunks[0]?.part.pts ?? 0) * numberOf(plan.timeBase)));
  return [
    ...[
      ...LOGGING,
      '-y',
      '-copyts',
      ...readingOptions(plan.demuxer),
      '-itsoffset',
      String(liftSec),
      ...seek(plan, part.previousKeyPts),
      '-i',
      fileArgument(input),
    ],
    // For the last chunk, also read the input to its end. ffmpeg then reports any read error that made ffprobe's packet
    // list end early.
    ...(index === plan.chunks.length - 1 ? words(`-map 0:${plan.videoIndex} -c copy -f null -`) : []),
    ...words(`-map 0:${plan.videoIndex} -map_chapters -1 -map_metadata -1 -c copy`),
    ...(part.dts === null ? [] : ['-ss', seconds((part.dts - 0.5) * numberOf(plan.timeBase) + liftSec - 1e-6)]),
    ...words(`-frames:v ${part.packets} -avoid_negative_ts make_zero`),
    ...(['mov', 'mp4'].includes(plan.partExtension) ? words(timescale) : []),
    fileArgument(output),
  ];
}

/**
 * Returns the command that encodes one chunk into a file with `plan.chunkExtension`. The filters see timestamps that
 * count from the start of the whole video, not of the chunk.
 */
export function encodeArgv(
  plan: ChunkPlan,
  chunk: Chunk,
  { input, output, version, partShiftSec }: EncodeFiles,
): string[] {
  const tickSec = numberOf(plan.timeBase);
  const firstSec = onGrid(plan, videoStartSec(plan));
  const zeroSec = Math.round((plan.zeroSec + videoStartSec(plan) - firstSec) / tickSec) * tickSec;
  const startSec = plan.fillsGrid ? elapsedSec(plan, chunk.pts) : chunk.pts * tickSec - zeroSec;
  const filters = filtersOf(plan, chunk, zeroSec);
  const [top, bottom = 1] = plan.timeBase.split('/').map(Number);
  const timeBase = plan.grid ?? `${top}/${plan.doublesFrames ? 2 * bottom : bottom}`;
  const perSec = Number(timeBase.split('/')[1]);
  const { part } = chunk;
  const hasIndex = ['mov', 'matroska'].includes(plan.demuxer) && part.dts !== null;
  return [
    ...[...LOGGING, '-y', '-copyts', ...readingOptions(plan.demuxer), ...zeroAt(plan, zeroSec + (partShiftSec ?? 0))],
    ...(partShiftSec === undefined ? seek(plan, hasIndex ? part.pts : part.previousKeyPts) : []),
    ...['-i', fileArgument(input), '-map', `0:${partShiftSec === undefined ? plan.videoIndex : 0}`],
    ...['-map_chapters', '-1', '-map_metadata', '-1', '-vf', filters.join(',')],
    ...[frameSyncOption({ version, encoders: [], filters: [] }), 'passthrough', '-enc_time_base', timeBase],
    ...Object.entries(plan.videoOptions).flatMap(([name, value]) => [
      name === 'sws_flags' ? `-${name}` : `-${name}:v`,
      value,
    ]),
    ...words(`-output_ts_offset ${seconds(-onGrid(plan, startSec))} -use_editlist 0`),
    ...['-video_track_timescale', String(perSec * Math.ceil(MIN_TIMESCALE / perSec)), fileArgument(output)],
  ];
}

/** Returns the plan's filters, with added `trim` filters that drop the frames outside this chunk. */
function filtersOf(plan: ChunkPlan, chunk: Chunk, zeroSec: number): string[] {
  const { chunks, fillsGrid } = plan;
  const tickSec = numberOf(plan.timeBase);
  // Trim slightly before a frame's time, so that rounding cannot move a frame across the boundary.
  const before = (pts: number, gap = 1): string => seconds((pts - gap / 8) * tickSec - zeroSec);
  const startOf = ({ index, pts, gaps }: Chunk): string => before(pts, chunks[index - 1]?.gaps.at(-1) ?? gaps[0]);
  const endOf = (each: Chunk): string => before(each.pts + chunkDurationSec(plan, each) / tickSec, each.gaps.at(-1));
  const next = chunks[chunk.index + 1];
  // Only the last chunk keeps `tpad`, which repeats the video's last frame. The first chunk's `fps` filter starts its
  // output at time zero, even if the video starts later.
  const filters = plan.filters
    .filter((filter) => next === undefined || nameOf(filter) !== 'tpad')
    .map((filter) => (chunk.index === 0 && nameOf(filter) === 'fps' ? `${filter}:start_time=0` : filter));
  if (plan.contextFrames === 0) return [`trim=start=${startOf(chunk)}:end=${endOf(chunk)}`, ...filters];
  // Pass neighbouring frames to the filters that need them, except frames that an edit list hides.
  const shown = `trim=start=${startOf(chunks[0] ?? chunk)}:end=${endOf(chunks.at(-1) ?? chunk)}`;
  const limitOf = (each: Chunk): string => (fillsGrid ? seconds(elapsedSec(plan, each.pts)) : startOf(each));
  const own = `trim=start=${limitOf(chunk)}${next === undefined ? '' : `:end=${limitOf(next)}`}`;
  return [shown, ...filters.toSpliced(filters.findLastIndex(needsContext) + 1, 0, own)];
}

/** Encodes all audio in one piece into a file with `plan.audioExtension`. Undefined if none is encoded. */
export function audioArgv(plan: ChunkPlan, { input, output }: StepFiles): string[] | undefined {
  const tracks = plan.tracks.filter(({ from }) => from === 'audio');
  if (tracks.length === 0) return undefined;
  // For MPEG input, map the other tracks too, because ffmpeg takes the start of the earliest mapped one as time zero.
  const others = plan.tracks.filter(({ from }) => from !== 'audio').flatMap(({ index }) => ['-map', `0:${index}`]);
  return [
    ...[...LOGGING, '-y', '-i', fileArgument(input)],
    ...(plan.demuxer.startsWith('mpeg') ? [...others, ...words('-c copy -f null -')] : []),
    ...tracks.flatMap(({ index, options }, at) => ['-map', `0:${index}`, ...optionsFor(at, options)]),
    ...words('-map_chapters -1 -map_metadata -1'),
    ...(isMatroska(plan) ? ['-output_ts_offset', String(MATROSKA_OFFSET_SEC)] : []),
    fileArgument(output),
  ];
}

/**
 * An encoded chunk. `file` is its name in the folder of the concat list. `header` identifies its codec header, and is
 * the result of `verifyChunk`.
 */
export interface EncodedChunk {
  readonly file: string;
  readonly header: string;
}

/**
 * Builds the list for ffmpeg's concat demuxer. Chunk positions come from the plan, not from the files' durations.
 * @throws Error if a chunk is missing or the codec headers differ: ffmpeg would join them, ruin the video and exit with 0
 */
export function concatList(plan: ChunkPlan, encoded: readonly EncodedChunk[]): string {
  if (encoded.length !== plan.chunks.length || new Set(encoded.map(({ header }) => header)).size !== 1) {
    throw new Error('only a complete set of chunks with one codec header can be joined');
  }
  const startsUs = plan.chunks.map(({ pts }) => Math.round(elapsedSec(plan, pts) * 1e6));
  const entries = encoded.map(({ file }, at) => {
    const [start = 0, next] = startsUs.slice(at, at + 2);
    return `file ${file}\n${next === undefined ? '' : `duration ${seconds((next - start) / 1e6)}\n`}`;
  });
  return entries.join('');
}

/**
 * Returns the command that joins the chunks and the encoded audio into the output. Subtitles, copied audio,
 * attachments, chapters and tags come from the input, as in an unchunked encode. The video is copied from the chunks,
 * so it gets no `encoder` tag.
 */
export function joinArgv(plan: ChunkPlan, { input, list, audio, output }: JoinFiles): string[] {
  const { tracks, muxerOptions } = plan;
  const encodedAudio = tracks.filter(({ from }) => from === 'audio');
  const keepsTags = !muxerOptions.some((word, at) => word === '-map_metadata' && muxerOptions[at + 1] === '-1');
  const trackOptions = tracks.flatMap((track, at) => {
    const { from, index, options, disposition, isRotated } = track;
    const source = { chunks: '1:0', audio: `2:${encodedAudio.indexOf(track)}`, input: `0:${index}` }[from];
    const own = { chunks: { c: 'copy', ...plan.joinOptions }, audio: { c: 'copy' }, input: options }[from];
    // Clear the `ROTATE` tag under its upper-case name, because ffmpeg intercepts the lower-case name and would keep
    // the tag.
    const staleTags = from === 'input' ? [] : ['encoder=', ...(isRotated ? ['ROTATE='] : [])];
    return [
      ...['-map', source, ...optionsFor(at, { ...own, disposition })],
      ...(keepsTags ? [`-map_metadata:s:${at}`, `0:s:${index}`] : []),
      ...staleTags.flatMap((tag) => [`-metadata:s:${at}`, tag]),
    ];
  });
  const audioOffset = isMatroska(plan) ? -MATROSKA_OFFSET_SEC : 0;
  return [
    ...[...LOGGING, '-y', '-copyts', ...zeroAt(plan, plan.zeroSec), '-i', fileArgument(input)],
    ...['-itsoffset', seconds(videoStartSec(plan)), '-f', 'concat', '-i', fileArgument(list)],
    ...(encodedAudio.length > 0 ? ['-itsoffset', String(audioOffset), '-i', fileArgument(audio)] : []),
    ...[...trackOptions, ...muxerOptions, fileArgument(output)],
  ];
}
