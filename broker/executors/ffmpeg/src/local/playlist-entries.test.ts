import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished } from 'vitest';
import { entriesOf } from './playlist-entries.js';
import { pathsIn } from './playlist-index.js';

const ODD = `Tom&Jo's_größe#%41`;

it
  .runIf(requires('system-ffmpeg'))
  .each([
    '-hls_time 1 -hls_list_size 0 -hls_segment_type fmp4 -f hls list',
    `-hls_time 1 -hls_flags single_file -hls_segment_filename ${ODD}.ts -f hls list`,
    `-f segment -segment_time 1 -segment_list_type ffconcat -segment_list list Jo's%d.ts`,
    '-seg_duration 1 -f dash list',
    '-seg_duration 1 -an -use_timeline 0 -f dash list',
    '-seg_duration 1 -use_template 0 -f dash list',
    '-seg_duration 1 -single_file 1 -f dash list',
    '-seg_duration 1 -an -b:v 9k -media_seg_name a$Bandwidth$-$Time$.$ext$ -f dash list',
  ])('gives exactly the files that ffmpeg has written with %s', (output) => {
  const dir = mkdtempSync(join(tmpdir(), 'rh-entries-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const inputs = '-v error -f lavfi -i color=s=32x32:r=1:d=3 -f lavfi -i sine=r=8000:d=3 -g 1';
  execFileSync('ffmpeg', `${inputs} ${output}`.split(' '), { cwd: dir });
  const { entries } = entriesOf(readFileSync(join(dir, 'list'), 'utf8'));
  expect(new Set([...entries, 'list'])).toEqual(new Set(readdirSync(dir)));
});

it('reads the entries of an edited playlist as URLs too', () => {
  const text = '#EXTM3U\r\nmy%20film0.ts?v=2\r\nhttps://example.org/v/b0.ts\r\n../c0.ts\r\nsub/d0.ts\r\n';
  const paths = [...pathsIn({ path: '/out/a/index.m3u8', ...entriesOf(text) })];
  expect(paths).toEqual(
    expect.arrayContaining(['/out/a/my film0.ts', '/out/a/b0.ts', '/out/c0.ts', '/out/a/sub/d0.ts']),
  );
  expect(paths).not.toContain('/out/a/d0.ts');
});

it('limits the entries of a manifest that repeats a segment without end', () => {
  const text = `<MPD ><SegmentTemplate media="${'a'.repeat(1_024)}"><S d="1" r="1e99"/></SegmentTemplate><Representation/>`;
  expect(entriesOf(text).entries.join('').length).toBe(64 * 2 ** 20);
});
