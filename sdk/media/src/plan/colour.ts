/** Plans scaling and colour conversion, which share one `scale` filter, and the colour tags of the output. */
import { type Capabilities, offers } from '../capabilities.js';
import type { Notice } from '../notice.js';
import { type Stream, tagOf } from '../probe/streams.js';
import type { Size } from './size.js';
import type { Step } from './step.js';
import { isHdr, isWideGamut, TONE_MAP_FILTERS, toBt709 } from './tone-map.js';

/** The pixel format and colours of the output. */
export interface ColourTarget {
  readonly pixelFormat: string;
  /** Convert HDR and wide gamut to BT.709. */
  readonly toSdr: boolean;
}

interface Colours {
  readonly colorspace: string | undefined;
  readonly color_primaries: string | undefined;
  readonly color_trc: string | undefined;
}

const BT709: Colours = { colorspace: 'bt709', color_primaries: 'bt709', color_trc: 'bt709' };
/** Maps ffprobe's names of colour matrices to those of the `scale` filter. */
const MATRICES: ReadonlyMap<string | undefined, string> = new Map([
  ['bt709', 'bt709'],
  ['bt470bg', 'bt601'],
  ['smpte170m', 'bt601'],
  ['bt2020nc', 'bt2020'],
  ['smpte240m', 'smpte240m'],
  ['fcc', 'fcc'],
]);
const PRIMARIES = /^(?:bt709|bt470m|bt470bg|smpte170m|smpte240m|film|bt2020|smpte43[12])$/;
/**
 * Matches the transfer characteristics that have the same name in ffprobe, `setparams` and `-color_trc`. A plan sets
 * only these explicitly, and leaves it to ffmpeg to copy any other from the input.
 */
const TRANSFERS = /^(?:bt709|smpte170m|smpte240m|linear|iec61966-2-[14]|bt2020-1[02]|smpte2084|arib-std-b67)$/;
const RGB = /rgb|bgr|gbr|pal8|bayer|xyz/;
const ALPHA = /^(?:yuva|gbrap|ya\d|rgba|bgra|argb|abgr|pal8)/;

/**
 * Plans the scaling and colour filters. `keepsFields` means that the frames are still interlaced. `peakNits` is the
 * peak brightness that the video states, or zero.
 */
export function planColour(
  stream: Stream,
  size: Size,
  target: ColourTarget & { keepsFields: boolean; peakNits: number },
  { filters: known }: Capabilities,
): Step {
  const pixels = stream.pix_fmt ?? '';
  const source = coloursOf(stream);
  const matrix = source.colorspace ?? usualMatrix(stream);
  const isWide = isHdr(source.color_trc) || isWideGamut(source.color_primaries);
  const converts = isWide && target.toSdr && offers(known, ...TONE_MAP_FILTERS);
  // Darken transparent pixels with `premultiply`, because just dropping alpha would show whatever colour they have.
  const flattens = ALPHA.test(pixels) && offers(known, 'premultiply');
  const isRgb = RGB.test(pixels);
  const fields = target.keepsFields ? ['interl=1'] : [];
  const scale = (...options: string[]): string => `scale=${[...options, ...fields].join(':')}`;
  const range = stream.color_range === 'pc' ? ['in_range=pc'] : [];
  const reading = [...size.scale, ...(isRgb ? [] : [`in_color_matrix=${MATRICES.get(matrix)}`, ...range])];

  let colours = source;
  if (converts || (isRgb && !isWide)) colours = BT709;
  else if (isRgb) colours = { ...source, colorspace: source.color_primaries === 'bt2020' ? 'bt2020nc' : 'bt709' };
  else if (flattens || usualMatrix(size) !== matrix) colours = { ...source, colorspace: matrix };
  const writing = [`out_color_matrix=${MATRICES.get(colours.colorspace ?? matrix)}`, 'out_range=tv'];

  const inRgb = [
    ...(flattens ? ['format=gbrap16le', 'premultiply=inplace=1'] : []),
    // Drop the alpha channel here. Newer ffmpeg releases would otherwise undo this `premultiply` before they run the
    // `premultiply` of the tone mapping.
    ...(flattens && converts ? ['format=gbrp16le'] : []),
    ...(converts ? toBt709(source.color_trc, source.color_primaries, target.peakNits) : []),
  ];
  const tags = Object.entries(colours).filter(([, value]) => value !== undefined);
  const filters: string[] = [];
  // Request full range for RGB. Old releases otherwise label it as limited, and `premultiply` trusts that label.
  if (inRgb.length > 0) filters.push(scale(...reading, 'out_range=pc'), ...inRgb, scale(...writing));
  else if (colours.colorspace === undefined) filters.push(scale(...size.scale, ...range, 'out_range=tv'));
  else filters.push(scale(...reading, ...writing));
  filters.push(`format=${target.pixelFormat}`);
  const params = Object.entries({ ...invalidTags(stream, isRgb), ...Object.fromEntries(tags) });
  // Set the colour tags on the frames too. Newer ffmpeg releases read them there, and older ones from the options.
  if (params.length > 0 && offers(known, 'setparams'))
    filters.push(`setparams=${params.map((tag) => tag.join('=')).join(':')}`);

  const notices = pixelNotices(stream, target.pixelFormat, flattens);
  if (isWide && target.toSdr) notices.unshift(gamutNotice(source, converts));
  return { filters, options: [...tags.flatMap(([name, value]) => [`-${name}`, value]), '-color_range', 'tv'], notices };
}

function coloursOf({ color_space, color_primaries = '', color_transfer = '' }: Stream): Colours {
  const isBt2100 = isHdr(color_transfer);
  return {
    colorspace: MATRICES.has(color_space) ? color_space : isBt2100 ? 'bt2020nc' : undefined,
    color_primaries: PRIMARIES.test(color_primaries) ? color_primaries : isBt2100 ? 'bt2020' : undefined,
    color_trc: TRANSFERS.test(color_transfer) ? color_transfer : undefined,
  };
}

/**
 * Returns replacements for invalid colour tags that ffmpeg would copy from the input: reserved values, which libx265
 * refuses, and an RGB matrix on YUV pixels.
 */
function invalidTags({ color_space, color_primaries, color_transfer }: Stream, isRgb: boolean): Record<string, string> {
  const tags = Object.entries({ colorspace: color_space, color_primaries, color_trc: color_transfer });
  const invalid = tags.filter(([, value]) => value === 'reserved' || (value === 'gbr' && !isRgb));
  return Object.fromEntries(invalid.map(([name]) => [name, 'unknown']));
}

/**
 * Returns the colour matrix that players assume for untagged video of this size. If the output's size would make them
 * assume another matrix than the input has, the output needs a tag.
 */
function usualMatrix({ width = 0, height = 0 }: { width?: number; height?: number }): string {
  return width >= 1280 || height > 576 ? 'bt709' : 'smpte170m';
}

function gamutNotice({ color_trc, color_primaries }: Colours, converts: boolean): Notice {
  const [kind, what] = isHdr(color_trc)
    ? ['hdr', `HDR (${color_trc === 'smpte2084' ? 'PQ' : 'HLG'})`]
    : ['gamut', `wide gamut (${color_primaries})`];
  if (converts) return { code: `${kind}_converted`, message: `${what} is converted to SDR (BT.709)` };
  const cause = `this ffmpeg lacks one of ${TONE_MAP_FILTERS.join(', ')}`;
  return {
    code: `${kind}_not_converted`,
    message: `the video is ${what} and is not converted, so it may look pale: ${cause}`,
  };
}

function pixelNotices({ pix_fmt: from = '', tags }: Stream, to: string, flattens: boolean): Notice[] {
  const notices: Notice[] = [];
  if (ALPHA.test(from) || tagOf(tags, 'alpha_mode') === '1') {
    notices.push({
      code: 'alpha_dropped',
      message: `any transparency is ${flattens ? 'replaced by black' : 'dropped'}`,
    });
  }
  const chroma = (format: string): number => Number(/4[1-4][0-4]/.exec(format)?.[0] ?? 0);
  const depth = (format: string): number => Number(/(\d\d)[lb]e$/.exec(format)?.[1] ?? 8);
  if (RGB.test(from)) notices.push({ code: 'pixel_format', message: `RGB (${from}) is converted to ${to}` });
  else if (chroma(from) > chroma(to) || depth(from) > depth(to)) {
    notices.push({ code: 'pixel_format', message: `${from} is reduced to ${to}` });
  }
  return notices;
}
