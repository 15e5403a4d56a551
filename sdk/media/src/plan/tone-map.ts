/**
 * Converts HDR and wide-gamut RGB to BT.709. HDR is first compressed by multiplying all channels of a pixel by the same
 * gain, which depends on its largest channel. Compressing each channel separately would bring the larger channels
 * closer together, and turn orange into yellow.
 *
 * It needs only `TONE_MAP_FILTERS`, which are in every ffmpeg build, so every runner gives the same colours. By
 * contrast, `zscale` is missing from common builds, `tonemap` needs float pixels that older releases cannot make
 * without `zscale`, and the tone mapping of `scale` (ffmpeg 8) washes colours out.
 *
 * The gain is stored in the alpha channel, because a chunked encode allows no branches in its filtergraph.
 */

/** The filters that {@link toBt709} needs. */
export const TONE_MAP_FILTERS: readonly string[] = ['lutrgb', 'colorchannelmixer', 'premultiply'];

/** The peak brightness assumed for HLG, and for PQ that states no peak or a lower one. */
const USUAL_PEAK_NITS = 1000;
const MAX_NITS = 10_000;
/** HDR reference white, ITU-R BT.2408. */
const WHITE_NITS = 203;
/** The gamma of an SDR display (ITU-R BT.1886). */
const GAMMA = 2.4;
/** The brightness level (60 cd/m²) up to which tone mapping changes nothing. Brighter levels are compressed. */
const KNEE = 0.6;
/**
 * Converts light to a level, which is light to the power of 1/GAMMA with reference white at 1. The filters work on
 * levels, because linear light in 16 bits would lose the shadows.
 */
const levelOf = (nits: number): number => (nits / WHITE_NITS) ** (1 / GAMMA);
const MAX_LEVEL = levelOf(MAX_NITS).toFixed(4);
/**
 * The weight of the gamut conversion matrix in {@link largestChannel}; the identity matrix has the remaining weight.
 * The conversion matrix is meant for linear light, but that function applies it to gamma-encoded levels. This blend
 * keeps the resulting error within about 6 % for all colours of BT.709.
 */
const MATRIX_SHARE = 0.7;

/**
 * Expressions that convert the signal, `ld(0)`, to light as a share of MAX_NITS (ITU-R BT.2100). HLG's system gamma is
 * applied per channel.
 */
const TO_LIGHT: ReadonlyMap<string, string> = new Map([
  ['smpte2084', 'pow(max(st(1,pow(ld(0),1/78.84375))-0.8359375,0)/(18.8515625-18.6875*ld(1)),6.277395)'],
  ['arib-std-b67', '0.1*pow(if(lt(ld(0),0.5),ld(0)*ld(0)/3,(exp((ld(0)-0.55991073)/0.17883277)+0.28466892)/12),1.2)'],
]);

type Row = readonly [number, number, number];
type Matrix = readonly [Row, Row, Row];

const SAME_GAMUT: Matrix = [
  [1, 0, 0],
  [0, 1, 0],
  [0, 0, 1],
];
/** Linear RGB to BT.709 primaries, from BT.2020 and from Display P3. */
const GAMUTS: ReadonlyMap<string, Matrix> = new Map([
  [
    'bt2020',
    [
      [1.6605, -0.5876, -0.0729],
      [-0.1246, 1.1329, -0.0083],
      [-0.0182, -0.1005, 1.1187],
    ],
  ],
  [
    'smpte432',
    [
      [1.2249, -0.2249, 0],
      [-0.0421, 1.0421, 0],
      [-0.0196, -0.0786, 1.0982],
    ],
  ],
]);

/** Whether a transfer characteristic is PQ or HLG. */
export function isHdr(transfer: string | undefined): boolean {
  return TO_LIGHT.has(transfer ?? '');
}

/** Whether these primaries look pale when a player takes them for BT.709. */
export function isWideGamut(primaries: string | undefined): boolean {
  return GAMUTS.has(primaries ?? '');
}

/**
 * Returns the filters that convert RGB to 16-bit BT.709 RGB. `peakNits` is the video's stated peak brightness, or 0.
 */
export function toBt709(transfer: string | undefined, primaries: string | undefined, peakNits: number): string[] {
  const light = TO_LIGHT.get(transfer ?? '');
  const gamut = GAMUTS.get(primaries ?? '') ?? SAME_GAMUT;
  const peak = Math.min(MAX_NITS, Math.max(USUAL_PEAK_NITS, transfer === 'smpte2084' ? peakNits : 0));
  const compress = (signalToLight: string): string[] => [
    'format=gbrap16le',
    table('rgb', `pow(${signalToLight},1/${GAMMA})`),
    ...largestChannel(gamut),
    table('a', gain(levelOf(peak))),
    'premultiply=inplace=1',
  ];
  return [
    // HDR keeps its alpha channel to the end, because old releases tint frames when converting from gbrap16 to gbrp16.
    ...(light === undefined ? ['format=gbrp16le'] : compress(light)),
    table('rgb', `pow(ld(0)${light === undefined ? '' : `*${MAX_LEVEL}`},${GAMMA})`),
    `colorchannelmixer=${gamut.map((row, at) => weights('rgb'.charAt(at), row)).join(':')}`,
    table('rgb', `pow(ld(0),1/${GAMMA})`),
  ];
}

/**
 * Returns filters that set alpha to half of the pixel's largest channel in BT.709. It is halved because that channel
 * can exceed the valid range. `colorchannelmixer` clips at zero, so it can compute max(r, g, b) as
 * clip(clip(r - g) + g - b) + b.
 */
function largestChannel(gamut: Matrix): string[] {
  const [r = [], g = [], b = []] = gamut.map((row, at) =>
    row.map((weight, from) => (MATRIX_SHARE * weight + (from === at ? 1 - MATRIX_SHARE : 0)) / 2),
  );
  const minus = (left: number[], right: number[]): number[] => left.map((weight, at) => weight - (right[at] ?? 0));
  return [
    [...minus(r, g), 0],
    [...minus(g, b), 1],
    [...b, 1],
  ].map((row) => `colorchannelmixer=${weights('a', row)}`);
}

/**
 * Returns the expression that maps {@link largestChannel} to a pixel's gain. Levels above `KNEE` follow a logarithmic
 * curve, which starts with slope 1 and reaches white at `peakLevel`.
 */
function gain(peakLevel: number): string {
  let width = 1;
  // Iterate to find the `width` with which the curve reaches white at `peakLevel`.
  for (let round = 0; round < 20; round += 1) width = (1 - KNEE) / Math.log1p((peakLevel - KNEE) / width);
  const curve = `${KNEE}+${width.toFixed(4)}*log(1+(ld(1)-${KNEE})/${width.toFixed(4)})`;
  return `if(gt(st(1,2*${MAX_LEVEL}*ld(0)),${KNEE}),min(1,${curve})/ld(1),1)`;
}

function weights(output: string, row: readonly number[]): string {
  return row.map((weight, at) => `${output}${'rgba'.charAt(at)}=${Number(weight.toFixed(4))}`).join(':');
}

function table(channels: string, curve: string): string {
  const tables = [...channels].map((channel) => `${channel}='st(0,val/maxval);maxval*min(1,${curve})+0.5'`);
  return `lutrgb=${tables.join(':')}`;
}
