/**
 * Lists test files that hold a frame for a long time, change their format midway, or hide media behind an edit list.
 * Each entry is a `MediaCase` of media-cases.ts.
 */
import { expect } from 'vitest';
import { audioSeconds, ffmpeg, inspect } from './media-tools.js';

const source = (seconds: number) => `-f lavfi -i testsrc2=d=${seconds}:s=64x48`;
const sparse = (kept: string) => `-vf select='${kept}' -fps_mode vfr -c:v libx264 -bf 0`;
const broadcast = (audio: string) =>
  `${source(1)} -f lavfi -i sine=d=1:r=48000 -c:v libx264 -c:a aac ${audio} -f mpegts`;
const white = (size: string) => `-f lavfi -i color=white:d=0.4:s=${size} -f h264`;
const grey = (file: string, filters: string) =>
  ffmpeg('/', '-i', file, '-vf', filters, ...'-fps_mode vfr -pix_fmt gray -f rawvideo -'.split(' '));

/** Returns a check that a file lasts `seconds`, to within about one frame. */
const lasts = (seconds: number) => (file: string) => {
  const { streams, format } = inspect(file);
  expect(Number(streams[0].duration ?? format.duration)).toBeCloseTo(seconds, 1);
};
const sounds = (seconds: number) => (file: string) => expect(Math.abs(audioSeconds(file) - seconds)).toBeLessThan(0.1);
const PILLARBOXED = {
  notices: 'size_changed',
  check: (file: string) => {
    const row = grey(file, "select='eq(n,15)'").subarray(36 * 128, 37 * 128);
    expect(Math.abs(row.filter((value) => value > 128).length - (72 * 72) / 128)).toBeLessThan(2);
  },
};
/**
 * Matches the notices `codes`, optionally followed by `ffmpeg_error`. ffmpeg may report an error for two concatenated
 * MPEG-TS files, because their packets' continuity counter jumps at the join.
 */
const joined = (codes: string) => expect.stringMatching(new RegExp(`^${codes}( ffmpeg_error)?$`));

/** The irregular cases, by file name. */
export const IRREGULAR = {
  'held-gif.gif': {
    make: `${source(0.44)} -final_delay 160`,
    web: { notices: 'alpha_dropped pixel_format', check: lasts(2) },
  },
  'held.mp4': {
    make: '-i in.mp4 -an -c copy -bsf:v setts=pts=PTS:dts=DTS:duration=DURATION+floor(N/49)*2/TB',
    web: { check: lasts(4) },
    archive: { check: lasts(4) },
    edit: { notices: 'frame_rate', streams: [{ r_frame_rate: '25/1' }], check: lasts(4) },
  },
  'sparse.mp4': {
    make: `${source(4)} -f lavfi -i sine=d=4 ${sparse('lt(n,10)+eq(n,50)+eq(n,99)')}`,
    small: { check: lasts(4) },
    edit: {
      notices: 'frame_rate',
      check: (file: string) => {
        lasts(4)(file);
        const [held, before, after] = [9, 49, 50].map((at) => grey(file, `select='eq(n,${at})'`));
        expect(before).toEqual(held);
        expect(after).not.toEqual(held);
      },
    },
  },
  'sparse-end.flv': { make: `${source(20)} ${sparse('lt(n,400)+eq(n,499)')}`, web: { check: lasts(20) } },
  'changing-size.h264': { make: white('128x72'), append: white('72x128'), web: PILLARBOXED, archive: PILLARBOXED },
  'changing-layout.ts': {
    make: broadcast('-ac 2'),
    append: broadcast('-ac 6'),
    archive: {
      notices: joined('track_converted'),
      streams: [{}, { codec_name: 'flac', channels: 6 }],
      check: sounds(2),
    },
  },
  'changing-rate.ts': {
    make: broadcast('-ar 44100'),
    append: broadcast('-ar 48000'),
    archive: {
      notices: joined('track_converted sample_rate_changed'),
      streams: [{}, { sample_rate: '48000' }],
      check: sounds(2),
    },
  },
  'unchanging.ts': { make: broadcast('-ac 2'), archive: { streams: [{}, { codec_name: 'aac' }] } },
  'edit-list.mp4': { make: '-ss 1.6 -i in.mp4 -c copy', archive: { notices: 'track_converted', check: sounds(0.4) } },
  'empty-audio.mkv': {
    make: '-i short.mp4 -c:v copy -af aselect=0',
    web: { notices: 'track_dropped', streams: [{ codec_name: 'h264' }] },
    audio: /has no audio/,
  },
};
