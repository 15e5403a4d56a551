/**
 * Plans the video filters for interlacing, size, colour and pixel aspect ratio. The plan names no file and no encoder,
 * and no filter adapts colours to the content, so it can be applied separately to each section of a video.
 */
import { type Capabilities, offers } from '../capabilities.js';
import { MediaError } from '../media-error.js';
import type { Notice } from '../notice.js';
import { leadInOf, type Probe } from '../probe/result.js';
import { describe, isDecodable, mainVideo, numberOf, type Stream, tagOf, tracksOf } from '../probe/streams.js';
import { incomplete } from '../verify/damage.js';
import { type ColourTarget, planColour } from './colour.js';
import { frameRateOf, planTiming, type Timing } from './frame-rate.js';
import { peakNitsOf, planSideData } from './hdr-metadata.js';
import { keepShape, planSize } from './size.js';
import { standardRateOf } from './standard-rate.js';
import type { Step } from './step.js';
import { stereoNotices } from './stereo.js';

/** The properties that the output video should have. */
export interface VideoTarget extends ColourTarget {
  /** For interlaced input. `true` keeps the frame rate, `fields` doubles it, `false` encodes it as interlaced. */
  readonly deinterlace: boolean | 'fields';
  /** The limits of the long and the short side. */
  readonly fit?: readonly [number, number];
  /** Default: `playable`. */
  readonly timing?: Timing;
}

/** The filters and options that turn the input video into a {@link VideoTarget}. */
export interface VideoPlan {
  /** The index of the input stream. */
  readonly index: number;
  /** Options before `-i`. */
  readonly inputOptions: readonly string[];
  /** The video filters, to be joined with commas. */
  readonly filters: readonly string[];
  /** Output options: colour tags and field order. */
  readonly options: readonly string[];
  /** Output options for the frame rate. */
  readonly timing: readonly string[];
  readonly width: number;
  readonly height: number;
  /** The nominal rate, in frames per second. */
  readonly frameRate: number;
  readonly notices: readonly Notice[];
}

/** Plans the conversion of a file's main video. @throws MediaError no_video, input_incomplete, input_unsupported */
export function planVideo(probe: Probe, capabilities: Capabilities, target: VideoTarget): VideoPlan {
  const stream = videoOf(probe, capabilities);
  const order = fieldOrderOf(probe, stream);
  const deinterlacer = target.deinterlace && ['bwdif', 'yadif'].find((name) => offers(capabilities.filters, name));
  const source =
    target.timing === 'constant' ? standardRateOf(probe, stream, order !== undefined) : frameRateOf(probe, stream);
  const doubles = order !== undefined && deinterlacer && target.deinterlace === 'fields';
  const rate = doubles ? source.rate.replace(/^\d+/, (top) => `${2 * Number(top)}`) : source.rate;
  const lateSec = numberOf(stream.start_time) - numberOf(probe.format.start_time);
  const timing = planTiming({ ...source, rate }, target.timing ?? 'playable', lateSec, capabilities);
  const size = planSize(probe, stream, target.fit);
  const decoder = alphaDecoder(stream, capabilities);
  const decoded = decoder === undefined ? stream : { ...stream, pix_fmt: 'yuva420p' };
  const keepsFields = order !== undefined && !deinterlacer;
  const steps: Step[] = [];
  if (order !== undefined) {
    steps.push(deinterlacer ? deinterlace(deinterlacer, order, target, capabilities) : keepFields(order, target));
  }
  steps.push(
    size,
    planColour(decoded, size, { ...target, keepsFields, peakNits: peakNitsOf(probe, stream) }, capabilities),
    keepShape(probe, stream, target.fit),
    planSideData(probe, stream, target.toSdr, capabilities),
    { notices: [...stereoNotices(probe, stream), ...leadInNotices(probe)] },
  );
  // Keep square pixels square. `scale` changes the pixel aspect ratio to make up for a rounded width or height, which
  // suits only anamorphic video.
  if (Math.abs((numberOf(stream.sample_aspect_ratio) || 1) - 1) < 0.005) steps.push({ filters: ['setsar=1'] });
  return {
    index: stream.index,
    inputOptions: decoder === undefined ? [] : [`-c:${stream.index}`, decoder],
    filters: [...steps, timing].flatMap(({ filters = [] }) => filters),
    options: steps.flatMap(({ options = [] }) => options),
    timing: timing.options ?? [],
    width: size.width,
    height: size.height,
    frameRate: numberOf(rate),
    notices: [...steps, timing].flatMap(({ notices = [] }) => notices),
  };
}

/** The stream that is encoded. @throws MediaError no_video, input_incomplete, input_unsupported */
export function videoOf({ streams, label }: Probe, capabilities: Capabilities): Stream {
  const videos = tracksOf(streams, 'video');
  const stream = mainVideo(streams) ?? videos.find(({ isEmpty }) => !isEmpty);
  if (stream === undefined) {
    if (videos.some(({ nb_frames }) => numberOf(nb_frames) > 0))
      throw incomplete(label, 'it ends before its first frame');
    const advice = tracksOf(streams, 'audio').length > 0 ? '; use the preset "audio"' : '';
    throw new MediaError('no_video', `${label} has no video${advice}`);
  }
  if (isDecodable(stream, capabilities)) return stream;
  throw new MediaError('input_unsupported', `this ffmpeg cannot decode ${describe(stream)} of ${label}`);
}

function leadInNotices({ packets }: Probe): Notice[] {
  const frames = leadInOf(packets);
  const message = `the recording starts between keyframes, so up to ${frames} frames at its start cannot be shown`;
  return frames === 0 ? [] : [{ code: 'lead_in_dropped', message }];
}

/** Chooses libvpx for a WebM with alpha, which is stored beside the frames and ignored by ffmpeg's own decoders. */
function alphaDecoder({ codec_name, pix_fmt, tags }: Stream, { decoders }: Capabilities): string | undefined {
  if (tagOf(tags, 'alpha_mode') !== '1' || pix_fmt !== 'yuv420p') return undefined;
  const decoder = codec_name === 'vp9' ? 'libvpx-vp9' : codec_name === 'vp8' ? 'libvpx' : undefined;
  return decoder !== undefined && offers(decoders, decoder) ? decoder : undefined;
}

function fieldOrderOf({ frames }: Probe, { field_order = '' }: Stream): 'tff' | 'bff' | undefined {
  const frame = frames.find(({ interlaced_frame }) => interlaced_frame === 1);
  if (frame !== undefined) return frame.top_field_first === 1 ? 'tff' : 'bff';
  return /^[tb]{2}$/.test(field_order) ? (field_order.startsWith('t') ? 'tff' : 'bff') : undefined;
}

function deinterlace(filter: string, order: string, target: VideoTarget, { filters }: Capabilities): Step {
  const notice = (rate: string): Notice[] => [
    { code: 'deinterlaced', message: `interlaced video is deinterlaced${rate}` },
  ];
  if (target.deinterlace === 'fields') {
    return {
      filters: [`${filter}=mode=send_field:parity=${order}:deint=all`],
      notices: notice(' to one frame per field'),
    };
  }
  // Cameras and broadcasts also flag progressive frames as interlaced (PsF). `idet` clears their flag.
  const detect = offers(filters, 'idet') ? ['idet'] : [];
  return {
    filters: [`setfield=${order}`, ...detect, `${filter}=mode=send_frame:deint=interlaced`],
    notices: notice(''),
  };
}

function keepFields(order: string, target: VideoTarget): Step {
  const message = 'the video stays interlaced: this ffmpeg has neither bwdif nor yadif';
  return {
    filters: [`setfield=${order}`],
    options: ['-flags:v', '+ildct'],
    notices: target.deinterlace === false ? [] : [{ code: 'not_deinterlaced', message }],
  };
}
