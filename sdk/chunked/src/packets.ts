/**
 * Lists the packets of a video stream without decoding it. They are kept in typed arrays, because ten hours of video
 * have millions of packets.
 */
import { failureReason, fileArgument, numberOf } from '@reelhost/media';
import { NotChunkable } from './not-chunkable.js';

/** Runs ffprobe and passes its standard output on in pieces. */
export type StreamingFfprobe = (
  argv: readonly string[],
  onStdout: (text: string) => void,
) => Promise<{ readonly exitCode: number; readonly stderrTail: string }>;

const BLOCK = 16_384;

/** An array of numbers that grows in blocks, without copying. */
class Column {
  readonly #blocks: (Float64Array | Int32Array | Uint8Array)[] = [];

  constructor(private readonly kind: new (length: number) => Float64Array | Int32Array | Uint8Array) {}

  set(at: number, value: number): void {
    const index = Math.floor(at / BLOCK);
    this.#blocks[index] ??= new this.kind(BLOCK);
    this.#blocks[index][at % BLOCK] = value;
  }

  at(at: number): number {
    return this.#blocks[Math.floor(at / BLOCK)]?.[at % BLOCK] ?? Number.NaN;
  }
}

/** A stream's packets in decoding order. Timestamps are in ticks of the stream's time base, and NaN if missing. */
export class Packets {
  length = 0;
  readonly pts = new Column(Float64Array);
  readonly dts = new Column(Float64Array);
  readonly size = new Column(Int32Array);
  readonly isKey = new Column(Uint8Array);
  readonly #isHidden = new Column(Uint8Array);
  /** The length of a tick. */
  tickSec = Number.NaN;
  /** ffprobe's line about the stream's codec parameters. Streams can be joined if their headers are equal. */
  header = '';

  /** Parses one line of ffprobe's CSV output. */
  add(line: string): void {
    const [section, pts, dts, size, flags = ''] = line.split(',');
    if (section === 'stream') {
      this.header = line;
      this.tickSec = numberOf(line.split(',').find((field) => /^\d+\/\d+$/.test(field)));
    } else if (section === 'packet') {
      this.pts.set(this.length, Number(pts));
      this.dts.set(this.length, Number(dts));
      this.size.set(this.length, Number(size));
      this.isKey.set(this.length, Number(flags.includes('K')));
      this.#isHidden.set(this.length, Number(flags.includes('D')));
      this.length += 1;
    }
  }

  /** The index of the first keyframe, where decoding can start. */
  get firstKey(): number {
    let at = 0;
    while (at < this.length && !this.isKey.at(at)) at += 1;
    return at;
  }

  /**
   * Excludes the second field of each interlaced frame from the list of frames, because H.264 may have a packet for
   * each field. A second field has no timestamp, or one that is less than a frame after that of the first field.
   */
  hideSecondFields(frameTicks: number): void {
    for (let at = this.firstKey + 1; at < this.length; at += 1) {
      if (Math.abs(this.pts.at(at) - this.pts.at(at - 1)) > 0.75 * frameTicks) continue;
      this.#isHidden.set(at, 1);
      this.isKey.set(at, 0);
      at += 1;
    }
  }

  /**
   * Returns the sorted timestamps of the frames that a player shows. It omits frames before the first keyframe, frames
   * that an edit list hides, and the fields that `hideSecondFields` has excluded.
   */
  frames(): Float64Array {
    const frames = new Float64Array(this.length);
    const { firstKey } = this;
    let count = 0;
    for (let at = firstKey; at < this.length; at += 1) {
      if (this.#isHidden.at(at) || this.pts.at(at) < this.pts.at(firstKey)) continue;
      frames[count] = this.pts.at(at);
      count += 1;
    }
    return frames.subarray(0, count).sort();
  }

  /** A checksum (FNV-1a) of the sizes and, if `isTimed`, the relative times of a run of packets. */
  checksum(first: number, count: number, isTimed: boolean): number {
    let sum = 0x811c9dc5;
    for (let at = first; at < first + count; at += 1) {
      const timeUs = Math.round((this.pts.at(at) - this.pts.at(first)) * this.tickSec * 1e6);
      for (const value of [this.size.at(at), isTimed ? timeUs : 0]) sum = Math.imul(sum ^ value, 0x01000193);
    }
    return sum >>> 0;
  }
}

const HEADER =
  'codec_name,profile,width,height,pix_fmt,sample_aspect_ratio,color_range,color_space,time_base,extradata_hash';

/**
 * Returns the input options for a demuxer. They make ffmpeg generate timestamps for an MPEG program stream, as on a
 * DVD, because that format omits those of some frames.
 */
export function readingOptions(demuxer: string): string[] {
  return demuxer === 'mpeg' ? ['-fflags', '+genpts'] : [];
}

/**
 * Lists a stream's packets. `hashesHeader` adds a hash of the codec header, which is slow because ffprobe then hashes
 * every packet too.
 * @throws NotChunkable if ffprobe fails
 */
export async function listPackets(
  ffprobe: StreamingFfprobe,
  file: string,
  { stream = 0, hashesHeader = false, demuxer = '', fromSec = 0 } = {},
): Promise<Packets> {
  const packets = new Packets();
  const hash = hashesHeader ? ' -show_data_hash sha256' : '';
  const question = `-select_streams ${stream}${hash} -show_entries packet=pts,dts,size,flags:stream=${HEADER} -of csv`;
  const interval = fromSec > 0 ? ['-read_intervals', `${fromSec.toFixed(6)}%`] : [];
  let rest = '';
  await ask(ffprobe, [...readingOptions(demuxer), ...interval, question].join(' '), file, (text) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) packets.add(line);
  });
  return packets;
}

/** Runs ffprobe with the options in `question`, and returns its whole output. Use it only for short output. */
export async function askFor(ffprobe: StreamingFfprobe, question: string, file: string): Promise<string> {
  const pieces: string[] = [];
  await ask(ffprobe, question, file, (text) => pieces.push(text));
  return pieces.join('');
}

async function ask(
  ffprobe: StreamingFfprobe,
  question: string,
  file: string,
  onStdout: (text: string) => void,
): Promise<void> {
  const { exitCode, stderrTail } = await ffprobe(['-v', 'error', ...question.split(' '), fileArgument(file)], onStdout);
  if (exitCode !== 0) throw new NotChunkable(`ffprobe failed: ${failureReason(stderrTail) ?? `exit code ${exitCode}`}`);
}
