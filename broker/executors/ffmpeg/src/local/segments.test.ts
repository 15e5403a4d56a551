import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { giveNames } from './delivery.js';
import { findSegments } from './segments.js';
import { madeFiles } from './work-folder.js';

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-segments-'));
});
afterEach(() => rmSync(dir, { recursive: true }));

describe.runIf(requires('system-ffmpeg'))('all outputs are segments', () => {
  const ODD = `Tom&Jo's"<größe>"$1`;

  it.each([
    ['-f hls -hls_base_url get?name= list.txt', ['list.txt']],
    ['-hls_segment_type fmp4 a.m3u8 t.png -vstats_file stats', ['a.m3u8', 'stats', 't.png']],
    ['-hls_segment_type fmp4 a.m3u8 a.mp4', ['a.m3u8', 'a.mp4']],
    ['-b:v 9k -var_stream_map v:0 -master_pl_name index.m3u8 v%v/index.m3u8', ['index.m3u8']],
    ['-map 0 -c:v mpeg4 -f tee [f=hls]list|a.mkv', ['a.mkv', 'list']],
    ['-hls_playlist 1 a.mpd', ['a.mpd', 'master.m3u8']],
    [`${ODD}.m3u8`, [`${ODD}.m3u8`]],
    [`-single_file 1 ${ODD}.mpd`, [`${ODD}.mpd`]],
    ['-media_seg_name a&b7$Bandwidth$-$Time$.$ext$ a.mpd', ['a.mpd']],
    [`-f segment -segment_list a.ffconcat ${ODD}%d.ts`, ['a.ffconcat']],
    ['-f segment a%d.ts b%d.png', ['a0.ts', 'b1.png']],
  ])('of %s, except %j', async (output, others) => {
    execFileSync('ffmpeg', `-v error -f lavfi -i color=s=32x32:r=1:d=1 ${output}`.split(' '), { cwd: dir });
    const made = await madeFiles(dir, []);
    const segments = await findSegments(dir, made);
    expect(made.filter((name) => !segments.has(name))).toEqual(others);
  });
});

it("replaces nothing if another job takes a segment's name just before the delivery", async () => {
  const finished = ['a.m3u8', 'a0.ts', 'a1.ts'].map((name, at) => {
    const [beside, to] = [join(dir, `.${name}`), join(dir, name)];
    writeFileSync(beside, 'new');
    writeFileSync(to, 'old');
    const id = `0:${statSync(beside, { bigint: true }).ino}`;
    return { beside, to, instead: `${to}-other`, id, bytes: 3, replaces: at < 2, isSegment: at > 0 };
  });
  await expect(giveNames(finished)).rejects.toMatchObject({ code: 'output_exists' });
  expect(readdirSync(dir).map((name) => readFileSync(join(dir, name), 'utf8'))).toEqual(['old', 'old', 'old']);
});
