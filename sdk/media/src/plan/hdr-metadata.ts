/** Plans what to keep of the HDR metadata in a video's side data: light levels, Dolby Vision and HDR10+. */
import { type Capabilities, offers } from '../capabilities.js';
import { MediaError } from '../media-error.js';
import { hasCaptions, type Probe, sideDataOf } from '../probe/result.js';
import { numberOf, type Stream } from '../probe/streams.js';
import type { Step } from './step.js';
import { isHdr } from './tone-map.js';

/**
 * The filter that removes all side data from frames, captions included. Dynamic HDR metadata cannot be removed alone,
 * because ffmpeg releases differ in their names for its types.
 */
export const DELETE_SIDE_DATA = 'sidedata=mode=delete';
const LIGHT_LEVELS: readonly string[] = ['MASTERING_DISPLAY_METADATA', 'CONTENT_LIGHT_LEVEL'];

/**
 * Plans which side data to remove.
 * @throws MediaError input_unsupported for Dolby Vision without a standard base layer
 */
export function planSideData(probe: Probe, stream: Stream, toSdr: boolean, { filters }: Capabilities): Step {
  const has = (type: string): boolean => sideDataOf(probe, stream, type) !== undefined;
  const dolby = sideDataOf(probe, stream, 'DOVI');
  if (dolby?.['dv_bl_signal_compatibility_id'] === 0 && !isHdr(stream.color_transfer)) {
    const cause = 'it has no HDR10 or HLG base layer and would come out green and purple; use an HDR10 or SDR version';
    throw new MediaError(
      'input_unsupported',
      `${probe.label} is Dolby Vision profile ${dolby['dv_profile']}: ${cause}`,
    );
  }
  const dynamic = [
    ...(has('DOVI') || has('Dolby Vision') ? ['Dolby Vision'] : []),
    ...(has('HDR10+') ? ['HDR10+'] : []),
  ];
  const messages = dynamic.map((name) => `${name} metadata is dropped; the base layer is encoded`);
  // Remove stale HDR metadata, because encoders copy it since ffmpeg 7, and a TV would then take SDR for HDR.
  const isStale = dynamic.length > 0 || (toSdr && isHdr(stream.color_transfer));
  const sparesCaptions = dynamic.length === 0 && hasCaptions(probe, stream);
  const deletions = sparesCaptions
    ? LIGHT_LEVELS.map((type) => `${DELETE_SIDE_DATA}:type=${type}`)
    : [DELETE_SIDE_DATA];
  return {
    filters: isStale && offers(filters, 'sidedata') ? deletions : [],
    notices: messages.map((message) => ({ code: 'metadata_dropped', message })),
  };
}

/** The brightest light that the video states, in cd/m², or zero. */
export function peakNitsOf(probe: Probe, stream: Stream): number {
  return (
    numberOf(sideDataOf(probe, stream, 'Content light level')?.['max_content']) ||
    numberOf(sideDataOf(probe, stream, 'Mastering display')?.['max_luminance'])
  );
}

/**
 * Returns the light levels of HDR10 as parameters of libx265, because before release 7 ffmpeg does not pass them on.
 */
export function x265LightLevels(probe: Probe, stream: Stream): string[] {
  const display = sideDataOf(probe, stream, 'Mastering display');
  const light = sideDataOf(probe, stream, 'Content light level');
  const params: string[] = [];
  if (display !== undefined) {
    // H.265 stores chromaticity in units of 0.00002, and luminance in units of 0.0001 cd/m².
    const pair = (unit: number, ...keys: string[]): string =>
      `(${keys.map((key) => Math.round(numberOf(display[key]) * unit))})`;
    const xy = (name: string): string => pair(50_000, `${name}_x`, `${name}_y`);
    const luminance = pair(10_000, 'max_luminance', 'min_luminance');
    params.push(`master-display=G${xy('green')}B${xy('blue')}R${xy('red')}WP${xy('white_point')}L${luminance}`);
  }
  if (light !== undefined) params.push(`max-cll=${numberOf(light['max_content'])},${numberOf(light['max_average'])}`);
  return params.length === 0 ? [] : ['-x265-params', params.join(':')];
}
