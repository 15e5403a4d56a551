/**
 * Checks the value of -x264-params and similar options: `key=value` pairs joined by `:`. Only listed keys are allowed,
 * because each encoder library also has keys that read or write files (stats, dump-yuv, cqmfile, csv, analysis-save,
 * qpfile, film-grain tables).
 */
import { parameterKey } from '@reelhost/media/internal';
import { X264_KEYS, X265_KEYS } from './tables/encoder-keys.js';
import type { Problem } from './verdict.js';

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/**
 * The allowed parameter keys of x264. This list and `X265` have three groups: generated keys, whose values the library
 * parses into numbers; keys that take a string, but open no file or are restricted by `GUARDS`; and keys that only the
 * library's command-line program or other releases know. ffmpeg skips an unknown key with a warning.
 */
const X264 = words(`
  ${X264_KEYS}
  cqm zones
  aq-sensitivity bframe-bias dts-compress force-key i8x8dct infinite-keyint keyint-max log-level preset profile pulldown range
  rc-method slow-firstpass threads-input timebase tune verbose vfr-input
`);

const X265 = words(`
  ${X265_KEYS}
  master-display numa-pools pools scaling-list video-signal-type-preset
  auto-aq cpuid output-depth preset profile rc-zones threaded-me tune vbv vui
`);

const AOM = words(`
  cpu-used usage good rt allintra end-usage cq-level min-q max-q undershoot-pct overshoot-pct buf-sz buf-initial-sz buf-optimal-sz bias-pct minsection-pct maxsection-pct kf-min-dist kf-max-dist
  tile-columns tile-rows row-mt aq-mode deltaq-mode deltalf-mode enable-qm qm-min qm-max enable-chroma-deltaq enable-cdef enable-restoration enable-tpl-model enable-keyframe-filtering arnr-maxframes arnr-strength tune tune-content
  lag-in-frames error-resilient sframe-dist sframe-mode auto-alt-ref sharpness static-thresh max-intra-rate max-inter-rate gf-cbr-boost lossless enable-rect-partitions enable-ab-partitions enable-1to4-partitions min-partition-size max-partition-size
  enable-dual-filter enable-intra-edge-filter enable-order-hint enable-tx64 enable-dist-wtd-comp enable-masked-comp enable-onesided-comp enable-interintra-comp enable-diff-wtd-comp enable-interinter-wedge enable-interintra-wedge
  enable-smooth-interintra enable-global-motion enable-warped-motion enable-obmc enable-palette enable-intrabc enable-cfl-intra enable-paeth-intra enable-smooth-intra enable-angle-delta reduced-tx-type-set reduced-reference-set enable-ref-frame-mvs
  frame-parallel noise-sensitivity denoise-noise-level denoise-block-size enable-dnl-denoising film-grain-test color-primaries transfer-characteristics matrix-coefficients chroma-sample-position color-range bit-depth superblock-size sb-size
  dynamic-resize resize-mode resize-denominator superres-mode superres-denominator target-seq-level-idx set-tier-mask min-cr loopfilter-control fwd-kf-enabled enable-fwd-kf threads tile-width max-reference-frames enable-low-complexity-decode
  gf-min-pyr-height gf-max-pyr-height max-gf-interval min-gf-interval enable-flip-idtx enable-overlay full-still-picture-hdr disable-trellis-quant quant-b-adapt vbr-corpus-complexity-lap mode-cost-upd-freq coeff-cost-upd-freq mv-cost-upd-freq
`);

const SVT_AV1 = words(`
  preset rc crf qp tbr mbr max-qp min-qp aq-mode adaptive-quantization enable-qm qm-min qm-max chroma-qm-min chroma-qm-max bias-pct undershoot-pct overshoot-pct mbr-overshoot-pct minsection-pct maxsection-pct recode-loop buf-initial-sz buf-optimal-sz buf-sz gop-constraint-rc
  keyint irefresh-type scd lookahead hierarchical-levels pred-struct enable-dg startup-mg-size tile-rows tile-columns enable-dlf enable-cdef enable-restoration enable-tpl-la enable-mfmv enable-tf enable-overlays tune scm screen-content-mode
  rmv film-grain film-grain-denoise fast-decode superres-mode superres-denom superres-kf-denom superres-qthres superres-kf-qthres sframe-dist sframe-mode resize-mode resize-denom resize-kf-denom
  lp pin ss asm level tier profile input-depth color-format color-primaries transfer-characteristics matrix-coefficients color-range chroma-sample-position mastering-display content-light enable-hdr width height fps fps-num fps-denom
  lossless pass variance-boost-strength variance-octile enable-variance-boost variance-boost-curve sharpness qp-scale-compress-strength frame-luma-bias max-32-tx-size noise-norm-strength kf-tf-strength tf-strength enable-intra-refresh
  luminance-qp-bias avif enable-force-key-frames ac-bias psy-rd extended-crf rtc low-memory
`);

const RAV1E = words(`
  speed quantizer min_quantizer bitrate key_frame_interval min_key_frame_interval keyint min-keyint reservoir_frame_delay low_latency threads tiles tile_cols tile_rows tune content_light mastering_display primaries transfer matrix range rdo_lookahead_frames
  error_resilient switch_frame_interval still_picture photon_noise enable_timing_info pixel_range level
`);

const KEYS: Readonly<Record<string, ReadonlySet<string>>> = {
  'x264-params': X264,
  x264opts: X264,
  'x265-params': X265,
  'aom-params': AOM,
  'svtav1-params': SVT_AV1,
  'rav1e-params': RAV1E,
};

const SWITCHED_OFF = /^(?:--)?(?:no[\w-]+(?:=(?:1|true|yes))?|(?!no)\w[\w-]*=(?:0|false|no))$/;
const WRITES_ANALYSIS = {
  allowed: SWITCHED_OFF,
  advice: 'writes an analysis file, which is not allowed; leave it out',
};

/**
 * The parameter keys of x264 and x265 that can open a file, each with a pattern for its allowed forms. For a key that
 * takes a file name, even `no-KEY` and a bare `KEY` are refused, because they open a file named "false" or "1".
 */
const GUARDS: ReadonlyMap<string, { readonly allowed: RegExp; readonly advice: string }> = new Map(
  Object.entries({
    cqm: { allowed: /^cqm=(?:flat|jvt)$/, advice: 'takes flat or jvt; matrix files are not allowed' },
    'scaling-list': {
      allowed: /^(?:--)?scaling[-_]list=(?:off|default)$/,
      advice: 'takes off or default; matrix files are not allowed',
    },
    // Require the form `pass=N`, which output-check.ts recognises in order to count the two-pass log as an output.
    pass: { allowed: /^pass\s*=/, advice: 'writes a log, and must be given as pass=N' },
    'multi-pass-opt-analysis': WRITES_ANALYSIS,
    'multi-pass-opt-distortion': WRITES_ANALYSIS,
    opencl: {
      allowed: SWITCHED_OFF,
      advice: 'loads a GPU driver and writes a cache, which is not allowed; leave it out',
    },
    svt: { allowed: SWITCHED_OFF, advice: 'hands the parameters to a library that was not reviewed; leave it out' },
  }),
);

/** The problem with a parameter string of one of the encoders' private options, or undefined. */
export function encoderParamsProblem(option: string, value: string): Problem | undefined {
  const keys = KEYS[option];
  if (keys === undefined)
    return {
      rule: 'params.unknown',
      message: `the parameters of -${option} have not been reviewed; use the options of ffmpeg`,
    };
  if (/['"\\\n\r\t]|\.\.|\/\//.test(value))
    return {
      rule: 'params.syntax',
      message:
        'encoder parameters may not contain quotes, backslashes, "..", "//" or line breaks; write key=value:key=value',
    };
  for (const piece of value.split(':')) {
    if (piece === '') continue;
    const equals = piece.indexOf('=');
    const key = (equals < 0 ? piece : piece.slice(0, equals)).trim();
    const name = listedName(keys, key);
    if (name === undefined)
      return {
        rule: 'params.key',
        message: `"${key}" is not an allowed parameter of -${option}; check its spelling, or leave it out`,
      };
    if (equals >= 0 && !/^[\w.,+\-()*| =@%][\w.,+\-()*| =@%/]*$|^$/.test(piece.slice(equals + 1)))
      return {
        rule: 'params.value',
        message: `the value of "${key}" may contain only letters, digits and . , + - ( )`,
      };
    const problem = guardProblem(option, name, piece);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Checks a parameter of x264 or x265 that could open a file. `piece` is `key=value` as it was typed. */
function guardProblem(option: string, name: string, piece: string): Problem | undefined {
  if (!option.startsWith('x26')) return undefined;
  if (name === 'zones' && !isZones(option, piece.slice(piece.indexOf('=') + 1))) {
    const message = 'zones takes FIRST,LAST and then q=N, b=N or parameters that open no file; join zones with "/"';
    return { rule: 'params.value', message };
  }
  const guard = GUARDS.get(name);
  if (guard === undefined || guard.allowed.test(piece.trimStart())) return undefined;
  return { rule: 'params.value', message: `${name} ${guard.advice}` };
}

/**
 * Whether a value of `zones` is safe. The text after each zone's frame numbers needs a check of its own, because x264
 * parses it as further parameters.
 */
function isZones(option: string, value: string): boolean {
  return value.split('/').every((zone) => {
    const [first = '', last = '', ...pieces] = zone.split(',');
    return /^\d+$/.test(first) && /^\d+$/.test(last) && pieces.every((piece) => isZoneParameter(option, piece));
  });
}

function isZoneParameter(option: string, piece: string): boolean {
  // Require a bare number, because x264 parses any text after it as another parameter, even without a comma.
  if (/^[qb]=/.test(piece)) return /^.=[-+]?[\d.]+$/.test(piece);
  const name = listedName(KEYS[option], piece.split('=')[0] ?? '');
  return name !== undefined && name !== 'zones' && !GUARDS.has(name);
}

/** Returns the name under which `keys` lists a parameter. The libraries also accept `no-KEY` and `noKEY`. */
function listedName(keys: ReadonlySet<string> | undefined, key: string): string | undefined {
  const plain = parameterKey(key);
  return [key, plain, plain.replace(/^no-?/, '')].find((one) => keys?.has(one));
}
