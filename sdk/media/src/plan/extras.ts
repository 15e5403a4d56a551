/** Plans subtitles, attachments and cover art, and names every stream that is left out. */
import { type Capabilities, offers } from '../capabilities.js';
import type { Notice } from '../notice.js';
import type { Preset } from '../presets.js';
import { codecOf, describe, isCover, isDecodable, printable, type Stream, tagOf, tracksOf } from '../probe/streams.js';
import { type Container, converted, copied, type Track } from './step.js';

const MATROSKA_SUBTITLES = /^(?:subrip|ass|ssa|webvtt|hdmv_pgs_subtitle|dvd_subtitle|dvb_subtitle)$/;
export const TEXT_SUBTITLES = /^(?:subrip|ass|ssa|webvtt|mov_text|eia_608|text|microdvd|sami|subviewer)$/;
/** The codec tags of MP4 subtitles that ffmpeg reports as data streams. */
const SUBTITLES_AS_DATA = /^(?:stpp|wvtt|dfxp)$/;
const IMAGES: ReadonlyMap<string | undefined, { extension: string; type: string }> = new Map([
  ['mjpeg', { extension: 'jpg', type: 'image/jpeg' }],
  ['png', { extension: 'png', type: 'image/png' }],
]);
/** Newer releases write a frame's EXIF data, side data of type 31, into a PNG. The filter has no name for that type. */
const WITHOUT_EXIF = 'sidedata=mode=delete:type=31';

/** Returns the subtitles, cover art and attachments to keep with `-map`, in the order that muxers need. */
export function planExtras(streams: readonly Stream[], { keeps }: Preset, container: Container): Track[] {
  const subtitles = keeps.includes('subtitles') ? tracksOf(streams, 'subtitle') : [];
  const covers = keeps.includes('cover') && container === 'mp4' ? coversOf(streams) : [];
  const attachments = keeps.includes('attachments') && container === 'matroska' ? tracksOf(streams, 'attachment') : [];
  return [
    ...subtitles.flatMap((source) => subtitle(source, container) ?? []),
    ...covers.map((cover) => (cover.location === undefined ? copied(cover) : withoutMetadata(cover))),
    ...attachments.map(copied),
  ];
}

/** Encodes cover art anew in its own format and at the best quality, because ffmpeg cannot copy it without its metadata. */
function withoutMetadata(source: Stream): Track {
  const codec = source.codec_name ?? '';
  return { source, codec, options: { c: codec, q: '1', filter: WITHOUT_EXIF }, notices: [] };
}

/** The cover art that both MP4 and Matroska can hold. */
export function coversOf(streams: readonly Stream[]): Stream[] {
  return streams.filter((stream) => isCover(stream) && IMAGES.has(stream.codec_name) && isDecodable(stream));
}

/**
 * Returns the output options that attach extracted cover art as the stream with the index `at`. With `-map`, the cover
 * would become a second video track.
 */
export function attachCover(cover: Stream, file: string, at: number): string[] {
  const image = IMAGES.get(cover.codec_name);
  const name = printable(tagOf(cover.tags, 'filename') ?? `cover.${image?.extension}`);
  return ['-attach', file, `-metadata:s:${at}`, `mimetype=${image?.type}`, `-metadata:s:${at}`, `filename=${name}`];
}

/**
 * Returns a notice for each dropped stream, and one for all timed metadata. The timecode and chapter tracks of MP4 get
 * none, because ffmpeg rebuilds them.
 */
export function droppedNotices(dropped: readonly Stream[], preset: Preset, capabilities: Capabilities): Notice[] {
  const named = dropped
    .filter(({ codec_type, codec_tag_string: tag }) => codec_type !== 'data' || (tag !== 'tmcd' && tag !== 'text'))
    .filter((stream) => preset.video !== undefined || stream.codec_type !== 'video' || isCover(stream));
  const data = tracksOf(named, 'data').filter(({ codec_tag_string = '' }) => !SUBTITLES_AS_DATA.test(codec_tag_string));
  return [
    ...named
      .filter((stream) => !data.includes(stream))
      .map((stream) => `${describe(stream)} is left out: ${whyDropped(stream, preset, capabilities)}`),
    ...(data.length === 0 ? [] : [`${describeData(data)} left out: no preset keeps timed metadata`]),
  ].map((message) => ({ code: 'track_dropped', message }));
}

function describeData(tracks: readonly Stream[]): string {
  const codecs = [...new Set(tracks.flatMap((track) => codecOf(track) ?? []))];
  const kinds = codecs.length === 0 ? '' : ` (${printable(codecs.join(', '))})`;
  const numbers = tracks.map(({ index }) => index).join(', ');
  return tracks.length === 1 ? `data track ${numbers}${kinds} is` : `data tracks ${numbers}${kinds} are`;
}

function subtitle(source: Stream, container: Container): Track | undefined {
  const from = source.codec_name ?? '';
  if (container === 'other') return undefined;
  if (container === 'matroska' ? MATROSKA_SUBTITLES.test(from) : from === 'mov_text') return copied(source);
  if (!TEXT_SUBTITLES.test(from)) return undefined;
  const codec = container === 'matroska' ? 'subrip' : 'mov_text';
  return { source, codec, options: { c: codec }, notices: [converted(source, `converted to ${codec}`)] };
}

function whyDropped(stream: Stream, { name, keeps }: Preset, capabilities: Capabilities): string {
  const { codec_type: type, codec_name: codec } = stream;
  if (stream.isEmpty) return 'it is empty';
  if (isCover(stream)) return keeps.includes('cover') ? 'this job cannot attach it' : `${name} keeps no cover art`;
  if (type === 'audio' || type === 'video') {
    if (isDecodable(stream, capabilities)) return `${name} keeps one ${type} track`;
    // Detect a track that a broadcast announces but does not send. Without packets, it has no width or channel count.
    const isSilent =
      codec !== undefined && offers(capabilities.decoders, codec) && (stream.width ?? stream.channels) === 0;
    return isSilent ? 'it has no data at the start of the file' : 'this ffmpeg cannot decode it';
  }
  if (type !== 'subtitle' && type !== 'attachment') return 'this ffmpeg cannot read it';
  if (!keeps.includes(`${type}s`)) return `${name} keeps no ${type}s`;
  return type === 'subtitle' && codec === undefined ? 'this ffmpeg cannot read it' : 'the container cannot hold it';
}
