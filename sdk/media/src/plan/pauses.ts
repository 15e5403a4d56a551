/**
 * Plans the encoding of pauses: frames that are shown for long, as in screen recordings, slide shows and animations.
 */
import { type Capabilities, frameSyncOption, offers } from '../capabilities.js';
import { demuxerOf, type Probe } from '../probe/result.js';
import { numberOf, type Stream } from '../probe/streams.js';
import { endOf } from '../verify/expected.js';
import { frameRateOf, MAX_REORDERED } from './frame-rate.js';
import type { Container } from './step.js';

/** How much longer than the nominal time a frame must stay to count as a pause. */
const MIN_PAUSE_SEC = 0.15;
/** The longest believable duration of the last frame. A longer one is assumed to come from a wrong header. */
const MAX_HOLD_SEC = 6 * 3600;
const STORES_DURATIONS = /^(?:mov|matroska|gif|apng)$/;

/**
 * The filters to put before and after those of the video plan, and output options. They are right only for the whole
 * video, not for a section of it.
 */
export interface PausePlan {
  readonly before: string[];
  readonly after: string[];
  readonly options: string[];
}

/** Plans the filters and options that make the output end when the input does, even if frames are shown for long. */
export function planPauses(probe: Probe, stream: Stream, container: Container, capabilities: Capabilities): PausePlan {
  const frameSec = 1 / numberOf(frameRateOf(probe, stream).rate);
  const isPause = (seconds: number): boolean => seconds > frameSec + MIN_PAUSE_SEC;
  const [first, last] = [shown(probe.packets), shown(probe.lastPackets ?? [])];
  const { atSec = 0, forSec = 0 } = last.at(-1) ?? {};
  // In an MP4, take the last frame's duration from the track's end, because with B-frames the packet durations are in
  // decoding order. A fragmented MP4 is excluded, because it may announce a longer track than it has.
  const isIndexed = last.length > 0 && demuxerOf(probe) === 'mov' && stream.nb_frames !== undefined;
  const heldSec = isIndexed ? Math.max(frameSec, endOf(probe, stream) - atSec) : forSec;
  const endSec = atSec + heldSec - numberOf(probe.format.start_time);
  const holds = STORES_DURATIONS.test(demuxerOf(probe)) && isPause(heldSec) && heldSec <= MAX_HOLD_SEC;
  const plan: PausePlan = { before: [], after: [], options: [] };
  if (holds && offers(capabilities.filters, 'tpad')) {
    // Repeat the last frame, because encoders lose its duration. `tpad` might not begin the repeats until that frame
    // has ended, so request more than enough of them, and trim the video at the input's end.
    plan.before.push(
      `tpad=stop_mode=clone:stop_duration=${endSec.toFixed(3)}`,
      `trim=end=${(endSec + frameSec / 2).toFixed(3)}`,
    );
  } else if (isIndexed && last.some((frame) => isPause(frame.atSec + frame.forSec - atSec))) {
    // The packet durations give a frame near the end the length of an earlier pause. Newer ffmpeg releases trust them
    // and would show that pause again, so trim the video at the input's end.
    plan.after.push(`trim=end=${endSec.toFixed(3)}`);
    // `setts` can set durations only since the release that added `-fps_mode`.
    if (frameSyncOption(capabilities) === '-fps_mode')
      plan.options.push('-bsf:v:0', `setts=pts=PTS:dts=DTS:duration=${frameSec.toFixed(6)}/TB`);
  }
  const hasGaps = [first.slice(0, MAX_REORDERED), last.slice(-MAX_REORDERED)].some((frames) =>
    frames.some((frame, at) => isPause(frame.atSec - (frames[at - 1] ?? frame).atSec)),
  );
  // Disable B-frames, because with a pause near the start or end they shift the decoding times by the pause's length,
  // and the MP4 muxer computes the video's duration from those times.
  if (container === 'mp4' && (holds || hasGaps)) plan.options.push('-bf:v', '0');
  return plan;
}

/** Returns the times of the frames in display order, without those that an edit list hides. */
function shown(packets: Probe['packets']): { atSec: number; forSec: number }[] {
  return packets
    .filter(({ pts_time, flags }) => pts_time !== undefined && !flags?.includes('D'))
    .map(({ pts_time, duration_time }) => ({ atSec: numberOf(pts_time), forSec: numberOf(duration_time) }))
    .sort((a, b) => a.atSec - b.atSec);
}
