/** Keeps the closed captions (CEA-608 and CEA-708) that broadcasts carry inside the video, or says why not. */
import { type Capabilities, releaseOf } from '../capabilities.js';
import { hasCaptions, type Probe } from '../probe/result.js';
import type { Stream } from '../probe/streams.js';
import { DELETE_SIDE_DATA } from './hdr-metadata.js';
import type { Step } from './step.js';

/**
 * The first ffmpeg release (6.1) with which H.265 output keeps captions. 6.0 accepts them too, but its deinterlacers
 * double them.
 */
const HEVC_CAPTIONS_FROM = 601;

/** Plans the captions, given the video plan's `filters`. libx264 keeps captions without an option. */
export function planCaptions(
  probe: Probe,
  stream: Stream,
  codec: string,
  filters: readonly string[],
  capabilities: Capabilities,
): Step {
  const dropped = (why: string): Step => ({
    notices: [{ code: 'captions_dropped', message: `the closed captions in the video are left out: ${why}` }],
  });
  if (!hasCaptions(probe, stream)) return {};
  if (filters.includes(DELETE_SIDE_DATA)) return dropped('they go with the dynamic HDR metadata');
  if (codec === 'h264') return {};
  if (codec !== 'hevc') return dropped(`${codec} cannot hold them`);
  const release = releaseOf(capabilities);
  if (release >= HEVC_CAPTIONS_FROM) return { options: ['-a53cc:v', '1'] };
  return dropped(
    `H.265 keeps them only with ffmpeg 6.1 or newer${release > 0 ? '' : ', and the release is not known'}`,
  );
}
