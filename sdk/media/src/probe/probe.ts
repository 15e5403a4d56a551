/** Asks ffprobe about a file. The caller runs the program: in a local sandbox, or as an op on a runner. */
import { failureReason } from '../failure-reason.js';
import { fileArgument } from '../file-argument.js';
import { MediaError } from '../media-error.js';
import { mainVideo, printable, type SideData, type Stream, type Tags } from './streams.js';

/** Runs ffprobe with these arguments. */
export type Ffprobe = (argv: string[]) => Promise<{ exitCode: number; stdout: string; stderrTail: string }>;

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
  readonly packets: readonly { readonly pts_time?: string; readonly flags?: string; readonly pos?: string }[];
  /** Its first frames: containers often omit interlacing and HDR metadata. */
  readonly frames: readonly {
    readonly interlaced_frame?: number;
    readonly top_field_first?: number;
    readonly side_data_list?: readonly SideData[];
  }[];
  /** ffprobe's warnings. */
  readonly log: string;
}

const SAMPLED_PACKETS = 300;
const SAMPLED_FRAMES = 4;

/** Probes an input. @throws MediaError input_unreadable, input_incomplete */
export async function probeMedia(file: string, ffprobe: Ffprobe, label: string = file): Promise<Probe> {
  const { answer, log } = await ask(file, ffprobe, ['-show_format', '-show_streams']);
  const { format, streams } = answer;
  if (format === undefined || streams === undefined) throw unreadable(file, label, log);
  const probe: Probe = { label, format, streams, packets: [], frames: [], log };
  const video = mainVideo(streams);
  if (video === undefined) return probe;
  const sample = async (count: number, ...show: string[]): Promise<Partial<Probe>> =>
    (await ask(file, ffprobe, ['-select_streams', `${video.index}`, '-read_intervals', `%+#${count}`, ...show])).answer;
  const { packets = [] } = await sample(SAMPLED_PACKETS, '-show_entries', 'packet=pts_time,flags,pos');
  const { frames = [] } = await sample(leadInOf(packets) + SAMPLED_FRAMES, '-show_frames');
  return { ...probe, packets, frames };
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
