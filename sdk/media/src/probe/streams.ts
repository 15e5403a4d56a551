/** Defines ffprobe's description of a stream, with ffprobe's field names, and the queries that plans run on it. */
import { type Capabilities, offers } from '../capabilities.js';

/** A file's or a stream's tags. They come from the file, so they are untrusted. */
export type Tags = Readonly<Record<string, string>>;
/** One entry of a `side_data_list`. */
export type SideData = Readonly<Record<string, string | number>>;

/** The fields of `-show_streams` that are used, and what further probes found. */
export interface Stream {
  readonly index: number;
  readonly codec_type?: string;
  readonly codec_name?: string;
  readonly codec_tag_string?: string;
  readonly width?: number;
  readonly height?: number;
  readonly pix_fmt?: string;
  readonly sample_aspect_ratio?: string;
  readonly field_order?: string;
  readonly color_range?: string;
  readonly color_space?: string;
  readonly color_transfer?: string;
  readonly color_primaries?: string;
  readonly r_frame_rate?: string;
  readonly avg_frame_rate?: string;
  readonly sample_fmt?: string;
  readonly sample_rate?: string;
  readonly channels?: number;
  readonly channel_layout?: string;
  readonly start_time?: string;
  readonly duration?: string;
  readonly duration_ts?: number;
  readonly nb_frames?: string;
  readonly closed_captions?: number;
  readonly view_ids_available?: string;
  readonly extradata?: string;
  readonly disposition?: Readonly<Record<string, number>>;
  readonly tags?: Tags;
  readonly side_data_list?: readonly SideData[];
  /** Whether the track has no frames. */
  readonly isEmpty?: boolean;
  /** The time of the track's last packet. It is read only if the duration in the file's header is in doubt. */
  readonly lastSec?: number;
  /** How much audio an edit list hides at the start. */
  readonly hiddenSec?: number;
  /** Whether cover art says where it was taken. It is read only for a preset that removes the location. */
  readonly location?: 'found' | 'possible';
  /**
   * Set only if the audio's channel count or sample rate changes within the track. It holds the highest value of each,
   * and whether the sample rate changes.
   */
  readonly changesUpTo?: { readonly channels: number; readonly rateHz: number; readonly rateChanges: boolean };
}

/** Reads `2.5`, `30000/1001` or `16:9`. Zero for anything else, such as `N/A` and `0/0`. */
export function numberOf(text: string | number | undefined): number {
  const [top, bottom = 1] = String(text).split(/[/:]/);
  const value = Number(top) / Number(bottom);
  return Number.isFinite(value) ? value : 0;
}

/** Looks up a tag case-insensitively, because containers capitalise tags differently. `key` must be in lower case. */
export function tagOf(tags: Tags | undefined, key: string): string | undefined {
  return Object.entries(tags ?? {}).find(([name]) => name.toLowerCase() === key)?.[1];
}

/** Whether a stream is cover art, which ffmpeg lists as a video stream. */
export function isCover(stream: Stream): boolean {
  return stream.disposition?.['attached_pic'] === 1;
}

/** The streams of one type, without cover art. */
export function tracksOf(streams: readonly Stream[], type: string): Stream[] {
  return streams.filter((stream) => stream.codec_type === type && !isCover(stream));
}

/**
 * Whether this ffmpeg can decode a stream. A stream without a pixel or sample format counts as undecodable: ffprobe
 * gets that format from the decoder, so it reports none for a track that is declared but has no data.
 */
export function isDecodable(stream: Stream, capabilities?: Capabilities): boolean {
  const { codec_name: codec, pix_fmt, sample_fmt, width, channels } = stream;
  const isDescribed = (pix_fmt ?? sample_fmt ?? 'unknown') !== 'unknown' && (width ?? channels ?? 0) > 0;
  return codec !== undefined && isDescribed && offers(capabilities?.decoders, codec);
}

/** The track that is marked as default, or else the first. */
export function defaultOf(tracks: readonly Stream[]): Stream | undefined {
  return tracks.find(({ disposition }) => disposition?.['default'] === 1) ?? tracks[0];
}

/**
 * Returns the video track to encode. It picks an MJPEG or PNG track only if there is no other, because a remux can turn
 * cover art into an ordinary track.
 */
export function mainVideo(streams: readonly Stream[]): Stream | undefined {
  const videos = tracksOf(streams, 'video').filter((stream) => isDecodable(stream));
  return (
    defaultOf(videos.filter(({ codec_name }) => codec_name !== 'mjpeg' && codec_name !== 'png')) ?? defaultOf(videos)
  );
}

/** Names a stream for messages, as in `audio track 2 (ac3, ger)`. The number is ffmpeg's stream index. */
export function describe(stream: Stream): string {
  const { codec_type: type = 'unknown', index, tags } = stream;
  const kind = isCover(stream) ? 'cover art' : type === 'attachment' ? type : `${type} track`;
  const facts = [tagOf(tags, 'filename') ?? codecOf(stream), tagOf(tags, 'language')].filter(
    (fact) => fact && fact !== 'und',
  );
  return `${kind} ${index}${facts.length === 0 ? '' : ` (${printable(facts.join(', '))})`}`;
}

/**
 * Returns the codec's name, or else its tag. For a data stream it prefers a printable tag, which is more specific.
 * ffprobe prints a missing tag as `[0][0][0][0]`.
 */
export function codecOf({ codec_type, codec_name, codec_tag_string }: Stream): string | undefined {
  const tag = codec_tag_string === '[0][0][0][0]' ? undefined : codec_tag_string;
  return codec_type === 'data' && !tag?.includes('[') ? (tag ?? codec_name) : (codec_name ?? tag);
}

/** Shortens text from a file and replaces its control characters, so that it is safe as one line on a terminal. */
export function printable(text: string): string {
  return text.slice(0, 160).replace(/\p{Cc}/gu, ' ');
}
