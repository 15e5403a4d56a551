/** Plans the frame size: portrait or landscape, never enlarged, and even on both sides, as 4:2:0 requires. */
import { type Probe, sideDataOf } from '../probe/probe.js';
import { numberOf, type Stream } from '../probe/streams.js';
import type { Step } from './step.js';

/** The size after rotation and scaling. */
export interface Size extends Step {
  readonly width: number;
  readonly height: number;
  /** Options of the `scale` filter. Expressions, because releases differ in which rotation and cropping they apply. */
  readonly scale: readonly string[];
}

/** `fit`: the limits of the long and the short side. */
export function planSize(probe: Probe, stream: Stream, fit: readonly [number, number] | undefined): Size {
  const rotation = numberOf(sideDataOf(probe, stream, 'Display Matrix')?.['rotation']);
  const sides = [stream.width ?? 0, stream.height ?? 0];
  const [w = 0, h = 0] = Math.abs(Math.round(rotation)) % 180 === 90 ? sides.reverse() : sides;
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
  // Scaling by one pixel would blur the whole frame.
  const message = `${w}x${h} is cropped to the even size ${size.width}x${size.height}`;
  return { ...size, filters: [`crop=${size.scale.join(':')}:x=0:y=0`], notices: [{ code: 'cropped', message }] };
}
