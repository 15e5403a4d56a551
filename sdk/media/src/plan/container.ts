/**
 * Checks which codecs an output's extension can hold. ffmpeg refuses some mismatches only late, and writes others into
 * files that nothing plays.
 */
import { MediaError } from '../media-error.js';
import type { Preset } from '../presets.js';
import type { Container } from './step.js';

/** Extensions, and the video and audio codecs that they hold. */
const HOLDS: readonly (readonly [RegExp, RegExp])[] = [
  [/^(?:mkv|mov|nut)$/, /^/],
  [/^(?:mp4|mpd)$/, /^(?:h264|hevc|aac|e?ac3|mp[23]|alac|flac|opus)$/],
  [/^(?:ts|m2ts?|mts|m3u8)$/, /^(?:h264|hevc|aac|aac_latm|e?ac3|mp[23]|dts|truehd|opus)$/],
  [/^(?:m4v|f4v|flv|3gp|3g2|ismv|asf|wmv)$/, /^(?:h264|aac)$/],
  [/^avi$/, /^(?:h264|prores|aac|pcm_s16le)$/],
  [/^mxf$/, /^(?:prores|pcm_s16le)$/],
  [/^(?:m4[ab]|mka|aac|adts)$/, /^aac$/],
];
const NAMES: Readonly<Record<string, string>> = {
  h264: 'H.264 video',
  hevc: 'H.265 video',
  prores: 'ProRes video',
  aac: 'AAC audio',
};

/** The family of the output's container. */
export function containerOf(output: string): Container {
  if (/\.mk[va]$/i.test(output)) return 'matroska';
  return /\.(?:mp4|m4[avb]|mov)$/i.test(output) ? 'mp4' : 'other';
}

/**
 * Refuses an output whose file extension names a container that cannot hold the preset's codecs.
 * @param audioCodecs the codecs of the planned audio tracks, if the input is already known
 * @throws MediaError output_unsupported
 */
export function checkExtension(preset: Preset, output: string, audioCodecs: readonly string[] = []): void {
  const extension = /\.([^./]*)$/.exec(output)?.[1] ?? '';
  const held = HOLDS.find(([extensions]) => extensions.test(extension.toLowerCase()))?.[1];
  const mismatch = [preset.video?.codec ?? 'aac', ...audioCodecs].find((codec) => !held?.test(codec));
  if (mismatch === undefined) return;
  const file = extension === '' ? 'a file without an extension' : `a .${extension} file`;
  throw new MediaError(
    'output_unsupported',
    `${preset.name} cannot write its ${NAMES[mismatch] ?? `${mismatch} audio`} to ${file}; use ${preset.extension}`,
  );
}
