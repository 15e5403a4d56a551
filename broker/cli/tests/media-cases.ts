/** Lists test files like those of cameras, phones and downloads, and what each preset must make of them. */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { IRREGULAR } from './irregular-media-cases.js';
import { audioSeconds, colours, combing, inspect } from './media-tools.js';
import { RECORDINGS } from './recording-cases.js';

/**
 * What a preset must make of a file: either a pattern for its error message, or the expected properties of its output.
 * If `notices` is absent, the encode must give no notice.
 */
export type Outcome =
  | RegExp
  | { notices?: string; streams?: object[]; tags?: object; check?(file: string, notices: string, input: string): void };
type Outcomes = Partial<Record<'web' | 'small' | 'archive' | 'edit' | 'audio', Outcome>>;
/**
 * A test file and its outcomes. `make` has ffmpeg's arguments for the file, and `append` those for a second part.
 * Instead, `from` can name a file of {@link SOURCES} to copy. `change` then edits the bytes.
 */
export type MediaCase = Outcomes & { make?: string; append?: string; from?: string; change?(bytes: Buffer): Buffer };

const V = '-f lavfi -i testsrc2=d=0.2:s=128x72';
const A = '-f lavfi -i sine=d=0.2:r=48000';
const GREEN = '-f lavfi -i color=0x00aa00:d=0.08';
/** The arguments of the one ffmpeg command that creates the source files of the cases. */
export const SOURCES = [
  '-f lavfi -i testsrc2=d=2:s=128x72 -f lavfi -i sine=d=2:r=48000 -movflags +faststart in.mp4 late-index.mp4',
  '-c:a aac in.mkv -c:v libx264 -g 12 in.ts -c:v libvpx in.webm in.avi in.mpg in.mp3 in.wav -t 0.2 short.mp4 -frames:v 1 cover.jpg',
].join(' ');

const cut = (bytes: Buffer) => bytes.subarray(0, Math.round(bytes.length * 0.6) | 1);
const damage = (bytes: Buffer) => bytes.fill('U', bytes.length >> 1, (bytes.length >> 1) + 3000);
const twice = (bytes: Buffer) => Buffer.concat([bytes, bytes]);
const shows = (wanted: number[], within: number) => (file: string) => {
  const found = colours(file, wanted.length / 3);
  expect(Math.max(...wanted.map((value, at) => Math.abs(value - (found[at] ?? 999)))), `${found}`).toBeLessThan(within);
};
const frames = (count: number) => ({ nb_read_packets: `${count}` });
const sideData = (file: string) => JSON.stringify(inspect(file, '-show_frames'));
const noCombs = (file: string) => expect(combing(file, 160)).toBeLessThan(0.9);
const noLocation = (file: string) => expect(JSON.stringify(inspect(file))).not.toMatch(/\+10\.0/);

const BT709 = { color_space: 'bt709', color_transfer: 'bt709', color_primaries: 'bt709' };
/** The RGB values of the mid-tones that `patches` converts with zimg. Tone mapping must restore them. */
const PATCHES = [32, 32, 32, 128, 128, 128, 176, 128, 96, 64, 160, 80];
const patches = (transfer: string) =>
  `-f lavfi -i ${['202020', '808080', 'b08060', '40a050'].map((hex) => `color=0x${hex}:d=0.12:s=32x64,format=gbrp[c${hex}];`).join('')}[c202020][c808080][cb08060][c40a050]hstack=4 -vf zscale=tin=709:pin=709:t=${transfer}:p=2020:m=2020_ncl:r=tv:npl=203,format=yuv420p10le -c:v libx265 -crf 8`;
const fields = (order: string) =>
  `-f lavfi -i testsrc2=d=0.4:s=160x120:r=50 -vf scroll=h=0.02,interlace=${order} -flags +ilme+ildct`;
const DATE = { creation_time: '2019-07-01T10:00:00.000000Z' };
const dated = (key: string) =>
  `-i short.mp4 -c copy -metadata creation_time=2019-07-01T10:00:00Z -metadata ${key}=+10.0000+020.0000/`;
const COVER = { codec_name: 'mjpeg', disposition: { attached_pic: 1 } };

const BROKEN: Record<string, MediaCase> = {
  'cut.mp4': {
    from: 'in.mp4',
    change: cut,
    web: /^cut.mp4 is incomplete: it ends after [\d.]+ of 2 s/,
    audio: /incomplete/,
  },
  'no-moov.mp4': { from: 'late-index.mp4', change: cut, web: /is incomplete: it has no index/ },
  'cut-mkv.mkv': { from: 'in.mkv', change: cut, archive: /is incomplete: it ends after/ },
  'cut-live.webm': { make: '-i in.webm -c copy -live 1', change: cut, web: { notices: 'partial_end' } },
  'cut-ts.ts': { from: 'in.ts', change: cut, edit: /is incomplete/ },
  'cut-avi.avi': { from: 'in.avi', change: cut, audio: /is incomplete: it ends after/ },
  'cut-mp3.mp3': { from: 'in.mp3', change: cut, audio: /is incomplete: it ends after 1.2 of 2/ },
  'cut-wav.wav': { from: 'in.wav', change: cut, audio: /is incomplete/ },
  'bad.mp4': { from: 'in.mp4', change: damage, web: /is damaged/ },
  'bad-ts.ts': { from: 'in.ts', change: damage, web: /is damaged/ },
  'bad-webm.webm': { from: 'in.webm', change: damage, web: /damaged/ },
  'text.mp4': { from: 'in.mp4', change: () => Buffer.from('Not found\n'), web: /cannot be read as video or audio/ },
};

const ODD_BUT_HEALTHY: Record<string, MediaCase> = {
  'short-audio.mkv': { make: `-i in.mp4 ${A} -map 0:v -map 1 -c:v copy`, web: {}, audio: {} },
  'short-video.flv': { make: `${V} -i in.mp4 -map 0 -map 1:a -c:a copy`, web: {} },
  'trimmed.mp4': { make: '-ss 1.3 -i in.mp4 -c copy', web: {} },
  'offset.mkv': { make: '-i short.mp4 -c copy -output_ts_offset 100', web: {} },
  'segment.mp4': {
    make: '-i short.mp4 -c copy -output_ts_offset 50 -movflags frag_keyframe+empty_moov+frag_discont -use_editlist 1',
    web: {},
  },
  'live.webm': { make: '-i in.webm -c copy -live 1', web: { streams: [frames(50), {}] } },
  'mid-gop.ts': {
    from: 'in.ts',
    change: (bytes) => bytes.subarray(188 * 30),
    web: { notices: 'lead_in_dropped ffmpeg_error' },
  },
  'joined.mp3': { from: 'in.mp3', change: twice, audio: { notices: 'ffmpeg_error' } },
  'tagged.flac': {
    make: A,
    change: (bytes) => Buffer.concat([bytes, Buffer.from('TAG'.padEnd(128, 'x'))]),
    audio: {
      notices: expect.stringMatching(/^(ffmpeg_error)?$/),
      check: (file) => expect(audioSeconds(file)).toBeCloseTo(0.2, 1),
    },
  },
  'piped.wav': { make: '-i in.wav -seekable 0', audio: {} },
  'raw.h264': { make: '-i short.mp4 -c copy', web: { streams: [frames(5)] } },
  '50%[a].mp3': { from: 'in.mp3', audio: {} },
  'MOV001.MOD': { make: `${V} ${A} -f vob`, archive: { streams: [frames(5), { codec_name: 'mp2' }] } },
  "-it's 100%d: 🎬.rm": { make: `-f lavfi -i testsrc2=d=0.2:s=128x96 ${A}`, small: {} },
};

const VIDEO: Record<string, MediaCase> = {
  'hlg.mov': {
    make: patches('arib-std-b67'),
    web: { notices: 'hdr_converted pixel_format', streams: [BT709], check: shows(PATCHES, 8) },
    edit: { streams: [{ color_transfer: 'arib-std-b67', color_primaries: 'bt2020' }] },
  },
  'hdr10.mkv': {
    make: `${patches('smpte2084')} -x265-params max-cll=1000,400:master-display=G(13250,34500)B(7500,3000)R(34000,16000)WP(15635,16450)L(10000000,1)`,
    web: { notices: 'hdr_converted pixel_format', streams: [BT709], check: shows(PATCHES, 8) },
    small: {
      notices: 'hdr_converted pixel_format',
      check: (file) => expect(sideData(file)).not.toMatch(/Mastering|light level/),
    },
    archive: {
      streams: [{ color_transfer: 'smpte2084', color_space: 'bt2020nc' }],
      check: (file) =>
        expect(sideData(file)).toMatch(
          /"red_x":"34000\/50000".*"10000000\/10000".*"max_content":1000,"max_average":400/,
        ),
    },
  },
  'wide.mp4': { make: patches('2020_10'), web: { notices: 'gamut_converted pixel_format', check: shows(PATCHES, 8) } },
  'tff.mts': {
    make: `${fields('tff')} -c:v libx264`,
    web: { notices: 'deinterlaced', streams: [{ ...frames(10), field_order: 'progressive' }], check: noCombs },
    archive: { notices: 'deinterlaced', streams: [frames(20)], check: noCombs },
    edit: {
      streams: [{ ...frames(10), field_order: expect.stringMatching(/^t/) }],
      check: (file) => expect(combing(file, 160)).toBeGreaterThan(1),
    },
  },
  'bff.mpg': { make: `${fields('bff')} -c:v mpeg2video -q 2`, small: { notices: 'deinterlaced', check: noCombs } },
  'browser.webm': {
    make: "-f lavfi -i testsrc2=d=2:s=96x64:r=1000 -vf select='lt(random(0),0.03)' -fps_mode vfr -c:v libvpx",
    web: { notices: 'frame_rate', streams: [{ r_frame_rate: '30/1' }] },
    archive: { streams: [frames(59)] },
  },
  'screen.mp4': {
    make: "-i in.mp4 -an -vf select='lt(n,5)+gt(n,44)' -fps_mode vfr",
    web: { streams: [frames(10)] },
    archive: { streams: [frames(10)] },
    edit: { notices: 'frame_rate', streams: [{ avg_frame_rate: '25/1' }] },
  },
  'rgb.mov': {
    make: `${GREEN}:s=128x72,format=rgb24 -c:v qtrle`,
    web: { notices: 'pixel_format', streams: [BT709], check: shows([0, 170, 0], 4) },
  },
  'alpha.mov': {
    make: '-f lavfi -i color=0x00aa00@0.5:d=0.08:s=128x72,format=rgba -c:v png',
    web: { notices: 'alpha_dropped pixel_format', check: shows([0, 85, 0], 4) },
  },
  'alpha-vp9.webm': {
    make: '-f lavfi -i color=0x808080@0.5:d=0.08:s=128x72,format=yuva420p -c:v libvpx-vp9',
    web: { notices: 'alpha_dropped', check: shows([64, 64, 64], 4) },
  },
  'alpha-vp8.webm': {
    make: '-f lavfi -i color=0x808080@0.5:d=0.08:s=128x72,format=yuva420p -c:v libvpx -auto-alt-ref 0',
    archive: { notices: 'alpha_dropped', check: shows([64, 64, 64], 4) },
  },
  'reserved.mp4': {
    make: '-i short.mp4 -c copy -bsf:v h264_metadata=colour_primaries=0:transfer_characteristics=0:matrix_coefficients=3',
    archive: { streams: [frames(5), {}] },
  },
  'full-range.avi': {
    make: '-f lavfi -i color=0x202020:d=0.08:s=128x72 -c:v mjpeg',
    web: { streams: [{ pix_fmt: 'yuv420p', color_space: 'bt470bg' }], check: shows([32, 32, 32], 4) },
  },
  'laptop.mp4': {
    make: `${GREEN}:s=1366x768`,
    small: { notices: 'scaled', streams: [{ width: 1280, sample_aspect_ratio: '1:1' }] },
  },
  'turned.mp4': {
    make: '-i short.mp4 -an -c copy -aspect 32:9 -metadata:s:v rotate=90',
    web: { streams: [{ width: 72, height: 128, display_aspect_ratio: '9:32' }] },
  },
};

const TRACKS: Record<string, MediaCase> = {
  'subs.mkv': {
    make: '-i short.mp4 -i s.srt -map 0 -map 1 -map 1 -c copy -disposition:s:1 forced -metadata:s:s:1 language=ger -attach s.srt -metadata:s:t:0 mimetype=font/ttf -attach cover.jpg -metadata:s:t:1 mimetype=image/jpeg',
    archive: {
      streams: [
        {},
        {},
        { disposition: { default: 0 } },
        { disposition: { forced: 1 }, tags: { language: 'ger' } },
        { codec_type: 'attachment' },
        COVER,
      ],
    },
    web: { notices: 'track_dropped track_dropped track_dropped track_dropped', streams: [{}, {}] },
  },
  'chapters.mov': {
    make: '-i short.mp4 -i s.srt -i chapters.txt -map 0 -map 1 -c copy -c:s mov_text -timecode 01:02:03:04',
    archive: {
      notices: 'track_converted',
      streams: [{}, {}, { codec_name: 'subrip' }],
      check: (file) => expect(inspect(file).chapters).toHaveLength(1),
    },
    edit: {
      notices: 'track_dropped',
      check: (file) => expect(inspect(file).streams[0].tags.timecode).toBe('01:02:03:04'),
    },
  },
  'cover-first.mkv': {
    make: '-i cover.jpg -i short.mp4 -map 0 -map 1 -c copy',
    web: { notices: 'track_dropped', streams: [frames(5), {}] },
  },
  'theme.mp3': {
    make: `${A} -i cover.jpg -map 0 -map 1 -c:v copy`,
    web: /^theme.mp3 has no video/,
    audio: { streams: [{}, COVER] },
  },
  'song.opus': { make: `${A} -metadata title=Song`, audio: { tags: { title: 'Song' } } },
  'dated.mp4': {
    make: dated('location'),
    web: {
      notices: 'location_removed',
      tags: DATE,
      check: (file) => expect(readFileSync(file).includes('loci')).toBe(false),
    },
    audio: { notices: 'location_removed', tags: DATE, check: noLocation },
    archive: { tags: { ...DATE, LOCATION: '+10.0000+020.0000/' } },
  },
  'apple.mov': {
    make: `${dated('com.apple.quicktime.location.ISO6709')} -movflags use_metadata_tags`,
    small: { notices: 'location_removed', tags: DATE, check: noLocation },
    edit: { tags: { ...DATE, location: '+10.0000+020.0000/' } },
  },
  'spatial.mov': {
    make: `${V} ${A} -map 0 -map 1 -map 1 -c:a:0 aac -c:a:1 alac`,
    change: (bytes) => Buffer.from(bytes.toString('latin1').replaceAll('alac', 'apac'), 'latin1'),
    archive: { notices: 'track_dropped', streams: [{}, { codec_name: 'aac' }] },
  },
  'lpcm.m2ts': {
    make: `${V} ${A} -ac 2 -c:v libx264 -c:a pcm_bluray`,
    archive: { notices: 'track_converted', streams: [{}, { codec_name: 'flac' }] },
  },
  'two.mkv': {
    make: `${V} ${A} -map 0 -map 1 -map 1 -metadata:s:a:0 language=ger -metadata:s:a:1 language=eng -disposition:a:0 0 -disposition:a:1 default`,
    small: { notices: 'track_dropped', streams: [{}, { tags: { language: 'eng' } }] },
  },
  'gap.mkv': {
    make: "-i in.mp4 -c:v copy -af aselect='not(between(t,0.5,1.2))' -c:a ac3",
    edit: { check: (file) => expect(audioSeconds(file)).toBeCloseTo(2, 1) },
  },
  'late.mkv': {
    make: `-i in.mp4 -itsoffset 1 ${A} -map 0:v -map 1 -c:v copy -c:a flac`,
    web: { check: (file) => expect(Number(inspect(file).streams[1].start_time)).toBeCloseTo(1, 1) },
  },
  'side.mka': {
    make: `${A} -af pan=5.1(side)|FC=c0 -c:a ac3`,
    audio: { notices: 'track_converted', streams: [{ channel_layout: '5.1' }] },
  },
  'seven.flac': {
    make: `${A} -af pan=7.1|FC=c0`,
    audio: { notices: 'track_converted', streams: [{ channel_layout: '5.1' }] },
  },
  'ten.mkv': {
    make: `${V} -f s16le -ac 10 -i in.wav -t 0.2 -c:a copy`,
    web: { notices: 'track_converted', streams: [{}, { channel_layout: 'stereo' }] },
    edit: { streams: [{}, { channels: 10 }] },
  },
};

/** All cases, by file name. */
export const CASES = { ...BROKEN, ...ODD_BUT_HEALTHY, ...VIDEO, ...TRACKS, ...IRREGULAR, ...RECORDINGS };
