/**
 * Decides which demuxers and muxers an argv may use, which muxer an output's name selects, and which format whitelist
 * each input gets. The lists of allowed demuxers omit those that open other files, the network or a device, and those
 * that render any text file as video.
 */
import { MUXER_EXTENSIONS } from './tables/names.js';
import type { Problem } from './verdict.js';

/** The demuxers for session media. Where ffmpeg gives a demuxer several names, -format_whitelist needs only one. */
export const MEDIA_DEMUXERS: readonly string[] = (
  'mov matroska mpegts mp3 wav aac flac ogg avi gif image2 png_pipe jpeg_pipe jpegls_pipe webp_pipe srt ass webvtt ffmetadata ' +
  'flv asf mpeg mpegvideo m4v h263 h264 hevc vvc av1 obu ivf vc1 mjpeg dv mxf gxf nut rm w64 aiff au caf ac3 eac3 dts truehd mlp amr amrnb amrwb ape tta wv tak ' +
  'gsm voc apng bmp_pipe tiff_pipe gif_pipe jpegxl_pipe jpegxl_anim webp_anim qoi_pipe ppm_pipe pgm_pipe pbm_pipe pam_pipe exr_pipe dpx_pipe psd_pipe tga_pipe j2k_pipe hdr_pipe ico ' +
  'yuv4mpegpipe dnxhd dirac sup microdvd mpl2 jacosub sami subviewer subviewer1 stl scc lrc xwma wtv loas latm spdif oma qcp sbc aptx aptx_hd live_flv'
).split(' ');

/** Demuxers that need -f: raw samples and pictures. */
const RAW_DEMUXERS =
  'rawvideo s8 u8 s16le s16be s24le s24be s32le s32be u16le u16be u24le u24be u32le u32be f32le f32be f64le f64be alaw mulaw g722 g726 g726le image2pipe'.split(
    ' ',
  );

/** Other names of allowed demuxers. */
const DEMUXER_ALIASES: Readonly<Record<string, string>> = {
  mp4: 'mov',
  m4a: 'mov',
  '3gp': 'mov',
  '3g2': 'mov',
  mj2: 'mov',
  webm: 'matroska',
  'matroska,webm': 'matroska',
  'mov,mp4,m4a,3gp,3g2,mj2': 'mov',
};

const REFUSED_DEMUXERS: Readonly<Record<string, string>> = {
  hls: 'a playlist opens other files',
  applehttp: 'a playlist opens other files',
  dash: 'a manifest opens other files',
  sdp: 'it opens network sockets',
  rtp: 'it opens network sockets',
  rtsp: 'it opens network sockets',
  data: 'it shows any file as it is',
  tty: 'it draws any text file',
  bin: 'it draws any text file',
  xbin: 'it draws any text file',
};

/** How an input is opened. */
export type InputKind = 'media' | 'raw' | 'concat' | 'lavfi';

/** Returns the kind of input that the value of -f selects, and the demuxer's canonical name. */
export function inputKind(
  format: string | undefined,
): { ok: true; kind: InputKind; demuxer: string | undefined } | { ok: false; problem: Problem } {
  if (format === undefined) return { ok: true, kind: 'media', demuxer: undefined };
  if (format === 'concat') return { ok: true, kind: 'concat', demuxer: 'concat' };
  if (format === 'lavfi') return { ok: true, kind: 'lavfi', demuxer: 'lavfi' };
  const problem = demuxerProblem(format);
  if (problem !== undefined) return { ok: false, problem };
  return { ok: true, kind: RAW_DEMUXERS.includes(format) ? 'raw' : 'media', demuxer: canonicalDemuxer(format) };
}

/** Resolves an alias to the name by which this file lists the demuxer. */
export function canonicalDemuxer(name: string): string {
  return (Object.hasOwn(DEMUXER_ALIASES, name) ? DEMUXER_ALIASES[name] : undefined) ?? name;
}

/**
 * Whether ffmpeg must never select this demuxer by probing a file's content. whitelists.ts refuses a gateway's job that
 * lists such a demuxer in -format_whitelist, except `concat` or `lavfi` if the input's -f selects it.
 */
export function isRefusedDemuxer(name: string): boolean {
  return name === 'concat' || name === 'lavfi' || Object.hasOwn(REFUSED_DEMUXERS, name);
}

/** Returns a problem if the demuxer is not on the allowed lists, or else undefined. */
export function demuxerProblem(format: string): Problem | undefined {
  if (MEDIA_DEMUXERS.includes(format) || RAW_DEMUXERS.includes(format) || Object.hasOwn(DEMUXER_ALIASES, format))
    return undefined;
  const reason = Object.hasOwn(REFUSED_DEMUXERS, format) ? `: ${REFUSED_DEMUXERS[format]}` : '';
  return {
    rule: 'demuxer.unknown',
    message: `the input format "${format}" is not allowed${reason}; leave -f out, and ffmpeg finds the format itself`,
  };
}

/** The -format_whitelist for an input of this kind. */
export function formatWhitelist(kind: InputKind, demuxer: string | undefined): string {
  switch (kind) {
    case 'media':
      return demuxer ?? MEDIA_DEMUXERS.join(',');
    case 'raw':
      return demuxer ?? '';
    case 'concat':
      return ['concat', ...MEDIA_DEMUXERS].join(',');
    case 'lavfi':
      return 'lavfi';
  }
}

/** How an output's name is used: one file, or a template from which names are made. */
export type OutputKind = 'file' | 'null' | 'image' | 'segment' | 'hls' | 'dash';

/** Muxers that write exactly the file they are given. */
const FILE_MUXERS = new Set(
  (
    'mp4 mov ipod 3gp 3g2 psp f4v ismv matroska webm mpegts mp2 mp3 wav w64 adts flac ogg oga ogv spx opus gif webp apng avif avi flv asf asf_stream mpeg mpeg1video mpeg2video ' +
    'vob dvd svcd vcd m4v mxf mxf_d10 mxf_opatom gxf nut rm au aiff caf ac3 eac3 dts truehd mlp amr tta wv voc h261 h263 h264 hevc vvc ivf obu vc1 mjpeg mpjpeg dv dnxhd dirac yuv4mpegpipe ' +
    'rawvideo s8 u8 s16le s16be s24le s24be s32le s32be u16le u16be u24le u24be u32le u32be f32le f32be f64le f64be alaw mulaw g722 g726 ' +
    'ffmetadata srt ass webvtt ttml lrc scc microdvd jacosub sup framemd5 framecrc framehash md5 hash streamhash crc latm spdif image2pipe ico chromaprint bit wtv aptx sbc gsm'
  ).split(' '),
);

const SPECIAL_MUXERS: Readonly<Record<string, OutputKind>> = {
  null: 'null',
  image2: 'image',
  segment: 'segment',
  stream_segment: 'segment',
  ssegment: 'segment',
  hls: 'hls',
  dash: 'dash',
};

/**
 * The muxer that ffmpeg takes for an extension that several muxers share, or that it treats specially. These entries
 * take precedence over MUXER_EXTENSIONS.
 */
const EXTENSION_MUXER: Readonly<Record<string, string>> = {
  mp4: 'mp4',
  m4a: 'ipod',
  m4v: 'ipod',
  m4b: 'ipod',
  mpg: 'mpeg',
  mpeg: 'mpeg',
  vob: 'vob',
  mp2: 'mp2',
  webp: 'webp',
  avif: 'avif',
  aac: 'adts',
  oga: 'oga',
  ogv: 'ogv',
  mka: 'matroska',
  mks: 'matroska',
  mk3d: 'matroska',
  jpg: 'image2',
  jpeg: 'image2',
  png: 'image2',
  yuv: 'rawvideo',
  rgb: 'rawvideo',
  mxf: 'mxf',
  wmv: 'asf',
  wma: 'asf',
  jfif: 'image2',
};

/** The muxer an output gets and how its name is used, or why there is none. */
export type OutputChoice = { ok: true; kind: OutputKind; muxer: string } | { ok: false; problem: Problem };

/** Returns the muxer and the kind of an output, from -f or else from its extension. */
export function outputKind(format: string | undefined, extension: string): OutputChoice {
  const muxer = format ?? muxerOf(extension);
  if (muxer === undefined) {
    return {
      ok: false,
      problem: {
        rule: 'muxer.extension',
        message: `the extension "${extension}" stands for no allowed output format; add -f, or use .mp4, .mkv, .wav or .png`,
      },
    };
  }
  if (Object.hasOwn(SPECIAL_MUXERS, muxer)) return { ok: true, kind: SPECIAL_MUXERS[muxer] ?? 'file', muxer };
  if (FILE_MUXERS.has(muxer)) return { ok: true, kind: 'file', muxer };
  return {
    ok: false,
    problem: {
      rule: 'muxer.unknown',
      message: `the output format "${muxer}" is not allowed; use one such as mp4, matroska, wav or image2`,
    },
  };
}

function muxerOf(extension: string): string | undefined {
  if (Object.hasOwn(EXTENSION_MUXER, extension)) return EXTENSION_MUXER[extension];
  const candidates = Object.entries(MUXER_EXTENSIONS)
    .filter(([, list]) => list.split(' ').includes(extension))
    .map(([name]) => name);
  const allowed = candidates.every((name) => FILE_MUXERS.has(name) || Object.hasOwn(SPECIAL_MUXERS, name));
  return candidates.length > 0 && allowed ? candidates[0] : undefined;
}
