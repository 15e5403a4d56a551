/** Decodes a few frames to learn what the packet list does not show. */
import { numberOf, type Stream } from '@reelhost/media';
import type { Part } from './boundaries.js';
import { askFor, type StreamingFfprobe } from './packets.js';

export type VideoStream = Stream & { readonly time_base: string; readonly chroma_location?: string };

export interface Fields {
  readonly order: 'tff' | 'bff';
  /**
   * The length of a frame in ticks, by which packets that hold only a second field are recognised. Undefined if fewer
   * than two frames were decoded, as is usual for codecs other than H.264.
   */
  readonly frameTicks: number | undefined;
}

/** Enough packets to decode two adjacent frames, even with one field per packet after an open GOP. */
const H264_PACKETS = 32;

/**
 * Returns how a video is interlaced, or undefined if it is progressive. It decodes frames, because the stream's
 * `field_order` is often missing or guessed.
 */
export async function fieldsOf(
  firstKey: number,
  stream: VideoStream,
  input: string,
  ffprobe: StreamingFfprobe,
): Promise<Fields | undefined> {
  if (stream.field_order === 'progressive') return undefined;
  const packets = firstKey + (stream.codec_name === 'h264' ? H264_PACKETS : 1);
  const question = `-select_streams ${stream.index} -read_intervals %+#${packets} -show_entries frame=pts,pkt_pts,interlaced_frame,top_field_first -of csv`;
  const frames = [...(await askFor(ffprobe, question, input)).matchAll(/^frame,([^,\n]{1,20}),1,([01])/gm)];
  if (frames.length === 0) return undefined;
  const gaps = frames.map(([, pts], at) => Number(pts) - Number(frames[at - 1]?.[1])).filter((gap) => gap > 0);
  return { order: frames[0]?.[2] === '1' ? 'tff' : 'bff', frameTicks: gaps.length > 0 ? Math.min(...gaps) : undefined };
}

/**
 * Checks whether the keyframe at the start of `part` decodes to a whole picture. With intra refresh it does not, and a
 * chunk must then start decoding one keyframe earlier.
 */
export async function hasCleanKeyframes(
  part: Part | undefined,
  stream: VideoStream,
  input: string,
  ffprobe: StreamingFfprobe,
): Promise<boolean> {
  if (part === undefined || !/^(?:h264|hevc)$/.test(stream.codec_name ?? '')) return true;
  const at = (pts: number | null): string => (pts === null ? '' : (pts * numberOf(stream.time_base)).toFixed(6));
  const interval = `${at(part.previousKeyPts)}%${at(part.pts + 1 / numberOf(stream.time_base))}`;
  const question = `-select_streams ${stream.index} -skip_frame nointra -read_intervals ${interval} -show_entries frame=pts,pkt_pts -of csv`;
  return (await askFor(ffprobe, question, input)).split(/[,\n]/).includes(String(part.pts));
}
