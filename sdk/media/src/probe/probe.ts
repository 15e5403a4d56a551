/** Asks ffprobe about a file. The caller runs the program: in a local sandbox, or as an op on a runner. */
import { failureReason } from '../failure-reason.js';
import { fileArgument } from '../file-argument.js';
import { MediaError } from '../media-error.js';
import { mainVideo, numberOf, printable, type SideData, type Stream, type Tags, tagOf } from './streams.js';

/** Runs ffprobe with these arguments. */
export type Ffprobe = (argv: string[]) => Promise<{ exitCode: number; stdout: string; stderrTail: string }>;

interface Packet {
  readonly pts_time?: string;
  readonly duration_time?: string;
  readonly flags?: string;
  readonly pos?: string;
}

/** What is known about a file, as plain data. */
export interface Probe {
  /** The file's name in messages. */
  readonly label: string;
  readonly format: {
    readonly format_name?: string;
    readonly start_time?: string;
    readonly duration?: string;
    readonly size?: string;
    readonly tags?: Tags;
  };
  readonly streams: readonly Stream[];
  /** The first packets of the main video. */
  readonly packets: readonly Packet[];
  /** Its last packets, if the format can have pauses and its end is intact. */
  readonly lastPackets?: readonly Packet[];
  /** Its first frames: containers often omit interlacing and HDR metadata. */
  readonly frames: readonly {
    readonly width?: number;
    readonly height?: number;
    readonly sample_aspect_ratio?: string;
    readonly interlaced_frame?: number;
    readonly top_field_first?: number;
    readonly side_data_list?: readonly SideData[];
  }[];
  /** ffprobe's warnings. */
  readonly log: string;
}

const SAMPLED_PACKETS = 300;
const SAMPLED_FRAMES = 4;
const SAMPLED_END_SEC = 2;
const PACKETS: readonly string[] = ['-show_entries', 'packet=pts_time,duration_time,flags,pos'];
/** The formats of recordings and animations in which a frame can stay for long. */
const HAS_PAUSES = /^(?:mov|matroska|flv|mpegts|gif|apng)$/;

/** Probes an input. @throws MediaError input_unreadable, input_incomplete */
export async function probeMedia(file: string, ffprobe: Ffprobe, label: string = file): Promise<Probe> {
  const { answer, log } = await ask(file, ffprobe, ['-show_format', '-show_streams']);
  const { format, streams } = answer;
  if (format === undefined || streams === undefined) throw unreadable(file, label, log);
  const tracks: Stream[] = [];
  const probe: Probe = { label, format, streams: tracks, packets: [], frames: [], log };
  for (const stream of streams) {
    const isInDoubt = streams.length > 1 && mayBeEmpty(probe, stream);
    const isEmpty = isInDoubt && (await packetsOf(file, ffprobe, stream, '%+#1')).packets?.length === 0;
    tracks.push(isEmpty ? { ...stream, isEmpty } : stream);
  }
  const video = mainVideo(streams);
  if (video === undefined) return probe;
  const first = await packetsOf(file, ffprobe, video, `%+#${SAMPLED_PACKETS}`);
  const { packets = [] } = first;
  const decoded = select(video, `%+#${leadInOf(packets) + SAMPLED_FRAMES}`);
  const { frames = [] } = (await ask(file, ffprobe, [...decoded, '-show_frames'])).answer;
  if (!HAS_PAUSES.test(demuxerOf(probe))) return { ...probe, packets, frames };
  const interval = lastInterval(probe, video);
  const last = packets.length < SAMPLED_PACKETS ? first : interval && (await packetsOf(file, ffprobe, video, interval));
  const isIntact = last && !/partial file|Packet corrupt|ended prematurely/.test(last.log);
  return { ...probe, packets, frames, lastPackets: (isIntact && last.packets) || [] };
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

/** Probes an output for `verifyOutput`. One that cannot be read has no streams. */
export async function probeOutput(file: string, ffprobe: Ffprobe): Promise<Probe> {
  const { answer, log } = await ask(file, ffprobe, ['-show_format', '-show_streams']);
  return { label: file, format: answer.format ?? {}, streams: answer.streams ?? [], packets: [], frames: [], log };
}

/** The number of packets before the first keyframe. A broadcast recording starts anywhere. */
export function leadInOf(packets: Probe['packets']): number {
  return Math.max(
    0,
    packets.findIndex(({ flags }) => flags?.startsWith('K')),
  );
}

/** The demuxer's first name: `mov`, `matroska`, `mpegts`. */
export function demuxerOf({ format }: Probe): string {
  return format.format_name?.split(',')[0] ?? '';
}

/** The first side data of a stream or of the sampled frames whose type contains `type`. */
export function sideDataOf({ frames }: Probe, stream: Stream, type: string): SideData | undefined {
  const all = [stream, ...frames].flatMap(({ side_data_list }) => side_data_list ?? []);
  return all.find((data) => String(data['side_data_type']).includes(type));
}

function mayBeEmpty(probe: Probe, { codec_type, nb_frames, tags }: Stream): boolean {
  const hasLength = numberOf(nb_frames) > 0 || /[1-9]/.test(tagOf(tags, 'duration') ?? '');
  // In MPEG streams only packets describe a track, so an empty one has no channels.
  return codec_type === 'audio' && !hasLength && !demuxerOf(probe).startsWith('mpeg');
}

/** From the keyframe before the last seconds. Undefined if the length is unknown. */
function lastInterval(probe: Probe, video: Stream): string | undefined {
  // Animations have no index to seek by.
  if (/^(?:gif|apng)$/.test(demuxerOf(probe))) return '%';
  const lengthSec = numberOf(video.duration) || numberOf(probe.format.duration);
  const endSec = numberOf(video.start_time) + lengthSec;
  return lengthSec > 0 ? `${Math.max(0, endSec - SAMPLED_END_SEC).toFixed(3)}%` : undefined;
}

function select({ index }: Stream, interval: string): string[] {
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
  // A low score means that only the extension suggested MP4.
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
