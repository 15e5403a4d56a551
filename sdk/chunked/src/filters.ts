/** Decides whether a filter chain gives the same frames in a chunk as in one pass. */
import { NotChunkable } from './not-chunkable.js';

export interface FilterChain {
  readonly filters: readonly string[];
  /** How many frames before and after a chunk its filters must see. */
  readonly contextFrames: number;
  /** Whether a deinterlacer makes a frame from each field. */
  readonly doublesFrames: boolean;
  /** Whether a filter opens a file of its own. Every host that encodes a chunk then needs that file. */
  readonly readsFiles: boolean;
}

/** The filters whose result depends only on one frame and its time. */
const PER_FRAME = new Set(
  `null scale zscale format crop pad transpose hflip vflip eq hue curves unsharp gblur boxblur negate lut lutrgb lutyuv lut3d
  colorchannelmixer colorbalance colorlevels colorspace tonemap premultiply setsar setdar setparams setfield sidedata drawbox
  drawtext subtitles ass fade rotate perspective lenscorrection delogo drawgrid smartblur avgblur cas nlmeans deband deblock
  gradfun colormatrix colortemperature vibrance exposure lut1d setrange fieldorder`.split(/\s+/),
);
const DEINTERLACERS = ['yadif', 'bwdif'];
const WINDOWED = ['tmix', 'atadenoise', 'deflicker'];
/** The largest default window of the `WINDOWED` filters, in frames. */
const DEFAULT_WINDOW = 9;
/**
 * The filters that allow chunks only if a preset added them, with the number of frames that each must see around a
 * chunk. `idet` in a user's command rules out chunks: it classifies a frame by the last four frames, so its result in a
 * chunk may differ if all the nearby frames are ambiguous.
 */
const OF_PRESETS = new Map(Object.entries({ idet: 12, fps: 2, tpad: 0, trim: 0 }));
/**
 * Matches filter arguments that may differ in a chunk: frame numbers, file positions, random numbers, the wall clock,
 * text from a file, and values kept from the previous frame.
 */
const HAS_STATE = /\b(?:n|frame_num|pos|rand\w{0,3}|localtime|gmtime|timecode|textfile|ld)\b/;

/** Splits at the commas that are neither quoted nor escaped. */
export function splitChain(chain: string): string[] {
  const filters = [''];
  let isQuoted = false;
  for (let at = 0; at < chain.length; at += 1) {
    const piece = chain.slice(at, at + (chain[at] === '\\' && !isQuoted ? 2 : 1));
    at += piece.length - 1;
    if (piece === "'") isQuoted = !isQuoted;
    if (!isQuoted && (piece === ';' || piece === '[')) throw new NotChunkable('the filter graph is not a simple chain');
    if (!isQuoted && piece === ',') filters.push('');
    else filters[filters.length - 1] += piece;
  }
  return filters.map((filter) => filter.trim()).filter((filter) => filter !== '');
}

export function nameOf(filter: string): string {
  return filter.split('=', 1)[0] ?? '';
}

export function needsContext(filter: string): boolean {
  const name = nameOf(filter);
  return DEINTERLACERS.includes(name) || WINDOWED.includes(name) || Boolean(OF_PRESETS.get(name));
}

/** Checks that the filters can be chunked, and returns what they need. @throws NotChunkable */
export function validateFilters(filters: readonly string[], isPreset: boolean): FilterChain {
  const chain = { filters, contextFrames: 0, doublesFrames: false, readsFiles: false };
  for (const filter of filters) {
    const [name = '', args = ''] = filter.split(/=(.*)/s);
    if (DEINTERLACERS.includes(name)) {
      if (chain.doublesFrames) throw new NotChunkable('there are two deinterlacers');
      const mode = /(?:^|mode=)(\d|send_\w{5,15})(?::|$)/.exec(args)?.[1] ?? (name === 'bwdif' ? '1' : '0');
      chain.doublesFrames = /^(?:1|3|send_field)/.test(mode);
      chain.contextFrames += 2;
    } else if (WINDOWED.includes(name)) {
      // Use the largest number in the arguments as an upper bound of the window, whichever argument sets it.
      chain.contextFrames += args
        .split(/[^\d.]/)
        .reduce((max, text) => Math.max(max, Math.ceil(Number(text) || 0)), DEFAULT_WINDOW);
    } else if (isPreset && OF_PRESETS.has(name)) {
      chain.contextFrames += OF_PRESETS.get(name) ?? 0;
    } else if (!PER_FRAME.has(name)) {
      throw new NotChunkable(`the filter ${name} may give other frames in chunks`);
    }
    if (hasState(name, args)) throw new NotChunkable(`the filter ${name} depends on frame numbers or earlier frames`);
    chain.readsFiles ||= ['subtitles', 'ass', 'lut1d', 'lut3d'].includes(name) || /(?:file|plot)=/.test(args);
  }
  return chain;
}

/** Returns the field order after these filters: `tff`, `bff`, or undefined for progressive frames. */
export function fieldOrderAfter(filters: readonly string[], order: string | undefined): string | undefined {
  return filters.reduce((before, filter) => {
    const name = nameOf(filter);
    if (DEINTERLACERS.includes(name)) return undefined;
    if (name === 'fieldorder') return before && (/bff|0/.test(filter) ? 'bff' : 'tff');
    if (name !== 'setfield' && name !== 'setparams') return before;
    const mode = /(?:^set\w{5,6}|mode)=(tff|bff|prog|[012])/.exec(filter)?.[1];
    return mode === undefined ? before : { tff: 'tff', 1: 'tff', bff: 'bff', 0: 'bff' }[mode];
  }, order);
}

function hasState(name: string, args: string): boolean {
  // The `lut` filters have no state, because they compute their table once. Only `enable` is evaluated per frame.
  if (name.startsWith('lut') && !args.includes('enable')) return false;
  if (name === 'fade') {
    const [first = '', ...rest] = args.split(':');
    const keys = [...(first.includes('=') ? [first] : []), ...rest].map((arg) => arg.split('=')[0] ?? '');
    const isByTime = keys.every((key) => /^(?:t|type|st|start_time|d|duration|c|color|alpha)$/.test(key));
    return !isByTime || !keys.some((key) => key.startsWith('d'));
  }
  // In the expressions of these filters, `x` and `y` refer to the position in the previous frame.
  if ((name === 'crop' || name === 'drawtext') && /\b[xy]\b(?!=)/.test(args)) return true;
  // `perspective` calls its frame numbers `in` and `on`.
  if (name === 'perspective' && /\b(?:in|on)\b/.test(args)) return true;
  return HAS_STATE.test(args);
}
