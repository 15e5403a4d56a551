/** Works out the output's streams and their options by ffmpeg's rules ("Stream selection" in its manual). */
import { DISPOSITIONS, isCover, type Stream, TEXT_SUBTITLES, tagOf, tracksOf } from '@reelhost/media';
import { AUDIO_OPTIONS, type Command, VIDEO_OPTIONS } from './command.js';
import { NotChunkable } from './not-chunkable.js';

export type Options = Readonly<Record<string, string>>;

/** One stream of the output. */
export interface Track {
  /** Its index in the input. */
  readonly index: number;
  /** Where the join takes the stream from: the chunks, the separately encoded audio, or the input. */
  readonly from: 'chunks' | 'audio' | 'input';
  readonly options: Options;
  readonly disposition: string;
  /**
   * Whether the input stream has a rotation. The join then clears the output's `rotate` tag: ffmpeg 4 would copy it
   * from the input, although the encoded frames are already upright.
   */
  readonly isRotated: boolean;
}

const TYPES: Options = { v: 'video', V: 'video', a: 'audio', s: 'subtitle', t: 'attachment', d: 'data' };

function matching(specifier: string, streams: readonly Stream[]): Stream[] {
  const [whole, type, nth, language] = /^(?:([vVastd])(?::|$))?(?:(\d+)|m:language:(\w+))?$/.exec(specifier) ?? [];
  if (whole === undefined) throw new NotChunkable(`the stream specifier ${specifier} cannot be applied to chunks`);
  const typed = streams.filter(
    (stream) => !type || (stream.codec_type === TYPES[type] && !(type === 'V' && isCover(stream))),
  );
  if (language !== undefined) return typed.filter(({ tags }) => tagOf(tags, 'language') === language);
  return nth === undefined ? typed : typed.slice(Number(nth), Number(nth) + 1);
}

function mapped(maps: readonly string[], streams: readonly Stream[]): Stream[] {
  let selected: Stream[] = [];
  for (const map of maps) {
    const [whole, removes, specifier = '', optional] = /^(-)?0(?::([^?]*))?(\?)?$/.exec(map) ?? [];
    const found = whole === undefined ? [] : matching(specifier, streams);
    if (found.length === 0 && !optional && !removes) throw new NotChunkable(`-map ${map} matches no stream`);
    selected = removes ? selected.filter((stream) => !found.includes(stream)) : [...selected, ...found];
  }
  return selected;
}

function automatic({ options, container }: Command, streams: readonly Stream[]): Stream[] {
  const score = ({ channels = 0, disposition }: Stream): number => channels * (disposition?.['default'] ? 1_000 : 1);
  const audio = tracksOf(streams, 'audio').sort((a, b) => score(b) - score(a));
  const isNamed = options.some(({ name, specifier }) => name === 'c' && specifier === 's');
  const takesText = container === 'mkv' || container === 'webm';
  const subtitles = tracksOf(streams, 'subtitle').filter(
    ({ codec_name = '' }) => isNamed || (takesText && TEXT_SUBTITLES.test(codec_name)),
  );
  return [...tracksOf(streams, 'video'), ...audio.slice(0, 1), ...subtitles.slice(0, 1)];
}

/** Lists the output's streams. @throws NotChunkable unless exactly one video stream is encoded */
export function selectTracks(command: Command, streams: readonly Stream[]): Track[] {
  // Name WebM's default audio encoder explicitly, because the audio is first encoded into another container.
  const defaults = command.container === 'webm' ? [{ name: 'c', specifier: 'a', value: 'libopus' }] : [];
  const options = [...defaults, ...command.options];
  const has = (wanted: string): boolean => options.some(({ name }) => name === wanted);
  const maps = options.filter(({ name }) => name === 'map').map(({ value }) => value);
  const disabled = ['a', 's', 'd'].filter((type) => has(`${type}n`)).map((type) => TYPES[type]);
  // Copy each stream object, because one input stream may be mapped twice.
  const selected = (maps.length > 0 ? mapped(maps, streams) : automatic(command, streams))
    .filter(({ codec_type }) => !disabled.includes(codec_type))
    .map((stream) => ({ ...stream }));
  const videos = tracksOf(selected, 'video');
  if (videos.length !== 1) throw new NotChunkable(`there are ${videos.length} video streams to encode`);
  return selected.map((stream) => {
    const own = (known: ReadonlySet<string>): Options =>
      Object.fromEntries(
        options
          .filter(({ name, specifier }) => known.has(name) && matching(specifier, selected).includes(stream))
          .map(({ name, value }) => [name, value]),
      );
    const { c, disposition, bsf } = own(new Set(['c', 'disposition', 'bsf']));
    if (isCover(stream) && c !== 'copy') throw new NotChunkable('the cover art would be encoded as a second video');
    const isAudio = stream.codec_type === 'audio';
    const isVideo = videos.includes(stream);
    if (bsf !== undefined && !isVideo) throw new NotChunkable('the option -bsf cannot be applied to chunks');
    return {
      index: stream.index,
      from: isVideo ? 'chunks' : isAudio && c !== 'copy' ? 'audio' : 'input',
      options: own(isVideo ? VIDEO_OPTIONS : isAudio ? AUDIO_OPTIONS : new Set(['c'])),
      disposition: dispositionOf(stream, has('disposition') ? [] : selected, disposition),
      isRotated: stream.side_data_list?.some((data) => 'rotation' in data) ?? false,
    };
  });
}

/**
 * Returns the `-disposition` value for an output stream. Like ffmpeg, it makes the first of several streams of a type
 * the default, unless one of them is already the default or the command sets any disposition.
 */
function dispositionOf(stream: Stream, others: readonly Stream[], typed = ''): string {
  if (/^\w/.test(typed)) return typed;
  const alike = others.filter(({ codec_type }) => codec_type === stream.codec_type);
  const lacksDefault = alike.length > 1 && !alike.some(({ disposition }) => disposition?.['default']);
  const flags = DISPOSITIONS.filter((flag) => stream.disposition?.[flag] === 1);
  if (lacksDefault && alike.find((each) => !isCover(each)) === stream) flags.push('default');
  return (flags.join('+') || '0') + typed;
}
