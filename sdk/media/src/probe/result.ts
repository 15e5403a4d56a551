/** Defines the result of a probe, and the queries that plans run on it. */
import type { SideData, Stream, Tags } from './streams.js';

export interface Packet {
  readonly stream_index?: number;
  readonly pts_time?: string;
  readonly duration_time?: string;
  readonly flags?: string;
  readonly pos?: string;
  readonly side_data_list?: readonly SideData[];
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
  /**
   * The main video's last packets. They are read only for formats in which one frame can stay on screen for a long
   * time. The list is empty if the file's end is damaged or cannot be located.
   */
  readonly lastPackets?: readonly Packet[];
  /** The main video's first frames. They are sampled because containers often omit interlacing and HDR metadata. */
  readonly frames: readonly {
    readonly width?: number;
    readonly height?: number;
    readonly sample_aspect_ratio?: string;
    readonly interlaced_frame?: number;
    readonly top_field_first?: number;
    readonly side_data_list?: readonly SideData[];
  }[];
  /** Whether the main video is H.265 with more than one layer. */
  readonly hasLayers?: boolean;
  /**
   * Whether the audio is encrypted. It is set only for an MP4 without readable video. Otherwise the video's packets
   * show the encryption.
   */
  readonly isAudioEncrypted?: boolean;
  /** ffprobe's warnings. */
  readonly log: string;
}

/** The demuxers whose header states the duration. For the others, ffprobe subtracts timestamps, which may jump. */
const STATES_DURATION = /^(?:mov|matroska|flv|mxf|mp3|flac|wav|w64|aiff|caf|wv|ape|tta)$/;

/** Returns the number of packets before the first keyframe. A recording of a broadcast can start between keyframes. */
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

/** Returns the first side data entry whose type contains `type`. It searches the stream, then the sampled frames. */
export function sideDataOf({ frames }: Probe, stream: Stream, type: string): SideData | undefined {
  const all = [stream, ...frames].flatMap(({ side_data_list }) => side_data_list ?? []);
  return all.find((data) => String(data['side_data_type']).includes(type));
}

/** Whether the first frames of the video carry closed captions. */
export function hasCaptions(probe: Probe, stream: Stream): boolean {
  return stream.closed_captions === 1 || sideDataOf(probe, stream, 'A53') !== undefined;
}

/**
 * Whether this file's format states the duration in its header. ffprobe may still estimate it: see {@link isEstimated}.
 */
export function statesDuration(probe: Probe): boolean {
  return STATES_DURATION.test(demuxerOf(probe));
}

/** Whether ffprobe estimated the duration from the file's size and bitrate. */
export function isEstimated({ log }: Probe): boolean {
  return log.includes('Estimating duration from bitrate');
}
