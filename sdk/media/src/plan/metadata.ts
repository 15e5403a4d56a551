/** Plans the output's tags. By default, ffmpeg drops the recording date and copies the location. */
import type { Probe } from '../probe/result.js';
import { printable, type Tags, tagOf } from '../probe/streams.js';
import type { Step, Track } from './step.js';

const LOCATION = /(?:^|[^a-z])(?:location|gps|xyz|latitude|longitude)/i;
/** mkvmerge's statistics of a track, which are wrong once it is re-encoded. */
const STATISTICS = /^(?:BPS|DURATION-|NUMBER_OF_|_STATISTICS_)/;
const DATE = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[\d.:+Z-]{0,16}$/;
const ISO_6709 = /^[-+][-+\d.]{3,60}\/?$/;

/** Returns the options that keep the recording date, clear stale statistics, and keep or remove the location. */
export function planMetadata({ format, streams }: Probe, tracks: readonly Track[], keepsLocation: boolean): Step {
  const first = (pattern: RegExp, ...keys: string[]): string | undefined =>
    keys
      .flatMap((key) => [format, ...streams].map(({ tags }) => tagOf(tags, key) ?? ''))
      .find((value) => pattern.test(value));
  const set = (key: string, value: string | undefined): string[] =>
    value === undefined ? [] : ['-metadata', `${key}=${value}`];
  // Copy an Ogg stream's tags, such as title and artist, to the file, because MP4 cannot store them on a stream.
  const song = format.format_name === 'ogg' && tracks[0]?.source.codec_type === 'audio' ? tracks[0].source : undefined;
  const options = [
    ...(song ? ['-map_metadata:g', `0:s:${song.index}`] : []),
    ...set('creation_time', first(DATE, 'creation_time', 'com.apple.quicktime.creationdate', 'modification_date')),
    ...tracks.flatMap(({ source, options }, at) =>
      options['c'] === 'copy' ? [] : cleared(source.tags, STATISTICS, `:s:${at}`),
    ),
  ];
  if (keepsLocation) {
    // Copy Apple's location tag to `location`, because the MOV muxer does not write Apple's key.
    const apple = tagOf(format.tags, 'location') ? undefined : first(ISO_6709, 'com.apple.quicktime.location.iso6709');
    return { options: [...options, ...set('location', apple)] };
  }
  const removed = [
    ...cleared((song ?? format).tags, LOCATION, ''),
    ...tracks.flatMap(({ source }, at) => cleared(source.tags, LOCATION, `:s:${at}`)),
  ];
  const hasLocation = removed.length > 0 || tracks.some(({ source }) => source.location === 'found');
  const notices = hasLocation ? [{ code: 'location_removed', message: 'the location is removed' }] : [];
  return { options: [...options, ...removed], notices };
}

/** Passes on the reel name. MOV holds it in the timecode track, which ffmpeg rebuilds from the tags of the video. */
export function planReelName({ format, streams }: Probe, video: Track | undefined, output: string): Step {
  if (video === undefined) return {};
  const holders = [video.source, ...streams, format];
  const reel = holders.map(({ tags }) => tagOf(tags, 'reel_name')).find(Boolean);
  if (reel === undefined) return {};
  const hasTimecode = [video.source, format].some(({ tags }) => tagOf(tags, 'timecode'));
  if (/\.(?:mkv|mxf|nut)$/i.test(output) || (hasTimecode && /\.mov$/i.test(output)))
    return { options: ['-metadata:s:0', `reel_name=${printable(reel)}`] };
  return { notices: [{ code: 'metadata_dropped', message: `the reel name (${printable(reel)}) is dropped` }] };
}

function cleared(tags: Tags | undefined, pattern: RegExp, specifier: string): string[] {
  const keys = Object.keys(tags ?? {}).filter((key) => pattern.test(key) && /^[^=\p{Cc}]{1,200}$/u.test(key));
  return keys.flatMap((key) => [`-metadata${specifier}`, `${key}=`]);
}
