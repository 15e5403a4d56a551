/** What only a local job may name, and what it may not name either. No ffmpeg runs here. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseGraph } from '@reelhost/media/filtergraph';
import fc from 'fast-check';
import { afterAll, expect, it } from 'vitest';
import { judgeArgv } from '../argv-judge.js';
import { renameInGraph } from './graph-names.js';
import { NewNames, realPath } from './local-names.js';
import { drawsText } from './user-environment.js';

const cwd = realpathSync(mkdtempSync(join(tmpdir(), 'rh-local-mode-')));
mkdirSync(join(cwd, 'hls'));
for (const name of ['a.ts', 'hls/b.ts', 'data', 's.ass']) writeFileSync(join(cwd, name), '');
for (const name of ['hls/list.m3u8', 'hls/fake.mp4']) writeFileSync(join(cwd, name), '#EXTM3U\n#EXTINF:1,\nb.ts\n');
writeFileSync(join(cwd, 'graph'), 'drawtext=text=a');
afterAll(() => rmSync(cwd, { recursive: true }));

const validate = (line, more = {}) =>
  judgeArgv({
    tool: 'ffmpeg',
    argv: line.split(' '),
    version: '7.1',
    session: { cwd, given: {} },
    local: 'typed',
    ...more,
  });

it.each([
  ['-i a.ts o.mp4', false],
  ['-i a.ts -i s.ass -c:s ass -metadata title=drawtext subtitles.mkv', false],
  ['-i a.ts -vf scale=2:2,drawtext=text=a o.mp4', true],
  ['-i a.ts -vf ass@mine=s.ass o.mp4', true],
  ['-i a.ts -filter_complex [0:v]subtitles=s.ass o.mp4', true],
  ['-i a.ts -filter_script:v graph o.mp4', true],
  ['-f lavfi -i sine,showcqt o.mp4', true],
  ['-sub_type:s bitmap -i a.ts -filter_complex [0:v][0:s]overlay o.mp4', true],
])('%s needs fonts: %s', async (line, expected) => {
  expect(drawsText(await validate(line))).toBe(expected);
});

it.each([
  '-i pipe:0 o.mp4',
  '-i concat:a.ts|hls/b.ts o.mp4',
  '-i hls/list.m3u8 o.mp4',
  '-f hls -i hls/fake.mp4 o.mp4',
  '-protocol_whitelist file,http,tcp -i a.ts o.mp4',
  '-i a.ts -f mpegts pipe:1',
  '-i a.ts -f mp4 /dev/null',
  '-i a.ts -f tee o.mkv|[f=mpegts]o.ts',
  '-i a.ts -attach data o.mkv',
  '-i a.ts -progress p.txt o.mp4',
  '-i a.ts -vstats o.mp4',
  '-i a.ts -vstats_file v.txt o.mp4',
  '-i a.ts -x265-params stats=s.log o.mp4',
  '-i a.ts -strftime 1 %Y.png',
  '-i a.ts -vf sendcmd=f=data o.mp4',
  '-i a.ts -af arnndn=m=data o.mp4',
  '-i a.ts -lavfi libvmaf=log_path=v.json -f null -',
  '-i a.ts o.mp4 -crf 20',
])('a session may not use %s, even if the local mode is asked for', async (line) => {
  expect(await validate(line)).toMatchObject({ verdict: 'allow' });
  expect(await validate(line, { session: cwd })).toMatchObject({ verdict: 'deny' });
});

it.each([
  ['-i concat:a.ts|unix:socket o.mp4', 'path.scheme'],
  ['-i a.ts -f tee o.mkv|[f=mpegts]unix:socket', 'path.scheme'],
  ['-i a.ts -f tee [f=hls:hls_segment_filename=s%d.ts]o.m3u8', 'params.key'],
  ['-i a.ts -progress unix:socket o.mp4', 'path.scheme'],
  ['-i a.ts -progress a.ts o.mp4', 'output.is-input'],
  ['-i hls/fake.mp4 o.mp4', 'content.playlist'],
])('a local job may not use %s', async (line, rule) => {
  expect(await validate(line)).toMatchObject({ rule });
});

it("the user's protocol whitelist only narrows the executor's", async () => {
  const argv = (await validate('-protocol_whitelist file,http,tcp -i a.ts o.mp4')).rebuild();
  expect(argv[argv.lastIndexOf('-protocol_whitelist') + 1]).toBe('file');
});

it('a playlist stays below its folder, and is not followed in a watched folder', async () => {
  expect(await validate('-i hls/list.m3u8 o.mp4')).toMatchObject({ inputs: ['hls/list.m3u8', 'hls/b.ts'] });
  expect(await validate('-i hls/list.m3u8 o.mp4', { local: 'found' })).toMatchObject({ rule: 'content.playlist' });
  for (const entry of ['../a.ts', `${cwd}/a.ts`, '#EXT-X-MAP:URI="../a.ts"', '#EXT-X-KEY:URI=../data', 'bad.m3u8']) {
    writeFileSync(join(cwd, 'hls/bad.m3u8'), `#EXTM3U\n${entry}\n`);
    expect(await validate('-i hls/bad.m3u8 o.mp4'), entry).toMatchObject({ rule: 'content.playlist' });
  }
});

it.each([
  ['5.1', '-vsync 2 -fps_mode cfr x.mp4 y.mp4'],
  ['9.0', '-fps_mode vfr -fps_mode cfr x.mp4 -fps_mode vfr y.mp4'],
])("a gateway's -vsync runs on ffmpeg %s", async (version, expected) => {
  const verdict = await validate('-filter_complex color -fps_mode cfr x.mp4 -vsync 2 y.mp4', { session: cwd, version });
  expect(verdict.rebuild().slice(4).join(' ')).toBe(expected);
});

it('renaming a file in a filtergraph changes no other value', () => {
  const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;
  const awkward = fc.string({ unit: fc.constantFrom(..."a' \\:=,;[]\né") });
  const keepsText = fc.property(awkward, (text) => {
    const names = new NewNames(cwd);
    const graph = `[a]drawtext=${quoted(`fontfile=${cwd}/data:text=${quoted(text)}`)}[b];[b]hflip`;
    const [{ args }, next] = parseGraph(renameInGraph(graph, names, [1])).filters;
    expect([realPath(names, args[0].value), args[1].value, next.name]).toEqual([`${cwd}/data`, text, 'hflip']);
  });
  fc.assert(keepsText, { seed: 1 });
});
