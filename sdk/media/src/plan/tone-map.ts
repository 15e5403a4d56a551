/**
 * Converts HDR and wide-gamut RGB to BT.709: a table to linear light, a matrix, and a table back.
 *
 * `zscale` is missing from common builds, and the tone mapping of `scale` (ffmpeg 8) washes colours out. These filters
 * are in every build, so every runner gives the same colours.
 */

/** The filters that {@link toBt709} needs. */
export const TONE_MAP_FILTERS: readonly string[] = ['lutrgb', 'colorchannelmixer'];

/** Brighter light is clipped. A higher peak would leave 16 bits too few steps for the shadows. */
const PEAK_NITS = 1000;
/** HDR reference white, ITU-R BT.2408. */
const WHITE_NITS = 203;
/** Light up to this share of reference white is unchanged. */
const KNEE = 0.5;
/** ITU-R BT.1886. */
const GAMMA = 2.4;

/** From the signal, `ld(0)`, to light as a share of the peak (ITU-R BT.2100). HLG's system gamma is applied per channel. */
const TO_LIGHT: ReadonlyMap<string, string> = new Map([
  [
    'smpte2084',
    `st(1,pow(ld(0),1/78.84375));${10_000 / PEAK_NITS}*pow(max(ld(1)-0.8359375,0)/(18.8515625-18.6875*ld(1)),6.277395)`,
  ],
  ['arib-std-b67', 'pow(if(lt(ld(0),0.5),ld(0)*ld(0)/3,(exp((ld(0)-0.55991073)/0.17883277)+0.28466892)/12),1.2)'],
]);

/** Linear RGB to BT.709 primaries, from BT.2020 and from Display P3. */
const GAMUTS: ReadonlyMap<string, string> = new Map([
  ['bt2020', 'rr=1.6605:rg=-0.5876:rb=-0.0729:gr=-0.1246:gg=1.1329:gb=-0.0083:br=-0.0182:bg=-0.1005:bb=1.1187'],
  ['smpte432', 'rr=1.2249:rg=-0.2249:gr=-0.0421:gg=1.0421:br=-0.0196:bg=-0.0786:bb=1.0982'],
]);

/** Whether a transfer characteristic is PQ or HLG. */
export function isHdr(transfer: string | undefined): boolean {
  return TO_LIGHT.has(transfer ?? '');
}

/** Whether these primaries look pale when a player takes them for BT.709. */
export function isWideGamut(primaries: string | undefined): boolean {
  return GAMUTS.has(primaries ?? '');
}

/** Filters from 16-bit RGB to 16-bit RGB. */
export function toBt709(transfer: string | undefined, primaries: string | undefined): string[] {
  const light = TO_LIGHT.get(transfer ?? '');
  const gamut = GAMUTS.get(primaries ?? '');
  return [
    table(light ?? `pow(ld(0),${GAMMA})`),
    ...(gamut === undefined ? [] : [`colorchannelmixer=${gamut}`]),
    table(`pow(${light === undefined ? 'ld(0)' : rollOff()},1/${GAMMA})`),
  ];
}

/** A hyperbola that leaves the knee with slope 1 and reaches white at the peak. */
function rollOff(): string {
  const peak = PEAK_NITS / WHITE_NITS;
  const bend = 1 / (1 - KNEE) - 1 / (peak - KNEE);
  return `st(1,ld(0)*${peak.toFixed(3)}-${KNEE});${KNEE}+ld(1)/(1+${bend.toFixed(3)}*max(ld(1),0))`;
}

function table(curve: string): string {
  const channels = ['r', 'g', 'b'].map((channel) => `${channel}='st(0,val/maxval);maxval*min(1,${curve})+0.5'`);
  return `lutrgb=${channels.join(':')}`;
}
