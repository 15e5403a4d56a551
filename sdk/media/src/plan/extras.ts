/** Plans subtitles, attachments and cover art, and names every stream that is left out. */
import type { Capabilities } from '../capabilities.js';
import type { Notice } from '../notice.js';
import type { Preset } from '../presets.js';
import { describe, isCover, isDecodable, printable, type Stream, tagOf, tracksOf } from '../probe/streams.js';
import { type Container, converted, copied, type Track } from './step.js';

const MATROSKA_SUBTITLES = /^(?:subrip|ass|ssa|webvtt|hdmv_pgs_subtitle|dvd_subtitle|dvb_subtitle)$/;
export const TEXT_SUBTITLES = /^(?:subrip|ass|ssa|webvtt|mov_text|text|microdvd|sami|subviewer)$/;
const IMAGES: ReadonlyMap<string | undefined, { extension: string; type: string }> = new Map([
  ['mjpeg', { extension: 'jpg', type: 'image/jpeg' }],
  ['png', { extension: 'png', type: 'image/png' }],
]);

/** The subtitles, cover art and attachments that can be mapped, in the order that muxers need. */
export function planExtras(streams: readonly Stream[], { keeps }: Preset, container: Container): Track[] {
  const subtitles = keeps.includes('subtitles') ? tracksOf(streams, 'subtitle') : [];
  const covers = keeps.includes('cover') && container === 'mp4' ? coversOf(streams) : [];
  const attachments = keeps.includes('attachments') && container === 'matroska' ? tracksOf(streams, 'attachment') : [];
  return [
    ...subtitles.flatMap((source) => subtitle(source, container) ?? []),
    ...[...covers, ...attachments].map(copied),
  ];
}

/** The cover art that both MP4 and Matroska can hold. */
export function coversOf(streams: readonly Stream[]): Stream[] {
  return streams.filter((stream) => isCover(stream) && IMAGES.has(stream.codec_name) && isDecodable(stream));
}

/** Output options that attach an extracted cover as stream `at`. Mapping it would make a second video track. */
export function attachCover(cover: Stream, file: string, at: number): string[] {
  const image = IMAGES.get(cover.codec_name);
  const name = printable(tagOf(cover.tags, 'filename') ?? `cover.${image?.extension}`);
  return ['-attach', file, `-metadata:s:${at}`, `mimetype=${image?.type}`, `-metadata:s:${at}`, `filename=${name}`];
}

/** One notice for each stream. ffmpeg rebuilds the timecode and chapter tracks of MP4, so they are not lost. */
export function droppedNotices(dropped: readonly Stream[], preset: Preset, capabilities: Capabilities): Notice[] {
  return dropped
    .filter(({ codec_type, codec_tag_string: tag }) => codec_type !== 'data' || (tag !== 'tmcd' && tag !== 'text'))
    .filter((stream) => preset.video !== undefined || stream.codec_type !== 'video' || isCover(stream))
    .map((stream) => ({
      code: 'track_dropped',
      message: `${describe(stream)} is left out: ${whyDropped(stream, preset, capabilities)}`,
    }));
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
  const type = stream.codec_type;
  if (stream.isEmpty) return 'it is empty';
  if (isCover(stream)) return keeps.includes('cover') ? 'this job cannot attach it' : `${name} keeps no cover art`;
  if (type === 'audio' || type === 'video') {
    return isDecodable(stream, capabilities) ? `${name} keeps one ${type} track` : 'this ffmpeg cannot decode it';
  }
  if (type !== 'subtitle' && type !== 'attachment') return 'no preset keeps data tracks';
  return keeps.includes(`${type}s`) ? 'the container cannot hold it' : `${name} keeps no ${type}s`;
}
