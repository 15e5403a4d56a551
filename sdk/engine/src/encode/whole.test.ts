import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterAll, expect, test } from 'vitest';
import { requirementsOf, SessionNames } from './remote-command.js';
import type { EncodeProgress } from './request.js';
import { prepareWhole, progressOf } from './whole.js';

const scope = new Scope();
const cwd = await scope.tempDir('names');
for (const name of ['a.mp4', 'old.mp4', 'x:y.srt', 'f.ttf']) writeFileSync(join(cwd, name), '');
symlinkSync('a.mp4', join(cwd, 'link.mp4'));
afterAll(() => scope.close());

test.each([
  [
    '-n -nostdin -i a.mp4 -i ./a.mp4 -an ../b.mkv -vn 100%done.m4a',
    '-nostdin -i in0.mp4 -i in0.mp4 -an out0.mkv -vn out1.m4a',
  ],
  ['-f lavfi -i movie=a.mp4 -i old.mp4 -f null /dev/null', '-f lavfi -i movie=in0.mp4 -i in1.mp4 -f null -'],
  [
    "-i a.mp4 -vf subtitles='x\\:y.srt',curves=vintage b.mp4",
    '-i in0.mp4 -vf subtitles=in1.srt,curves=vintage out0.mp4',
  ],
  [
    '-i a.mp4 -filter:v drawtext=text=a.mp4:fontfile=f.ttf b',
    '-i in0.mp4 -filter:v drawtext=text\\=a.mp4\\:fontfile\\=in1.ttf out0',
  ],
])('%s gets the names of a session', (typed, renamed) => {
  expect(new SessionNames(cwd).command(typed.split(' ')).join(' ')).toBe(`-y ${renamed}`);
});

test.each([
  ['-i gone.mp4 b.mp4', 'there is no file gone.mp4'],
  ['-i a.mp4 old.mp4', 'add -y'],
  ['-y -i a.mp4 link.mp4', 'also an input'],
  ['-i a.mp4 -f mp4 pipe:1', 'a pipe'],
  ['-i a.mp4 %04d.png', 'sequence'],
  ['-i a.mp4 b.m3u8', 'playlist'],
  ['-i a.mp4 -pass:v 1 b.mp4', '-pass:v 1'],
  ['-f concat -i a.mp4 b.mp4', '-f concat'],
])('%s is refused', (typed, why) => {
  expect(() => prepareWhole({ argv: typed.split(' ') }, { cwd })).toThrow(why);
});

test('requirements name encoders and filters, but no decoder or codec', () => {
  const argv = "-c:v libdav1d -i a -vf scale='min(9,iw)':2,hflip -c:v h264_nvenc -c:a mp3 b -acodec libopus c";
  expect(requirementsOf(argv.split(' '))).toEqual({
    encoders: ['libopus'],
    hardwareEncoders: ['h264_nvenc'],
    filters: ['scale', 'hflip'],
  });
});

test('the progress shows each transfer, while the share of the encode stands still', () => {
  const told: EncodeProgress[] = [];
  const onEvent = progressOf((progress) => told.push(progress));
  const advance = (label: string, stage: string, percent: number): void =>
    onEvent({ type: 'progress', label, stage, percent, detail: undefined });
  advance('stage a.mp4', 'upload', 40);
  advance('stage a.mp4', 'stage', 50);
  onEvent({ type: 'started', op: 'ffprobe', label: 'probe in0.mp4' });
  advance('probe in0.mp4', 'ffprobe', 10);
  advance('ffmpeg', 'ffmpeg', 99);
  advance('publish out0.mp4', 'publish', 20);
  advance('publish out0.mp4', 'download', 30);
  expect(told.map(({ share, transfer }) => [share, transfer])).toEqual([
    [0, { stage: 'upload', share: 0.4 }],
    [0, { stage: 'stage', share: 0.5 }],
    [0, undefined],
    [0.99, undefined],
    [0.99, { stage: 'publish', share: 0.2 }],
    [0.99, { stage: 'download', share: 0.3 }],
  ]);
});
