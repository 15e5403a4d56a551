/** Chooses the audio tracks of an output, with their codecs and channel layouts. */
import { type Capabilities, offers } from '../capabilities.js';
import { MediaError } from '../media-error.js';
import type { Notice } from '../notice.js';
import type { Preset } from '../presets.js';
import type { Probe } from '../probe/result.js';
import { defaultOf, describe, isDecodable, numberOf, type Stream, tracksOf } from '../probe/streams.js';
import { type Container, converted, copied, type Track } from './step.js';

/** Fills holes in the timestamps with silence. Without it everything after a hole plays early. */
const FILL_GAPS = 'aresample=async=1';
/**
 * The filter that limits the peaks of a downmix, which can exceed full scale by 8 dB. Normalising the mix instead would
 * make all dialogue that much quieter. The limit is 6 dB below full scale, because ffmpeg's AAC encoder overshoots by
 * up to 5.6 dB on a dense mix and in the centre channel of 5.1. A longer attack time would delay the audio more.
 */
const LIMIT_PEAKS = 'alimiter=limit=0.5:attack=1:release=200:level=0';
/**
 * The resampler option that normalises a downmix where its peaks cannot be limited: if extra channels appear only
 * midway, as in a broadcast, or if ffmpeg lacks `alimiter`. Stereo is not mixed, so it is unaffected.
 */
const NORMALISE_MIX = 'rematrix_maxval=0.8';
const MAX_AAC_HZ = 48_000;
/**
 * If an edit list hides at most this much audio at the start, that audio counts as the encoder's priming samples, which
 * the decoder needs, and not as a trimmed start.
 */
const MAX_PRIMING_SEC = 0.15;
const RATE_CHANGED: Notice = {
  code: 'sample_rate_changed',
  message: 'ffmpeg may insert pauses after the change of sample rate; if so, encode the parts separately',
};
const COPYABLE: Readonly<Record<Container, RegExp>> = {
  matroska:
    /^(?:aac|e?ac3|mp[123]|dts|truehd|mlp|flac|alac|opus|vorbis|tta|wavpack|wmav[12]|pcm_(?:u8|s(?:16|24|32)[lb]e|f(?:32|64)le))$/,
  mp4: /^(?:aac|e?ac3|mp[23]|alac)$/,
  other: /^/,
};

/**
 * Plans the audio tracks.
 * @throws MediaError no_audio, or input_unsupported if the input has audio and the output would have none
 */
export function planAudio(
  { streams, label }: Probe,
  { audio, video }: Preset,
  container: Container,
  capabilities: Capabilities,
): Track[] {
  const all = tracksOf(streams, 'audio').filter(({ isEmpty }) => !isEmpty);
  const canCopy = ({ codec_name, channels = 0 }: Stream): boolean =>
    audio.mode === 'lossless' && codec_name !== undefined && channels > 0 && COPYABLE[container].test(codec_name);
  const usable = all.filter((stream) => canCopy(stream) || isDecodable(stream, capabilities));
  const main = defaultOf(usable);
  if (main === undefined) {
    const lost = all.find(({ channels = 0 }) => channels > 0);
    if (lost) throw new MediaError('input_unsupported', `this ffmpeg cannot decode ${describe(lost)} of ${label}`);
    if (video === undefined) throw new MediaError('no_audio', `${label} has no audio`);
    return [];
  }
  switch (audio.mode) {
    case 'aac':
      return [aac(main, audio.kbps, audio.surround, capabilities)];
    case 'pcm':
      return usable.map((source) => encoded(source, 'pcm_s16le'));
    case 'lossless':
      return usable.map((source) => {
        const converts = !canCopy(source) || (copyProblem(source, container) && isDecodable(source, capabilities));
        return converts ? lossless(source, container, capabilities) : copied(source);
      });
  }
}

/** Returns why a copy of an audio track would play wrongly although the container can hold its codec, or undefined. */
function copyProblem({ changesUpTo, hiddenSec = 0 }: Stream, container: Container): string | undefined {
  if (changesUpTo !== undefined) return 'its channels or sample rate change midway';
  // Only MP4 has edit lists, so a copy in another container would play the audio that the input's edit list hides.
  // Dropping the hidden packets would not help, because ffmpeg 9 would still tell players to skip that much audio.
  return container !== 'mp4' && hiddenSec > MAX_PRIMING_SEC ? 'a copy would bring back its trimmed start' : undefined;
}

function encoded(source: Stream, codec: string): Track {
  return { source, codec, options: { c: codec, filter: FILL_GAPS }, notices: [] };
}

/** Plans an AAC track in mono, stereo or 5.1. Other layouts need a program config element, which players get wrong. */
function aac(source: Stream, kbps: number, surround: boolean, capabilities: Capabilities): Track {
  const { channels = 0, channel_layout: from = 'unknown' } = source;
  const isUnknown = /^(?:unknown|\d+ channels$)/.test(from);
  const isAmbisonic = from.startsWith('ambisonic');
  const hasSurround = !isAmbisonic && (isUnknown ? channels === 6 : channels >= 5);
  const layout = surround && channels === 1 ? 'mono' : surround && hasSurround ? '5.1' : 'stereo';
  const format = `aformat=channel_layouts=${layout}`;
  const limits = channels > 2 && offers(capabilities.filters, 'alimiter');
  const filters = limits ? [FILL_GAPS, format, LIMIT_PEAKS] : [`${FILL_GAPS}:${NORMALISE_MIX}`, format];
  const changes: string[] = [];
  if (isAmbisonic) filters.unshift('pan=stereo|c0=c0|c1=c0');
  else if (isUnknown && channels > 2 && !hasSurround) filters.unshift(mixOfPairs(channels));
  // Relabel a single channel as mono, because one that is labelled "left" would play on one side only.
  else if (channels === 1 && !isUnknown && from !== 'mono') filters.unshift('pan=mono|c0=c0');
  if (channels > 2 && from !== layout)
    changes.push(`converted from ${isUnknown ? `${channels} channels` : from} to ${layout}`);
  const resamples = numberOf(source.sample_rate) > MAX_AAC_HZ;
  if (resamples) changes.push(`resampled to ${MAX_AAC_HZ} Hz`);
  const options = {
    c: 'aac',
    b: `${layout === '5.1' ? 2 * kbps : kbps}k`,
    filter: filters.join(','),
    // Turn off the AAC encoder's noise substitution after `LIMIT_PEAKS`, because the synthetic noise would have higher
    // peaks than the limiter allows.
    ...(limits && { aac_pns: '0' }),
    ...(resamples && { ar: `${MAX_AAC_HZ}` }),
  };
  return { source, codec: 'aac', options, notices: changes.map((how) => converted(source, how)) };
}

/**
 * Mixes unlabelled channels alternately into left and right. They are usually microphones, and a guessed layout would
 * drop the one that it takes for the LFE.
 */
function mixOfPairs(channels: number): string {
  const names = Array.from({ length: channels }, (_, at) => `c${at}`);
  const sides = [0, 1].map((side) => `c${side}<${names.filter((_, at) => at % 2 === side).join('+')}`);
  return `pan=stereo|${sides.join('|')}`;
}

function lossless(source: Stream, container: Container, { encoders }: Capabilities): Track {
  const { changesUpTo: largest } = source;
  // FLAC holds at most 8 channels, with samples of at most 24 bits.
  const fitsFlac =
    ((largest ?? source).channels ?? 0) <= 8 &&
    !/^pcm_.(?:32|64)/.test(source.codec_name ?? '') &&
    offers(encoders, 'flac');
  const pcm = source.sample_fmt?.startsWith('dbl')
    ? 'pcm_f64le'
    : source.sample_fmt?.startsWith('flt')
      ? 'pcm_f32le'
      : 'pcm_s32le';
  const codec = container === 'mp4' ? 'alac' : fitsFlac ? 'flac' : pcm;
  const track = encoded(source, codec);
  const problem = copyProblem(source, container);
  const why = problem ? `because ${problem}` : 'to fit the container';
  return {
    ...track,
    options: { ...track.options, ...(largest && { ac: `${largest.channels}`, ar: `${largest.rateHz}` }) },
    notices: [
      converted(source, `converted to lossless ${codec} ${why}`),
      ...(largest?.rateChanges ? [RATE_CHANGED] : []),
    ],
  };
}
