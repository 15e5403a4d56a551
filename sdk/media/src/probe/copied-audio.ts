/**
 * Finds the tracks that must not be copied without re-encoding: audio that would play wrongly, and cover art with a
 * location that is to be removed. This can read the whole file, so it is done only for presets that copy such tracks.
 */
import { fileArgument } from '../file-argument.js';
import { PRESETS } from '../presets.js';
import { withCoverLocation } from './cover-location.js';
import { type Ffprobe, packetsOf } from './probe.js';
import { demuxerOf, type Probe } from './result.js';
import { isCover, isDecodable, numberOf, type Stream } from './streams.js';

interface Programs {
  readonly ffprobe: Ffprobe;
  /** Runs ffmpeg and returns its log, even after a non-zero exit code, because the encode will report that fault. */
  ffmpeg(argv: string[]): Promise<string>;
}

/**
 * Filters that log the first audio frame. ffmpeg rebuilds its filters whenever the audio format changes, so they log
 * the first frame after each change too.
 */
const SHOW_FORMATS = "aselect='eq(n,0)',ashowinfo";
const FORMAT = /\bfmt:\w{1,8} channels:(\d{1,2}) chlayout:.{1,200}? rate:(\d{1,6}) /g;

/** Adds to the result of `probeMedia` what this preset must know to decide whether it can copy each track. */
export async function probeCopiedAudio(file: string, probe: Probe, preset: string, programs: Programs): Promise<Probe> {
  const { audio, keeps } = PRESETS.find(({ name }) => name === preset) ?? {};
  const cleansCovers = keeps?.includes('cover') === true && !keeps.includes('location');
  const streams: Stream[] = [];
  for (const stream of probe.streams) {
    const copiesAudio = audio?.mode === 'lossless' && stream.codec_type === 'audio' && !stream.isEmpty;
    if (copiesAudio) streams.push(await examine(file, demuxerOf(probe), stream, programs));
    else if (cleansCovers && isCover(stream)) streams.push(await withCoverLocation(file, stream, programs.ffprobe));
    else streams.push(stream);
  }
  return { ...probe, streams };
}

async function examine(file: string, demuxer: string, stream: Stream, programs: Programs): Promise<Stream> {
  if (demuxer === 'mov') {
    const { packets } = await packetsOf(file, programs.ffprobe, stream, '%+#1');
    return { ...stream, hiddenSec: Math.max(0, -numberOf(packets?.[0]?.pts_time)) };
  }
  // Scan only AAC outside Matroska and MP4. Those containers state the audio format once per track, whereas a broadcast
  // states it in every frame, so it can change.
  if (demuxer === 'matroska' || !stream.codec_name?.startsWith('aac') || !isDecodable(stream)) return stream;
  const scan = `-map 0:${stream.index} -af ${SHOW_FORMATS} -f null -`.split(' ');
  const log = await programs.ffmpeg(['-nostats', '-i', fileArgument(file), ...scan]);
  const formats = [...log.matchAll(FORMAT)];
  const channels = new Set([stream.channels ?? 0, ...formats.map((format) => Number(format[1]))]);
  const rates = new Set([numberOf(stream.sample_rate), ...formats.map((format) => Number(format[2]))]);
  if (channels.size === 1 && rates.size === 1) return stream;
  return {
    ...stream,
    changesUpTo: { channels: Math.max(...channels), rateHz: Math.max(...rates), rateChanges: rates.size > 1 },
  };
}
