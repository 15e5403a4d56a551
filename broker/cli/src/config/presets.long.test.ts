/** Every preset with upright, odd and silent films, on the ffmpeg of the tests. */
import { execFile, execFileSync } from 'node:child_process';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { REELHOST } from '../../tests/host.js';
import { endLocalHost } from '../client/host/local-host.js';
import { PRESETS } from './presets.js';

let home: string;
const run = promisify(execFile);
const reelhost = (...args: string[]): Promise<{ stdout: string; stderr: string }> =>
  run(process.execPath, [REELHOST, ...args], { env: { ...process.env, REELHOST_HOME: join(home, 'h') }, cwd: home });

function make(name: string, size: string, ...sound: string[]): void {
  const picture = ['-f', 'lavfi', '-i', `testsrc2=rate=10,scale=size=${size},setsar=1`];
  const argv = ['-v', 'error', ...picture, ...sound, '-t', '0.1', '-c:v', 'mpeg4', name];
  execFileSync(process.env['REELHOST_FFMPEG'] ?? 'ffmpeg', argv, { cwd: home });
}

/** `codec width height pixels` of each stream. */
function streams(file: string): string[] {
  const entries = 'stream=codec_name,width,height,pix_fmt';
  const argv = ['-v', 'error', '-show_entries', entries, '-of', 'csv=p=0:s=\\ ', join(home, file)];
  const text = execFileSync(process.env['REELHOST_FFPROBE'] ?? 'ffprobe', argv, { encoding: 'utf8' });
  return text.trim().split(/\s*\n/);
}

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'rh-presets-'));
  make('upright.mov', '1620x2880', '-f', 'lavfi', '-i', 'sine=440');
  make('small.mov', '90x160', '-f', 'lavfi', '-i', 'sine=440');
  make('odd silent.mkv', '101x57');
  await reelhost('run', '--', '-i', 'odd silent.mkv', '-c', 'copy', 'first.mkv');
}, 60_000);
afterAll(async () => {
  await endLocalHost(join(home, 'h/state'));
  rmSync(home, { recursive: true, force: true });
});

const SOUND: Readonly<Record<string, string>> = { 'archive-h265': 'aac', 'edit-proxy': 'pcm_s16le' };
const UPRIGHT: Readonly<Record<string, RegExp>> = {
  'web-1080p': /^h264 1080 1920 yuv420p$/,
  'small-720p': /^h264 720 1280 yuv420p$/,
  // Some builds of x265 know 8 bits only.
  'archive-h265': /^hevc 90 160 yuv420p(?:10le)?$/,
  'edit-proxy': /^prores 1080 1920 yuv422p10le$/,
};

it.each(PRESETS.map(({ name }) => name).filter((name) => name !== 'audio'))(
  '%s keeps an upright film upright, and takes odd sizes and silence',
  async (name) => {
    const extension = PRESETS.find((preset) => preset.name === name)
      ?.argv.at(-1)
      ?.slice('{out}'.length);
    // This one keeps the size, and its encoder is slow.
    const upright = name === 'archive-h265' ? 'small' : 'upright';
    await Promise.all([`${upright}.mov`, 'odd silent.mkv'].map((film) => reelhost('run', '--preset', name, film)));
    const [picture, sound] = streams(`${upright}-${name}${extension}`);
    expect(picture).toMatch(UPRIGHT[name] ?? /never/);
    expect(sound).toMatch(new RegExp(`^${SOUND[name] ?? 'aac'}`));
    expect(streams(`odd silent-${name}${extension}`)).toEqual([expect.stringMatching(/^\w+ 100 56 yuv/)]);
  },
  60_000,
);

it('the audio preset keeps only the audio, and reports that a silent video has none', async () => {
  await reelhost('run', '--preset', 'audio', 'upright.mov', 'sound.m4a');
  expect(streams('sound.m4a')).toEqual(['aac']);
  await expect(reelhost('run', '--preset', 'audio', 'odd silent.mkv')).rejects.toThrow('odd silent.mkv has no audio');
  await expect(reelhost('run', '--preset', 'web-1080', 'upright.mov')).rejects.toThrow('did you mean web-1080p?');
});

it('a dry run writes nothing, and prints a command that a shell can run', async () => {
  const before = readdirSync(home);
  const { stdout } = await reelhost('run', '--preset', 'web-1080p', '--dry-run', 'odd silent.mkv', "it's $HOME.mp4");
  expect(stdout).toContain('note: 101x57 is cropped');
  expect(readdirSync(home)).toEqual(before);
  await run('sh', ['-c', `"$REELHOST_FFMPEG" ${stdout.split('\nffmpeg ')[1]}`]);
  expect(streams("it's $HOME.mp4")).toEqual(['h264 100 56 yuv420p']);
}, 60_000);

it('takes a name with a leading dash, and a folder as the output', async () => {
  copyFileSync(join(home, 'small.mov'), join(home, '-a.mov'));
  await reelhost('run', '--preset', 'audio', './-a.mov');
  await reelhost('run', '--preset', 'audio', './-a.mov', 'sent/');
  expect([...streams('-a-audio.m4a'), ...streams('sent/-a-audio.m4a')]).toEqual(['aac', 'aac']);
}, 60_000);

it('refuses an extension that cannot hold the result, and names the right one', async () => {
  await expect(reelhost('run', '--preset', 'audio', 'small.mov', 'a.mp3')).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining('audio cannot write its AAC audio to a .mp3 file; use .m4a'),
  });
});

it('takes names of 255 bytes, and keeps the outputs of similar ones apart', async () => {
  const folder = join(home, 'long');
  mkdirSync(folder);
  const names = ['a', 'b'].map((last) => `${'映'.repeat(83)}x${last}.mov`);
  for (const name of names) copyFileSync(join(home, 'small.mov'), join(folder, name));
  const made = (path: string): string[] => readdirSync(join(home, path)).sort();
  await reelhost('run', '--preset', 'audio', join(folder, names[0] ?? ''), 'long-run/');
  expect(made('long-run')).toEqual([expect.stringMatching(/^映{78}~[\da-f]{8}-audio\.m4a$/)]);
  await reelhost('run', '--', '-i', 'small.mov', '-c', 'copy', `long-own/${names[0]}`);
  expect(made('long-own')).toEqual([names[0]]);
  await reelhost(
    'watch',
    folder,
    ...'--out long-watch --once --settle 100ms -- -i {in} -c copy {out}-copy.mkv'.split(' '),
  );
  expect(made('long-watch')).toEqual(names.map(() => expect.stringMatching(/^映{79}~[\da-f]{8}-copy\.mkv$/)));
  await expect(reelhost('run', '--preset', 'audio', 'small.mov', `x${names[0]}`)).rejects.toThrow('has 256 bytes');
}, 60_000);

it('a retry prints the result to a pipe, and the notes and the summary of run beside it', async () => {
  writeFileSync(join(home, 'later.mkv'), 'not yet');
  const failed = await reelhost('run', '--json', '--preset', 'web-1080p', 'later.mkv').catch((error) => error);
  copyFileSync(join(home, 'odd silent.mkv'), join(home, 'later.mkv'));
  const { stdout, stderr } = await reelhost('retry', '--wait', JSON.parse(failed.stdout).id);
  expect(stderr).toContain('note: 101x57 is cropped');
  expect(stderr).toMatch(/^later-web-1080p.mp4, [^\n]+\n$/m);
  expect(JSON.parse(stdout).outputs).toMatchObject([{ path: expect.stringMatching(/later-web-1080p.mp4$/) }]);
}, 60_000);

it('a truncated input replaces no output, unless damage is allowed', async () => {
  const source = '-v error -f lavfi -i sine=d=2 -movflags +faststart cut.m4a'.split(' ');
  execFileSync(process.env['REELHOST_FFMPEG'] ?? 'ffmpeg', source, { cwd: home });
  truncateSync(join(home, 'cut.m4a'), statSync(join(home, 'cut.m4a')).size >> 1);
  copyFileSync(join(home, 'small.mov'), join(home, 'kept.m4a'));
  const command = ['run', '-y', '--preset', 'audio', 'cut.m4a', 'kept.m4a'];
  await expect(reelhost(...command)).rejects.toThrow(
    /cut.m4a is incomplete: it ends after [\d.]+ of 2 s; --allow-damaged/,
  );
  expect(streams('kept.m4a')).toHaveLength(2);
  const { id, notices } = JSON.parse((await reelhost(...command, '--allow-damaged', '--json')).stdout);
  expect(notices).toMatchObject([{ code: 'input_incomplete' }]);
  expect((await reelhost('jobs', id)).stdout).toContain(notices[0].message);
  expect(streams('kept.m4a')).toEqual(['aac']);
}, 60_000);

it('writes HLS if the output is named so, and says that it is not verified', async () => {
  const { stderr } = await reelhost('run', '--preset', 'audio', 'small.mov', 'hls/a.m3u8');
  expect(stderr).toContain('not verified');
  expect(readdirSync(join(home, 'hls')).sort()).toEqual(['a.m3u8', 'a0.ts']);
}, 60_000);
