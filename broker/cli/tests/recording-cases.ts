/**
 * Lists generated test files that imitate the recordings of phones, browsers and broadcasts. Each entry is a
 * `MediaCase` of media-cases.ts.
 */
import { expect } from 'vitest';
import { colours, ffmpeg, inspect } from './media-tools.js';

/**
 * The colour patches of the HDR cases: orange, skin, sky, red and a pale tint to check hues, then white and light grey
 * to check the contrast of highlights.
 */
const PATCHES = ['f08020', 'e0ac8c', '5a96e6', 'd02828', 'ffd0b0', 'ffffff', 'c0c0c0'];
const HABLE = 'zscale=t=linear:npl=100,format=gbrpf32le,zscale=p=709,tonemap=hable:desat=0,zscale=t=709:m=709:r=tv';
const hue = ([r = 0, g = 0, b = 0]: Iterable<number>) =>
  (Math.atan2(Math.sqrt(3) * (g - b), 2 * r - g - b) * 180) / Math.PI;

/**
 * Returns a case whose input is `PATCHES`, converted to HDR by zimg with white at `nits`. If `stated` is true, the file
 * also declares that peak brightness in its metadata (MaxCLL).
 */
function hdr(name: string, transfer: string, nits: number, stated = false) {
  const sources = PATCHES.map((hex) => `color=0x${hex}:d=0.08:s=32x64,format=gbrp[c${hex}];`).join('');
  const stack = `${sources}${PATCHES.map((hex) => `[c${hex}]`).join('')}hstack=${PATCHES.length}`;
  const convert = `zscale=tin=709:pin=709:t=${transfer}:p=2020:m=2020_ncl:r=tv:npl=${nits},format=yuv420p10le`;
  const check = (file: string, _notices: string, input: string) => {
    const found = colours(file, PATCHES.length);
    for (const [at, hex] of PATCHES.slice(0, -2).entries()) {
      const rgb = found.slice(3 * at, 3 * at + 3);
      expect(Math.abs(hue(rgb) - hue(Buffer.from(hex, 'hex'))), `${hex} became ${rgb}`).toBeLessThan(10);
    }
    const reference = `${file}.hable.nut`.replace(/-out\//, '-');
    ffmpeg('/', '-i', input, '-vf', `${HABLE},format=yuv420p`, '-c:v', 'rawvideo', reference);
    const contrast = (rgb: number[]) => (rgb.at(-5) ?? 0) - (rgb.at(-2) ?? 0);
    expect(contrast(found)).toBeGreaterThanOrEqual(0.6 * contrast(colours(reference, PATCHES.length)));
  };
  const make = `-f lavfi -i ${stack} -vf ${convert} -c:v libx265 -crf 8${stated ? ` -x265-params max-cll=${nits},400` : ''}`;
  return { [name]: { make, web: { notices: 'hdr_converted pixel_format', check } } };
}

const replacing = (from: string, to: string) => (bytes: Buffer) =>
  Buffer.from(bytes.toString('latin1').replaceAll(from, to), 'latin1');
const withBlockStart = (bytes: Buffer) => Buffer.concat([bytes, Buffer.from([0xa3])]);
const cutTo = (share: number) => (bytes: Buffer) => bytes.subarray(0, Math.round(bytes.length * share));
const withUnknownDuration = (bytes: Buffer) => bytes.fill(0xff, bytes.indexOf('mdhd') + 20, bytes.indexOf('mdhd') + 24);
/**
 * An H.264 SEI message with one pair of CEA-608 caption bytes (ATSC A/53 part 4), to be inserted before the first
 * slice.
 */
const CAPTION = Buffer.from('00000106040eb500314741393403c1fffcc8e9ff80', 'hex').toString('latin1');
const withCaption = replacing('\0\0\x01\x65', `${CAPTION}\0\0\x01\x65`);
const hasCaptions = (file: string) => JSON.stringify(inspect(file, '-show_frames')).includes('A53');
const keepsOrNotifies = (file: string, notices: string) =>
  expect(hasCaptions(file)).toBe(!notices.includes('closed captions'));
const says = (text: RegExp) => (_file: string, notices: string) => expect(notices).toMatch(text);
const KEY = '00112233445566778899aabbccddeeff';
const ENCRYPT = `-c copy -encryption_scheme cenc-aes-ctr -encryption_key ${KEY} -encryption_kid ${KEY}`;
const ENCRYPTED = /is encrypted \(DRM\) and cannot be encoded; use an unencrypted copy$/;
const FRAGMENTED = '-i in.mp4 -an -c copy -movflags frag_keyframe+empty_moov';
const ALL_FRAMES = [{ nb_read_packets: '50' }, {}];

/** The cases of recordings, by file name. */
export const RECORDINGS = {
  ...hdr('hlg-400.mp4', 'arib-std-b67', 400),
  ...hdr('hlg-1000.mp4', 'arib-std-b67', 1000),
  ...hdr('pq-800.mp4', 'smpte2084', 800),
  ...hdr('pq-4000.mp4', 'smpte2084', 4000, true),
  ...hdr('pq-unstated.mp4', 'smpte2084', 6000),
  'captions.h264': {
    make: '-i short.mp4 -c copy',
    change: withCaption,
    web: { check: keepsOrNotifies },
    archive: { notices: expect.stringMatching(/^(captions_dropped)?$/), check: keepsOrNotifies },
    edit: { notices: 'captions_dropped' },
  },
  'captions-hlg.h264': {
    make: '-i short.mp4 -c copy -bsf:v h264_mp4toannexb,h264_metadata=transfer_characteristics=18',
    change: withCaption,
    web: { notices: 'hdr_converted', check: keepsOrNotifies },
  },
  'captions-track.mov': {
    make: '-i in.mp4 -i c.scc -map 0:v -map 1 -c copy',
    archive: {
      notices: 'track_converted',
      check: (file: string) => expect(`${ffmpeg('/', '-i', file, '-f', 'srt', '-')}`).toContain('Hi'),
    },
  },
  'two-layers.mov': {
    make: '-i short.mp4 -an -c:v libx265',
    change: replacing('\x40\x01\x0c\x01\xff\xff', '\x40\x01\x0c\x11\xff\xff'),
    web: { notices: 'view_dropped' },
  },
  'recorder.webm': {
    make: '-i in.webm -c copy -live 1',
    change: withBlockStart,
    web: { notices: 'partial_end', streams: ALL_FRAMES },
  },
  'recorder-with-length.webm': {
    make: '-i in.webm -c copy -seekable 0',
    change: withBlockStart,
    web: { notices: 'partial_end', streams: ALL_FRAMES },
  },
  'cut-near-end.webm': { make: '-i in.webm -c copy -seekable 0', change: cutTo(0.93), web: /is incomplete/ },
  'no-length.mp4': { make: FRAGMENTED, change: withUnknownDuration, web: { streams: ALL_FRAMES.slice(0, 1) } },
  'no-length-cut.mp4': {
    make: FRAGMENTED,
    change: (bytes: Buffer) => cutTo(0.6)(withUnknownDuration(bytes)),
    web: /is incomplete/,
  },
  'header-only.mp4': {
    from: 'in.mp4',
    change: (bytes: Buffer) => bytes.subarray(0, bytes.indexOf('mdat') + 4),
    web: /is incomplete/,
  },
  'encrypted.mp4': { make: `-i short.mp4 ${ENCRYPT}`, web: ENCRYPTED },
  'encrypted-audio.m4a': { make: `-i short.mp4 -vn ${ENCRYPT}`, audio: ENCRYPTED },
  'late-audio.wmv': { make: '-i in.mp4 -itsoffset 1 -i short.mp4 -map 0:v -map 1:a -c:v wmv2', web: {} },
  'unknown-subtitles.mkv': {
    make: '-i short.mp4 -i s.srt -c copy -write_crc32 0',
    change: replacing('S_TEXT/UTF8', 'S_TEXT/NONE'),
    archive: { notices: 'track_dropped', check: says(/^subtitle track 2 is left out: this ffmpeg cannot read it$/) },
  },
  'empty-video.mkv': {
    make: '-i short.mp4 -map 0:v -map 0:v -c:v:0 copy -filter:v:1 select=0',
    web: { notices: 'track_dropped', check: says(/is left out: it is empty$/) },
  },
};
