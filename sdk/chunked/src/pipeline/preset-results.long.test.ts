/** What presets make of surround sound and of footage for editors, in one pass and in chunks, on three builds of ffmpeg. */
import { spawnSync } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope, shareOf } from '@reelhost/fixtures/harness';
import { embeddedPrograms, fieldCodedVideo, preloadFfmpeg } from '@reelhost/fixtures/media';
import { PRESETS, planPreset, probeMedia, probeOutput, verifyOutput } from '@reelhost/media';
import { afterAll, describe, expect, test } from 'vitest';
import { encodeArgv } from '../steps.js';
import { verifyChunk } from '../verify.js';
import { encodeInChunks } from './index.js';

const scope = new Scope();
afterAll(() => scope.close());
const dir = await scope.tempDir('presets');
writeFileSync(join(dir, 'fields.h264'), fieldCodedVideo(75));
const embedded = await embeddedPrograms();
const BUILDS = {
  system: await preloadFfmpeg(scope),
  current: await preloadFfmpeg(scope, process.env.REELHOST_CURRENT_FFMPEG),
  embedded: { REELHOST_FFMPEG: embedded.ffmpeg, REELHOST_FFPROBE: embedded.ffprobe },
};

const VIDEO = '-f lavfi -i testsrc2=s=64x48:r=25:d=3';
/** For tests of timing. ProRes takes long for each macroblock. */
const video = (rate: string, length = 'd=3') => `-f lavfi -i testsrc2=s=32x16:r=${rate}:${length}`;
const tone = (level: number, layout: string) => `-f lavfi -i aevalsrc=${level}*sin(2*PI*220*t):c=${layout}:s=48000:d=3`;
const H264 = '-c:v libx264 -preset veryfast -g 12';
const late = (rate: string, frames: number, bySec: number) =>
  `-itsoffset ${bySec} ${video(rate, 'd=9')},trim=end_frame=${frames},noise=alls=30:allf=t,settb=1/90000 ${tone(0.1, 'stereo')} ${H264} -fps_mode passthrough -enc_time_base:v 1/90000 -c:a flac`;
const SHAPE = `pad=w='if(lt(dar*1.02,1.33333),2*round(iw*1.33333/dar/2),iw)':h='if(gt(dar/1.02,1.33333),2*round(ih*dar/1.33333/2),ih)':x=(ow-iw)/2:y='(oh-ih)/2+if(gt(abs(ow-64)+abs(oh-48),2),0*print(20001,32))',setsar=1`;
const SCALE = 'scale=w=2*trunc(iw/2):h=2*trunc(ih/2):out_range=tv';
const SOURCES = {
  '5.1.mkv': `${VIDEO} ${tone(0.7, '5.1(side)')} ${H264} -c:a ac3 -t 1`,
  '7.1.mkv': `${VIDEO} ${tone(0.99, '7.1')} ${H264} -c:a flac`,
  'quad.mov': `${VIDEO} ${tone(0.99, 'quad')} ${H264} -c:a pcm_s16le -t 1`,
  'noise.mkv': `${VIDEO} -f lavfi -i anoisesrc=d=3:a=0.9:seed=1,pan=5.1|c0=c0|c1=c0|c2=c0|c3=c0|c4=c0|c5=c0 ${H264} -c:a flac`,
  'quiet.mkv': `${VIDEO} ${tone(0.1, '5.1(side)')} ${H264} -c:a flac`,
  'stereo.mkv': `${VIDEO} ${tone(0.9, 'stereo')} ${H264} -c:a flac`,
  'stereo.ac3': tone(0.1, 'stereo'),
  '5.1.ac3': tone(0.9, '5.1(side)'),
  'widens.mka': '-i concat:stereo.ac3|5.1.ac3 -c copy',
  '59.94.mkv': `${video('60000/1001')} ${H264}`,
  '119.88.mkv': `${video('120000/1001')} -r 120000/1001 ${H264}`,
  '18.mkv': `${video('18')} ${H264}`,
  '95.9.mp4': `${video('96000/1001', 'd=2.5')} ${H264}`,
  '60.1.mp4': `${video('601/10')} ${H264}`,
  'fields.mts': '-i fields.h264 -c copy -bsf:v setts=ts=N*1800',
  'fields.mkv': '-i fields.mts -c copy',
  'late-3ms.mkv': late('24', 72, 0.003),
  'late-half-frame.mkv': late('24', 72, 0.021),
  'late-frames.mkv': late('60', 180, 0.046),
  'reel.mov': `${VIDEO} ${tone(0.7, '5.1')} ${H264} -timecode 01:02:03:04 -metadata:s:v reel_name=A001`,
  'plain.mp4': `${VIDEO} ${H264}`,
  'gbr.mp4': '-i plain.mp4 -c copy -bsf:v h264_metadata=matrix_coefficients=0',
};

function run(program: string, argv: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(program, argv, { cwd: dir, encoding: 'utf8' });
  expect(status, `${argv.join(' ')}\n${stderr.slice(-600)}`).toBe(0);
  return { exitCode: 0, stdout, stderrTail: stderr };
}

const make = (command: string) => run('ffmpeg', ['-y', ...command.split(' ')]);

function source(name: string): string {
  if (existsSync(join(dir, name))) return name;
  for (const word of SOURCES[name].split(/[ :|]/)) if (word in SOURCES) source(word);
  make(`${SOURCES[name]} ${name}`);
  return name;
}

/** Two pieces that were cut without encoding. The gap between them misleads ffprobe. */
function joined(rate: string, starts: readonly number[]): string {
  const name = `joined-${rate.replace('/', '-')}-${starts[0]}.mp4`;
  if (existsSync(join(dir, name))) return name;
  make(`${video(rate, 'd=4')} -f lavfi -i anullsrc=d=4:r=48000:cl=mono ${H264} whole.mp4`);
  for (const at of starts) make(`-ss ${at} -t 1 -i whole.mp4 -c copy -avoid_negative_ts make_zero ${at}.mp4`);
  writeFileSync(join(dir, 'pieces.txt'), starts.map((at) => `file ${at}.mp4\n`).join(''));
  make(`-f concat -i pieces.txt -c copy ${name}`);
  return name;
}

const streamsOf = (file: string) =>
  JSON.parse(run('ffprobe', ['-of', 'json', '-show_streams', '-count_packets', file]).stdout).streams;
const peakDb = (file: string, part = 'start=0') =>
  Number(
    make(`-i ${file} -vn -af atrim=${part},astats -f null -`)
      .stderrTail.split('Peak level dB: ')
      .at(-1)
      ?.split('\n')[0],
  );
const checksums = (file: string) =>
  make(`-i ${file} -an -fps_mode passthrough -f framemd5 -`).stdout.match(/\w{32}$/gm);

describe.runIf(requires('system-ffmpeg', 'current-ffmpeg')).each(Object.keys(BUILDS))('the %s ffmpeg', (build) => {
  const { REELHOST_FFMPEG: ffmpeg, REELHOST_FFPROBE: ffprobeProgram } = BUILDS[build];
  const each = (all) => test.each(shareOf(all, build === 'current' ? 0 : 1));
  const version = /version (\S+)/.exec(String(spawnSync(ffmpeg, ['-version']).stdout))?.[1] ?? '';
  const ffprobe = async (argv: readonly string[], onStdout?: (text: string) => void) => {
    const end = run(ffprobeProgram, argv);
    onStdout?.(end.stdout);
    return end;
  };

  async function planOf(preset: string, input: string, filters: string[] = []) {
    const output = `out${PRESETS.find(({ name }) => name === preset)?.extension}`;
    const probe = await probeMedia(input, ffprobe);
    return {
      ...planPreset({ preset, input, output, probe, capabilities: { version, encoders: [], filters } }),
      output,
    };
  }

  function inChunks(argv: readonly string[], input: string, output: string) {
    return encodeInChunks({
      argv,
      output,
      ffprobe,
      chunkSec: 1,
      isPreset: true,
      cwd: dir,
      workDir: 'work',
      step: async (_kind, words) => run(ffmpeg, words),
      runner: (plan) => ({
        capacity: async () => ({ hosts: 1, freeSlots: 1 }),
        async encode({ chunk }) {
          const file = `${chunk.index}.${plan.chunkExtension}`;
          const { stderrTail: log } = run(ffmpeg, encodeArgv(plan, chunk, { input, output: `work/${file}`, version }));
          return {
            index: chunk.index,
            host: 'here',
            file,
            log,
            header: await verifyChunk(plan, chunk, `work/${file}`, ffprobe),
          };
        },
      }),
    });
  }

  async function encode(preset: string, input: string, how = 'one pass', filters: string[] = []) {
    const plan = await planOf(preset, input, filters);
    rmSync(join(dir, 'work'), { recursive: true, force: true });
    if (how === 'chunks') await inChunks(plan.argv, input, plan.output);
    else run(ffmpeg, ['-y', ...plan.argv]);
    verifyOutput(plan, await probeOutput(plan.output, ffprobe), '');
    return plan;
  }

  each([
    ['web-1080p', '5.1.mkv', 'one pass'],
    ['web-1080p', '7.1.mkv', 'chunks'],
    ['small-720p', 'quad.mov', 'one pass'],
    ['small-720p', 'noise.mkv', 'one pass'],
    ['audio', '7.1.mkv', 'one pass'],
    ['audio', '5.1.mkv', 'one pass'],
    ['audio', 'widens.mka', 'one pass'],
  ])('%s encodes %s without clipping, in %s', async (preset, input, how) => {
    const peak = peakDb((await encode(preset, source(input), how)).output);
    expect(peak).toBeLessThan(0);
    expect(peak).toBeGreaterThan(-7);
  });

  test('a build without a limiter does not clip either', async () => {
    expect(peakDb((await encode('audio', source('quad.mov'), 'one pass', ['scale'])).output)).toBeLessThan(0);
  });

  each([
    ['web-1080p', 'stereo.mkv', 0.9],
    ['audio', 'quiet.mkv', 0.1],
    // ITU-R BS.775: the centre and one surround channel are added at -3 dB.
    ['web-1080p', 'quiet.mkv', 0.1 * (1 + 2 * Math.SQRT1_2)],
  ])('%s keeps the level of %s', async (preset, input, level) => {
    const { output } = await encode(preset, source(input));
    // AAC overshoots where the tone starts and ends.
    expect(Math.abs(peakDb(output, 'start=0.5:end=2.5') - 20 * Math.log10(level))).toBeLessThan(1);
  });

  describe.each(['one pass', 'chunks'])('a proxy made in %s', (how) => {
    each([
      ['59.94.mkv', '60000/1001'],
      ['119.88.mkv', '120000/1001'],
      ['18.mkv', '18/1'],
      ['95.9.mp4', '96000/1001'],
      ['60.1.mp4', '601/10'],
    ])('of %s has the rate %s and every frame once', async (input, rate) => {
      const { output, notices } = await encode('edit-proxy', source(input), how);
      const [{ nb_read_packets }] = streamsOf(input);
      expect(streamsOf(output)[0]).toMatchObject({ r_frame_rate: rate, nb_read_packets });
      expect(notices).toEqual([]);
    });

    each([
      ['25/1', [0.5, 2.1]],
      ['25/1', [1.1, 2.7]],
      ['30000/1001', [1.1, 2.7]],
    ])('of joined pieces has their rate %s', async (rate, starts) => {
      const input = joined(rate, starts);
      expect(streamsOf(input)[0].r_frame_rate).not.toBe(rate);
      expect(streamsOf((await encode('edit-proxy', input, how)).output)[0].r_frame_rate).toBe(rate);
    });

    each([
      ['late-3ms.mkv', 72],
      ['late-half-frame.mkv', 72],
      ['late-frames.mkv', 180],
    ])('of %s has its %i frames, in sync', async (input, frames) => {
      const { output } = await encode('edit-proxy', source(input), how);
      const sums = checksums(output);
      expect([sums.length, new Set(sums).size]).toEqual([frames, frames]);
      const [[wanted], [found]] = [streamsOf(input), streamsOf(output)];
      expect(Number(wanted.start_time)).toBeGreaterThan(0);
      expect(Math.abs(found.start_time - wanted.start_time)).toBeLessThan((0.6 * 3) / frames);
    });

    test('of field-coded video has the rate of its frames', async () => {
      const { output, notices } = await encode('edit-proxy', source('fields.mkv'), how);
      expect(streamsOf(output)[0]).toMatchObject({ r_frame_rate: '25/1', nb_read_packets: '75' });
      expect(notices).toEqual([]);
    });

    test('has the reel name beside the timecode', async () => {
      const { output } = await encode('edit-proxy', source('reel.mov'), how);
      expect(streamsOf(output).at(-1).tags).toMatchObject({ timecode: '01:02:03:04', reel_name: 'A001' });
    });
  });

  test('the reel name is kept in Matroska, and gets a note in MP4', async () => {
    const { output } = await encode('archive-h265', source('reel.mov'));
    expect(streamsOf(output)[0].tags).toMatchObject({ REEL_NAME: 'A001' });
    const { notices } = await planOf('web-1080p', 'reel.mov');
    expect(notices.map(({ message }) => message)).toContain('the reel name (A001) is dropped');
  });

  each([
    ['web-1080p', 'one pass'],
    ['small-720p', 'chunks'],
    ['archive-h265', 'one pass'],
    ['edit-proxy', 'one pass'],
  ])('%s removes the matrix of RGB from YUV pixels, in %s', async (preset, how) => {
    expect(streamsOf(source('gbr.mp4'))[0].color_space).toBe('gbr');
    expect(streamsOf((await encode(preset, 'gbr.mp4', how)).output)[0].color_space).toBeUndefined();
  });

  // These are the commands that 0.4.0 plans for that build.
  if (build !== 'system') return;
  test.each([
    [
      'web-1080p',
      `-c:v libx264 -preset fast -crf 22 -color_range tv -fps_mode vfr -map 0:0 -filter:0 ${SCALE},format=yuv420p,${SHAPE} -map 0:1 -c:1 aac -b:1 160k -filter:1 aresample=async=1,aformat=channel_layouts=stereo -disposition:1 default -movflags +faststart`,
      (output: string) => expect(peakDb(output)).toBeLessThan(0),
    ],
    [
      'edit-proxy',
      `-c:v prores_ks -profile:v 0 -vendor apl0 -color_range tv -fps_mode cfr -r 25/1 -map 0:0 -filter:0 ${SCALE},format=yuv422p10le,${SHAPE},fps=25/1:eof_action=pass -map 0:1 -c:1 pcm_s16le -filter:1 aresample=async=1`,
      (output: string) => expect(streamsOf(output).at(-1).tags.reel_name).toBe('A001'),
    ],
  ])('%s resumes from the chunks of 0.4.0, with the current audio and tags', async (preset, released, check) => {
    const { argv, output } = await planOf(preset, source('reel.mov'));
    rmSync(join(dir, 'work'), { recursive: true, force: true });
    await inChunks(`-i reel.mov ${released} ${output}`.split(' '), 'reel.mov', output);
    const { notices } = await inChunks(argv, 'reel.mov', output);
    expect(notices).toMatchObject([{ message: 'resumed with 3 of 3 chunks finished' }]);
    check(output);
  });
});
