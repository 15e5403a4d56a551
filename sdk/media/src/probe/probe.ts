/** Probes a file with ffprobe. The caller runs the program: in a local sandbox, or as an op on a runner. */
import { failureReason } from '../failure-reason.js';
import { fileArgument } from '../file-argument.js';
import { MediaError } from '../media-error.js';
import { frameRateOf } from '../plan/frame-rate.js';
import { ENCRYPTION_LOGGED, encrypted, hasEncryptionData } from './encryption.js';
import { demuxerOf, isEstimated, leadInOf, type Packet, type Probe, statesDuration } from './result.js';
import { isDecodable, mainVideo, numberOf, printable, type Stream, tagOf, tracksOf } from './streams.js';

/** Runs ffprobe with these arguments. */
export type Ffprobe = (argv: string[]) => Promise<{ exitCode: number; stdout: string; stderrTail: string }>;

const SAMPLED_PACKETS = 300;
const SAMPLED_FRAMES = 4;
const SAMPLED_END_SEC = 2;
const PACKETS: readonly string[] = [
  '-show_entries',
  'packet=pts_time,duration_time,flags,pos:packet_side_data=side_data_type',
];
/**
 * The value by which an MP4 says that its duration is unknown. Older releases of ffprobe report it as a real length.
 */
const UNKNOWN_TICKS = 0xffff_ffff;
/** Matches H.265 with several layers: the hex start of a parameter set whose `vps_max_layers_minus1` is not zero. */
const LAYERED_VPS = /40010c[1-9a-f].ffff/;
/** The formats of recordings and animations in which a frame can stay for long. */
const HAS_PAUSES = /^(?:mov|matroska|flv|mpegts|gif|apng)$/;

/** Probes an input. @throws MediaError input_unreadable, input_incomplete, input_unsupported */
export async function probeMedia(file: string, ffprobe: Ffprobe, label: string = file): Promise<Probe> {
  const { answer, log } = await ask(file, ffprobe, ['-show_format', '-show_streams']);
  const { format, streams } = answer;
  if (format === undefined || streams === undefined) throw unreadable(file, label, log);
  const tracks: Stream[] = [];
  const header = withoutUnknownDurations({ label, format, streams, packets: [], frames: [], log });
  for (const stream of header.streams) {
    const packets = mayBeEmpty(header, stream) ? (await packetsOf(file, ffprobe, stream, '%+#2')).packets : undefined;
    // A Vorbis track with one packet is empty too, because its first packet only primes the decoder.
    const isEmpty = packets !== undefined && packets.length <= (stream.codec_name === 'vorbis' ? 1 : 0);
    tracks.push(isEmpty ? { ...stream, isEmpty } : stream);
  }
  const probe = { ...header, streams: tracks };
  const video = mainVideo(tracks);
  return withLastTimes(
    file,
    ffprobe,
    await (video ? withVideo(file, ffprobe, probe, video) : withAudio(file, ffprobe, probe)),
  );
}

async function withAudio(file: string, ffprobe: Ffprobe, probe: Probe): Promise<Probe> {
  const [audio] = tracksOf(probe.streams, 'audio');
  if (audio === undefined || demuxerOf(probe) !== 'mov') return probe;
  const { packets = [] } = await packetsOf(file, ffprobe, audio, '%+#1');
  return { ...probe, isAudioEncrypted: hasEncryptionData(packets) };
}

async function withVideo(file: string, ffprobe: Ffprobe, probe: Probe, video: Stream): Promise<Probe> {
  const first = await packetsOf(file, ffprobe, video, `%+#${SAMPLED_PACKETS}`);
  const { packets = [] } = first;
  const decoded = select(video, `%+#${leadInOf(packets) + SAMPLED_FRAMES}`);
  const header = video.codec_name === 'hevc' ? ['-show_entries', 'stream=extradata', '-show_data'] : [];
  const { frames = [], streams } = (await ask(file, ffprobe, [...decoded, '-show_frames', ...header])).answer;
  const sampled = { ...probe, packets, frames, hasLayers: LAYERED_VPS.test(hexOf(streams?.[0]?.extradata ?? '')) };
  if (!HAS_PAUSES.test(demuxerOf(probe))) return sampled;
  const interval = lastInterval(probe, video);
  const last = packets.length < SAMPLED_PACKETS ? first : interval && (await packetsOf(file, ffprobe, video, interval));
  const isIntact = last && !/partial file|Packet corrupt|ended prematurely/.test(last.log);
  return { ...sampled, lastPackets: (isIntact && last.packets) || [] };
}

/**
 * Adds the time of each track's last packet to the probe result, if the format has no duration in its header or the
 * frame rate is variable. Such a file can be shorter than its reported duration without being damaged.
 */
async function withLastTimes(file: string, ffprobe: Ffprobe, probe: Probe): Promise<Probe> {
  const { format, streams } = probe;
  const video = mainVideo(streams);
  const isFirm = statesDuration(probe) && !(video && frameRateOf(probe, video).isVariable);
  if (isFirm || numberOf(format.duration) <= 0 || isEstimated(probe)) return probe;
  const fromSec = Math.max(0, numberOf(format.start_time) + numberOf(format.duration) - SAMPLED_END_SEC);
  const show = ['-read_intervals', `${fromSec.toFixed(3)}%`, '-show_entries', 'packet=stream_index,pts_time'];
  const { packets = [] } = (await ask(file, ffprobe, show)).answer;
  const ended = (stream: Stream): Stream => {
    const own = packets.filter(({ stream_index, pts_time }) => stream_index === stream.index && pts_time !== undefined);
    const lastSec = own.reduce((last, { pts_time }) => Math.max(last, numberOf(pts_time)), 0);
    return lastSec > 0 ? { ...stream, lastSec } : stream;
  };
  return { ...probe, streams: streams.map(ended) };
}

/** Reads the packets of a `-read_intervals` interval. They are undefined if ffprobe fails. */
export async function packetsOf(
  file: string,
  ffprobe: Ffprobe,
  stream: Stream,
  interval: string,
): Promise<{ packets: readonly Packet[] | undefined; log: string }> {
  const { answer, log } = await ask(file, ffprobe, [...select(stream, interval), ...PACKETS]);
  return { packets: answer.packets, log };
}

/** Probes an output for `verifyOutput`. An unreadable file gives a result without streams. */
export async function probeOutput(file: string, ffprobe: Ffprobe): Promise<Probe> {
  const { answer, log } = await ask(file, ffprobe, ['-show_format', '-show_streams']);
  return { label: file, format: answer.format ?? {}, streams: answer.streams ?? [], packets: [], frames: [], log };
}

function withoutUnknownDurations(probe: Probe): Probe {
  const isUnknown = ({ duration_ts }: Stream): boolean => duration_ts === UNKNOWN_TICKS;
  if (demuxerOf(probe) !== 'mov' || !probe.streams.some(isUnknown)) return probe;
  const streams = probe.streams.map((stream) => (isUnknown(stream) ? { ...stream, duration: 'N/A' } : stream));
  return { ...probe, streams, format: { ...probe.format, duration: 'N/A' } };
}

/** The digits of ffprobe's hex dump, without its offsets and text. */
export function hexOf(dump: string): string {
  return dump
    .split('\n')
    .map((line) => line.slice(10, 50).replaceAll(' ', ''))
    .join('');
}

function mayBeEmpty(probe: Probe, stream: Stream): boolean {
  const { codec_type, nb_frames, tags } = stream;
  // An MPEG stream needs no further check, because an empty track there already shows as having no channels or size.
  if (demuxerOf(probe).startsWith('mpeg')) return false;
  if (codec_type === 'video') return !isDecodable(stream);
  const hasLength = numberOf(nb_frames) > 0 || /[1-9]/.test(tagOf(tags, 'duration') ?? '');
  return codec_type === 'audio' && !hasLength && probe.streams.length > 1;
}

/** Returns the `-read_intervals` value for the video's last seconds, or undefined if its length is unknown. */
function lastInterval(probe: Probe, video: Stream): string | undefined {
  // Read a GIF or APNG whole, because it has no index for seeking.
  if (/^(?:gif|apng)$/.test(demuxerOf(probe))) return '%';
  const lengthSec = numberOf(video.duration) || numberOf(probe.format.duration);
  const endSec = numberOf(video.start_time) + lengthSec;
  return lengthSec > 0 ? `${Math.max(0, endSec - SAMPLED_END_SEC).toFixed(3)}%` : undefined;
}

export function select({ index }: Stream, interval: string): string[] {
  return ['-select_streams', `${index}`, '-read_intervals', interval];
}

async function ask(file: string, ffprobe: Ffprobe, show: string[]): Promise<{ answer: Partial<Probe>; log: string }> {
  const {
    exitCode,
    stdout,
    stderrTail: log,
  } = await ffprobe(['-v', 'warning', '-of', 'json', ...show, fileArgument(file)]);
  try {
    return { answer: exitCode === 0 ? { ...JSON.parse(stdout) } : {}, log };
  } catch {
    return { answer: {}, log: "ffprobe's answer is too long, or not JSON" };
  }
}

function unreadable(file: string, label: string, log: string): MediaError {
  if (ENCRYPTION_LOGGED.test(log)) return encrypted(label);
  // A low score in ffprobe's format detection means that only the file's extension suggested MP4.
  const isGuess = log.includes('only with low score');
  if (log.includes('moov atom not found') && !isGuess) {
    const cause = 'it has no index (moov atom not found), as after an interrupted copy or recording';
    return new MediaError('input_incomplete', `${label} is incomplete: ${cause}`);
  }
  if (/End of file|ended prematurely/.test(log) && !isGuess) {
    return new MediaError('input_incomplete', `${label} is incomplete: it ends within its header`);
  }
  const reason = printable((failureReason(log) ?? 'ffprobe crashed or gave no reason').replace(`${file}: `, ''));
  return new MediaError('input_unreadable', `${label} cannot be read as video or audio: ${reason}`);
}
