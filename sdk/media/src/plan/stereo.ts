/**
 * Returns notices about what spatial, 3D and 360° video loses in an encode. ffmpeg encodes only the base layer, and not
 * all its releases keep the 3D and 360° tags.
 */
import type { Notice } from '../notice.js';
import { type Probe, sideDataOf } from '../probe/result.js';
import type { Stream } from '../probe/streams.js';

export function stereoNotices(probe: Probe, stream: Stream): Notice[] {
  const notices: Notice[] = [];
  if (stream.view_ids_available?.includes(',')) {
    notices.push({
      code: 'view_dropped',
      message: 'the second view of the spatial video is dropped; the output is 2D',
    });
  } else if (probe.hasLayers && !stream.pix_fmt?.startsWith('yuva')) {
    const message = 'the second layer of the video is dropped: the second view of spatial video, or transparency';
    notices.push({ code: 'view_dropped', message });
  }
  const projection = sideDataOf(probe, stream, 'Spherical')?.['projection'] ?? 'rectilinear';
  if (projection !== 'rectilinear')
    notices.push({ code: 'metadata_dropped', message: 'the 360° projection tag may be lost' });
  const packing = sideDataOf(probe, stream, 'Stereo 3D')?.['type'] ?? '2D';
  if (packing !== '2D' && packing !== 'unspecified')
    notices.push({ code: 'metadata_dropped', message: `the 3D tag (${packing}) may be lost` });
  return notices;
}
