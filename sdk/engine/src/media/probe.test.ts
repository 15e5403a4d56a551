import { expect, it } from 'vitest';
import { readProbe, sameMedia } from './probe.js';

const probe = (over: object = {}, duration = '2.000000') =>
  readProbe({
    stdout: JSON.stringify({
      format: { duration, size: '1234' },
      streams: [{ codec_type: 'video', codec_name: 'h264', width: 320, height: 180, bit_rate: '1', ...over }],
    }),
  });

it('media count as the same if the file size differs, but not if the picture does', () => {
  expect(sameMedia(probe(), probe({ bit_rate: '2', tags: { encoder: 'x' } }, '2.040000'))).toBe(true);
  expect(sameMedia(probe(), probe({ width: 322 }))).toBe(false);
  expect(sameMedia(probe(), probe({ codec_name: 'hevc' }))).toBe(false);
  expect(sameMedia(probe(), probe({}, '2.200000'))).toBe(false);
});

it('a picture has no duration', () => {
  const picture = readProbe({ stdout: '{"format":{},"streams":[]}' });
  expect(picture.durationSec).toBeNaN();
  expect(sameMedia(picture, picture)).toBe(true);
});

it.each(['', 'null', '{}', '{"format":{},"streams":5}', '{"format":{},"streams":[null]}'])(
  'a runner that sends %j is told apart from a film',
  (stdout) => {
    expect(() => readProbe({ stdout })).toThrow('the runner sent no output of ffprobe');
  },
);
