/**
 * Plans the frame size. A preset's limits apply to portrait and landscape video alike, and video is never enlarged. The
 * width and height are even, as 4:2:0 requires.
 */
import type { Notice } from '../notice.js';
import { demuxerOf, type Probe, sideDataOf } from '../probe/result.js';
import { numberOf, type Stream } from '../probe/streams.js';
import type { Step } from './step.js';

/** The size after rotation and scaling. */
export interface Size extends Step {
  readonly width: number;
  readonly height: number;
  /**
   * The options of the `scale` filter. They are expressions of the input's size instead of numbers, because ffmpeg
   * releases differ in how they rotate and crop the input.
   */
  readonly scale: readonly string[];
}

/** A change of aspect ratio below this factor counts as rounding, as from 1080 to 1088 lines. */
const SAME_SHAPE = 1.02;
/**
 * The number that the filter from `keepShape` logs at level `info` when the frame size changes, because not every
 * ffmpeg release logs such a change itself.
 */
const SIZE_CHANGED = 20_001;

/** Plans the output's size. `fit` holds the limits of the long and the short side. */
export function planSize(probe: Probe, stream: Stream, fit: readonly [number, number] | undefined): Size {
  const sides = [stream.width ?? 0, stream.height ?? 0];
  const [w = 0, h = 0] = isTurned(probe, stream) ? sides.reverse() : sides;
  const [long, short] = fit ?? [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
  const factor = Math.min(long / Math.max(w, h), short / Math.min(w, h));
  if (factor < 1) {
    const [width, height] = [2 * Math.round((w * factor) / 2), 2 * Math.round((h * factor) / 2)];
    const scale = ['w', 'h'].map((side) => `${side}='2*round(i${side}*min(${long}/max(iw,ih),${short}/min(iw,ih))/2)'`);
    return {
      width,
      height,
      scale,
      notices: [{ code: 'scaled', message: `${w}x${h} is scaled to ${width}x${height}` }],
    };
  }
  const size = { width: w - (w % 2), height: h - (h % 2), scale: ['w=2*trunc(iw/2)', 'h=2*trunc(ih/2)'] };
  if (size.width === w && size.height === h) return size;
  // Crop an odd side, because scaling by one pixel would blur the whole frame.
  const message = `${w}x${h} is cropped to the even size ${size.width}x${size.height}`;
  return { ...size, filters: [`crop=${size.scale.join(':')}:x=0:y=0`], notices: [{ code: 'cropped', message }] };
}

/** Pads frames whose shape differs from the first frame's, because ffmpeg would stretch them to that frame's size. */
export function keepShape(probe: Probe, stream: Stream, fit: readonly [number, number] | undefined): Step {
  const has = (type: string): boolean => sideDataOf(probe, stream, type) !== undefined;
  const isRotated = has('Display Matrix');
  // Add no padding if the file asks for a cropping or rotation that only some ffmpeg releases apply, because the first
  // frame's shape is then unknown. Later frames of another shape are stretched, without a notice.
  if (has('Cropping') || (isRotated ? demuxerOf(probe) !== 'mov' : has('displaymatrix'))) return {};
  const first = { ...stream, ...probe.frames[0], side_data_list: stream.side_data_list ?? [] };
  const { width, height } = planSize(probe, first, fit);
  const sar = numberOf(first.sample_aspect_ratio) || 1;
  const dar = ((width / height) * (isTurned(probe, stream) ? 1 / sar : sar)).toFixed(5);
  const w = `if(lt(dar*${SAME_SHAPE},${dar}),2*round(iw*${dar}/dar/2),iw)`;
  const h = `if(gt(dar/${SAME_SHAPE},${dar}),2*round(ih*dar/${dar}/2),ih)`;
  const report = `if(gt(abs(ow-${width})+abs(oh-${height}),2),0*print(${SIZE_CHANGED},32))`;
  return { filters: [`pad=w='${w}':h='${h}':x=(ow-iw)/2:y='(oh-ih)/2+${report}'`] };
}

/** Returns a notice if the filter from {@link keepShape} has logged a change of the frame size. */
export function sizeNotices(log: string): Notice[] {
  const message = 'the frame size or shape changes midway; later frames are fitted into the first size';
  return log.includes(`[info] ${SIZE_CHANGED}.000000`) ? [{ code: 'size_changed', message }] : [];
}

function isTurned(probe: Probe, stream: Stream): boolean {
  return Math.abs(Math.round(numberOf(sideDataOf(probe, stream, 'Display Matrix')?.['rotation']))) % 180 === 90;
}
