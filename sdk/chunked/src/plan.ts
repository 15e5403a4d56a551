/** Turns an ffmpeg command and its input into a plan of chunks, or says why it must run in one piece. */
import { type Notice, numberOf, type Stream } from '@reelhost/media';
import { type Chunk, Timeline } from './boundaries.js';
import { type Command, type Container, MUXER_OPTIONS, readCommand } from './command.js';
import { fixedGopOf, validateEncoder, withEqualHeaders } from './encoder.js';
import { type FilterChain, fieldOrderAfter, nameOf, splitChain, validateFilters } from './filters.js';
import { NotChunkable } from './not-chunkable.js';
import { askFor, listPackets, type StreamingFfprobe } from './packets.js';
import { withFilledGrid } from './preset-options.js';
import { fieldsOf, hasCleanKeyframes, type VideoStream } from './samples.js';
import { type Options, selectTracks, type Track } from './tracks.js';

export const MIN_CHUNK_SEC = 1;
/** Presets use chunks of this length for inputs that are longer than {@link PRESET_CHUNKS_FROM_SEC}. */
export const DEFAULT_CHUNK_SEC = 60;
export const PRESET_CHUNKS_FROM_SEC = 600;
/**
 * The most video that all chunks together may decode, as a multiple of the input's length. If keyframes are rare, each
 * chunk starts decoding long before its first frame, so the same frames are decoded many times.
 */
const MAX_DECODED = 8;
/** The longest gap between timestamps that ffmpeg keeps in MPEG-TS and similar formats (`-dts_delta_threshold`). */
const MAX_STREAM_GAP_SEC = 10;
const SEEKABLE = ['mov', 'matroska', 'mpegts', 'mpeg', 'mxf', 'avi', 'flv', 'nut'];

export interface ChunkRequest {
  /** The words after `ffmpeg`: a user's command, or the `argv` of a preset's plan. */
  readonly argv: readonly string[];
  readonly chunkSec: number;
  readonly isPreset?: boolean;
}

/** A chunked encode's plan, as plain JSON. It names no input or output, so its steps can use other names and hosts. */
export interface ChunkPlan extends FilterChain {
  readonly chunks: readonly Chunk[];
  readonly tracks: readonly Track[];
  readonly encoder: string;
  readonly videoOptions: Options;
  /** The join's options for the video stream. They restore properties that the chunk files do not store. */
  readonly joinOptions: Options;
  readonly muxerOptions: readonly string[];
  readonly container: Container;
  /** The extensions, without a dot, for the files that hold a chunk's input packets, an encoded chunk and the audio. */
  readonly partExtension: string;
  readonly chunkExtension: string;
  readonly audioExtension: string;
  readonly demuxer: string;
  readonly videoIndex: number;
  readonly timeBase: string;
  /**
   * The duration of one frame, if the input's time base can only approximate it. Each frame's time is then rounded to a
   * whole number of these durations (the "grid").
   */
  readonly grid: string | null;
  /** Whether a preset converts to a constant frame rate, so that the output has a frame at each multiple of `grid`. */
  readonly fillsGrid: boolean;
  /** Whether a preset repeats the last frame to fill its duration. ffmpeg releases differ in the number of repeats. */
  readonly repeatsLastFrame: boolean;
  /** The input's start time, from which `-ss` counts. */
  readonly startSec: number;
  /** The time in the input that becomes time zero in the output. */
  readonly zeroSec: number;
  readonly durationSec: number;
  readonly notices: readonly Notice[];
}

interface Source {
  readonly streams: readonly VideoStream[];
  readonly format: { readonly format_name: string; readonly start_time?: string };
}

/** Plans the chunks, and reads the input's packet list once. @throws NotChunkable, and whatever `ffprobe` throws */
export async function planChunks(request: ChunkRequest, ffprobe: StreamingFfprobe): Promise<ChunkPlan> {
  const { chunkSec, isPreset = false } = request;
  if (!(chunkSec >= MIN_CHUNK_SEC)) throw new RangeError(`a chunk must last at least ${MIN_CHUNK_SEC} s`);
  const typed = readCommand(request.argv);
  const command = isPreset ? { ...typed, options: withFilledGrid(typed.options) } : typed;
  const { input, container } = command;
  const { streams, format } = JSON.parse(await askFor(ffprobe, '-show_streams -show_format -of json', input)) as Source;
  const [demuxer = ''] = format.format_name.split(',');
  if (!SEEKABLE.includes(demuxer)) throw new NotChunkable(`the input format ${demuxer} cannot be cut exactly`);
  const tracks = selectTracks(command, streams);
  const video = tracks.find(({ from }) => from === 'chunks') as Track;
  const stream = streams[video.index] as VideoStream;
  const { filter = '', fps_mode, r, enc_time_base, bsf, ...options } = video.options;
  if (!isPreset) refuseRetiming({ fps_mode, r, enc_time_base, bsf });
  const encoder = validateEncoder(options, container);
  refuseSideData(stream, encoder, isPreset, `${filter} ${options['pix_fmt']}`);
  const { filters } = validateFilters(splitChain(filter), isPreset);
  const muxerOptions = muxerOptionsOf(command);

  const packets = await listPackets(ffprobe, input, { stream: video.index, demuxer });
  const fields = await fieldsOf(packets.firstKey, stream, input, ffprobe);
  if (fields?.frameTicks !== undefined) packets.hideSecondFields(fields.frameTicks);
  const timeline = new Timeline(packets);
  const { frames, frame } = timeline;
  const tickSec = numberOf(stream.time_base);
  const durationSec = (frame(frames.length) + timeline.gap(frames.length) - frame(0)) * tickSec;
  const starts = timeline.starts(chunkSec / tickSec, fixedGopOf(options, encoder));
  if (starts.length < 2 || durationSec + tickSec < 2 * chunkSec)
    throw new NotChunkable('the video is shorter than two chunks');
  const isStream = demuxer.startsWith('mpeg');
  if (isStream && frames.some((_, at) => timeline.gap(at) * tickSec > MAX_STREAM_GAP_SEC)) {
    throw new NotChunkable('timestamps of the input jump');
  }
  const [perSec = 0, divisor = 1] = (r ?? rateOf(stream)).split('/').map(Number);
  if (!(perSec > 0)) throw new NotChunkable('the input has no frame rate');
  const period = divisor / perSec / tickSec;
  const slack = Math.min(1, 0.001 / tickSec);
  const isConstant = frames.every((pts, at) => Math.abs(pts - frame(0) - at * period) < slack);
  const holds = filters.some((each) => nameOf(each) === 'tpad');
  // Drop a preset's `fps` filter unless it adds or removes frames. It does neither if the input already has that
  // constant rate and its last frame is not repeated.
  const fillsGrid = r !== undefined && (holds || !isConstant);
  const chain = validateFilters(
    filters.filter((each) => fillsGrid || nameOf(each) !== 'fps'),
    isPreset,
  );

  const { contextFrames } = chain;
  const isClean = await hasCleanKeyframes(timeline.firstCut(starts), stream, input, ffprobe);
  const chunks = timeline.chunks(starts, contextFrames + (isClean ? 0 : 1), contextFrames);
  const leadInTicks = chunks.reduce((sum, { pts, part }) => sum + pts - part.pts, 0);
  if (leadInTicks * tickSec > (MAX_DECODED - 1) * durationSec) {
    throw new NotChunkable('keyframes of the input are much rarer than chunks; try longer chunks');
  }
  const rate = perSec * (chain.doublesFrames ? 2 : 1);
  const startSec = numberOf(format.start_time);
  // Collect the start times of the selected streams, because for MPEG input ffmpeg takes the earliest as time zero.
  const usedStarts = tracks.flatMap(({ index }) => streams[index]?.start_time ?? []).map(Number);
  const message = 'the frame rate varies; chunks keep every frame, where one pass may drop or repeat some';
  return {
    ...{ ...chain, chunks, tracks, encoder, muxerOptions, container, demuxer, startSec, durationSec },
    videoOptions: withEqualHeaders(options, encoder, `${rate}/${divisor}`),
    partExtension:
      { matroska: 'mkv', mpegts: 'ts' }[demuxer] ?? (/^(?:vp9|av1)$/.test(stream.codec_name ?? '') ? 'mp4' : 'mov'),
    chunkExtension: /^(?:prores|dnxhd)/.test(encoder) ? 'mov' : 'mp4',
    joinOptions: {
      ...lostTagsOf(stream, encoder, video.options, fieldOrderAfter(filters, fields?.order)),
      // Keep the bitstream filter with which a preset sets the durations of packets.
      ...(bsf !== undefined && { bsf }),
      // Set the frame rate that Matroska stores, which would otherwise be the average of the first chunk.
      ...((container === 'mkv' || container === 'webm') && { r: `${rate}/${divisor}` }),
    },
    audioExtension: audioExtensionOf(tracks, container),
    videoIndex: video.index,
    timeBase: stream.time_base,
    fillsGrid,
    repeatsLastFrame: fillsGrid || holds,
    grid: fillsGrid || (isConstant && Math.abs(period - Math.round(period)) > 1e-6) ? `${divisor}/${rate}` : null,
    zeroSec: isStream ? Math.min(frame(0) * tickSec, ...usedStarts) : startSec,
    notices: isConstant || isPreset ? [] : [{ code: 'frame_rate', message }],
  };
}

function refuseRetiming(timing: Readonly<Record<string, string | undefined>>): void {
  for (const [name, value] of Object.entries(timing)) {
    if (value === undefined || (name === 'fps_mode' && /^(?:vfr|passthrough|0|2)$/.test(value))) continue;
    throw new NotChunkable(`-${name} ${value} may change the frames or their times`);
  }
}

/**
 * Rules out chunks if the input has data that chunk files would lose. Dolby Vision is allowed with a preset, because a
 * preset drops it in an unchunked encode too, with a notice.
 */
function refuseSideData(stream: Stream, encoder: string, isPreset: boolean, formats: string): void {
  const types = (stream.side_data_list ?? []).map((data) => data['side_data_type']).join();
  if (!isPreset && types.includes('DOVI')) throw new NotChunkable('the input has Dolby Vision');
  if (/Spherical|Stereo 3D/.test(types)) throw new NotChunkable('the input has 360° or 3D metadata');
  if (encoder === 'libvpx-vp9' && /yuva|rgba|argb|bgra|gbrap/.test(`${stream.pix_fmt} ${formats}`)) {
    throw new NotChunkable('VP9 chunks cannot keep an alpha channel');
  }
}

/**
 * Returns the join's options for what MP4 chunks do not store: the field order, which the join would otherwise guess,
 * and the chroma location of VP9.
 */
function lostTagsOf(
  { chroma_location }: VideoStream,
  encoder: string,
  options: Options,
  order: string | undefined,
): Options {
  const { filter = '', chroma_sample_location = /zscale|chroma_loc/.test(filter) ? undefined : chroma_location } =
    options;
  return {
    ...(order !== undefined && { field_order: order === 'tff' ? 'tb' : 'bt' }),
    ...(encoder === 'libvpx-vp9' && chroma_sample_location !== undefined && { chroma_sample_location }),
  };
}

/**
 * Chooses the container of the intermediate audio file. It is the output's container, except that Opus uses MP4,
 * because ffmpeg 5 shifts Opus by 7 ms each time it passes through Matroska.
 */
function audioExtensionOf(tracks: readonly Track[], container: Container): string {
  const encoded = tracks.filter(({ from }) => from === 'audio');
  const opus = encoded.filter(({ options }) => options['c']?.includes('opus'));
  if (opus.length === 0 || container === 'mp4') return container;
  if (opus.length < encoded.length) throw new NotChunkable('Opus beside another audio encoder could lose sync');
  return 'mp4';
}

function muxerOptionsOf({ options }: Command): string[] {
  return options.flatMap(({ name, specifier, value }) => {
    const word = specifier === '' ? `-${name}` : `-${name}:${specifier}`;
    if (name.startsWith('map_') && (specifier !== '' || !['0', '-1'].includes(value))) {
      throw new NotChunkable(`${word} ${value} cannot be applied to chunks`);
    }
    return MUXER_OPTIONS.has(name) || name === 'f' ? [word, value] : [];
  });
}

/**
 * Returns the stream's stated frame rate. Like ffmpeg, it returns the average rate instead if the stated one counts
 * fields, or is so high that it can only be a time base.
 */
function rateOf({ r_frame_rate: nominal = '', avg_frame_rate: average = '' }: Stream): string {
  const countsFields = Math.abs(numberOf(nominal) - 2 * numberOf(average)) < 0.01;
  const isTimeBase = numberOf(nominal) > 210 && numberOf(average) > 0 && numberOf(average) < 70;
  return countsFields || isTimeBase ? average : nominal;
}
