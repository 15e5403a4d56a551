/**
 * The commands of @reelhost/chunked on real ffmpeg builds. Frames and beeps are compared with the source, everything else
 * with one pass. Each case runs with one build and encoder; REELHOST_TEST_MATRIX=all runs every combination.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as chunked from '@reelhost/chunked';
import { verifyPlannedEnd } from '@reelhost/chunked/internal';
import { encodeInChunks } from '@reelhost/chunked/pipeline';
import { IS_WHOLE_MATRIX, requires, Scope, shareOf } from '@reelhost/fixtures/harness';
import {
  beeps,
  differences,
  embeddedPrograms,
  fieldCodedVideo,
  numberedFrames,
  type Playback,
  playback,
  preloadFfmpeg,
} from '@reelhost/fixtures/media';
import { inputFault, planPreset, probeMedia, probeOutput, verifyOutput } from '@reelhost/media';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { checkArgv } from '../core/argv/check.js';
import { sessionFiles } from '../session-files.js';

/** SVT-AV1 needs 64 lines. */
const lavfi = (rate = '25') => `-f lavfi -i ${numberedFrames(6, rate, [96, 64])} -i beeps.wav`;
const X264 = '-c:v libx264 -g 24 -sc_threshold 0';
const OPEN = `${X264} -x264-params open-gop=1:b-adapt=0`;
const VARIABLE = "-vf select='lt(mod(n*n,7),2)+between(n,60,90)' -fps_mode vfr";
const HDR = 'master-display=G(13250,34500)B(7500,3000)R(34000,16000)WP(15635,16450)L(10000000,50):max-cll=1000,400';
const EXACT = {
  'closed.mp4': `${lavfi()} ${X264}`,
  'open.mp4': `${lavfi()} ${OPEN}`,
  'open-hevc.mp4': `${lavfi()} -c:v libx265 -preset ultrafast -g 22`,
  'variable.mp4': `${lavfi()} ${VARIABLE} ${X264}`,
  'variable.mkv': `${lavfi('30')} ${VARIABLE} ${OPEN} -c:a flac`,
  'ntsc.mkv': `${lavfi('24000/1001')} ${X264} -c:a aac`,
  'late.ts': `${lavfi()} ${OPEN} -output_ts_offset 600`,
  'wrap.ts': `${lavfi()} ${X264} -output_ts_offset 95439`,
  'mpeg2.ts': `${lavfi('30000/1001')} -c:v mpeg2video -q:v 3 -bf 2`,
  'edited.mp4': '-ss 0.3 -i closed.mp4 -c copy',
  'rotated.mp4': '-i closed.mp4 -c copy -metadata:s:v rotate=90',
  'prores.mov': `${lavfi()} -c:v prores -c:a pcm_s16le`,
  'one-key.mp4': `${lavfi()} ${X264} -g 999`,
  'refresh.mp4': `${lavfi()} ${X264} -intra-refresh 1`,
  'late-audio.mp4': '-i closed.mp4 -itsoffset 0.35 -i closed.mp4 -map 0:v -map 1:a -c copy',
  'late-video.mkv': '-itsoffset 0.35 -i closed.mp4 -i closed.mp4 -map 0:v -map 1:a -c copy',
  'vp9.webm': `${lavfi()} -deadline realtime -cpu-used 8 -g 25`,
  'fields.mts': '-i fields.h264 -i closed.mp4 -map 0 -map 1:a -c copy -bsf:v setts=ts=N*1800',
  'dvd.vob': `${lavfi()} -s 256x192 -q:v 2 -bf 2 -c:a ac3`,
};
const SOURCES = {
  ...EXACT,
  'beeps.wav': `-f lavfi -i ${beeps(6)}`,
  'rich.mkv': `-i closed.mp4 -i text.srt -i tags.txt -map 0:a -map 0 -map 1 -map 1 -map_metadata 2 -c copy -c:a:1 flac -ac:a:1 2 -metadata:s:v title=Main -metadata:s:a:1 language=ger -disposition:s:1 forced -attach text.srt -metadata:s:t mimetype=font/ttf`,
  'hdr.mkv': `${lavfi()} -c:v libx265 -preset ultrafast -g 25 -pix_fmt yuv420p10le -color_trc smpte2084 -color_primaries bt2020 -colorspace bt2020nc -x265-params ${HDR}`,
  'interlaced.mov': `${lavfi()} ${X264} -vf setfield=tff,setsar=4/3 -flags +ildct -timecode 01:00:00:00`,
  'bottom-first.mov': `${lavfi()} ${X264} -vf setfield=bff -flags +ildct`,
  'held.mov': `-i prores.mov -c copy -bsf:v setts=duration='if(eq(N,149),2/TB,DURATION)'`,
  'no-pts.avi': `${lavfi()} ${X264}`,
};
const ENCODERS = ['libx264 -preset veryfast', 'libx265 -preset ultrafast', 'libsvtav1 -preset 12'];

const scope = new Scope();
await preloadFfmpeg(scope);
const current = await preloadFfmpeg(scope, process.env.REELHOST_CURRENT_FFMPEG);
let dir: string;
beforeAll(async () => {
  dir = await scope.tempDir('chunks');
  writeFileSync(join(dir, 'fields.h264'), fieldCodedVideo(150));
  writeFileSync(join(dir, 'text.srt'), '1\n00:00:01,500 --> 00:00:04,250\nHello\n');
  writeFileSync(
    join(dir, 'tags.txt'),
    ';FFMETADATA1\ntitle=Trip\n[CHAPTER]\nTIMEBASE=1/1000\nSTART=1000\nEND=5000\ntitle=One\n',
  );
});
afterAll(() => scope.close());

function run(program: string, argv: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(program, argv, { cwd: dir, encoding: 'utf8' });
  expect(status, `${argv.join(' ')}\n${stderr.slice(-600)}`).toBe(0);
  return { exitCode: 0, stdout, stderrTail: stderr };
}

function source(name: string): string {
  for (const word of SOURCES[name].split(' ')) if (word in SOURCES) source(word);
  if (!existsSync(join(dir, name))) run('ffmpeg', [...SOURCES[name].split(' '), name]);
  return name;
}

/** Runs each command as a gateway job would: only if the validator allows it. */
function build(ffmpeg: string, ffprobe = join(dirname(ffmpeg), 'ffprobe')) {
  const version = /version (\S+)/.exec(String(spawnSync(ffmpeg, ['-version']).stdout))?.[1] ?? '';
  const checked = async (tool: 'ffmpeg' | 'ffprobe', argv: readonly string[]) => {
    const verdict = checkArgv({ tool, argv, files: sessionFiles(dir), version });
    expect(verdict.verdict, verdict.message).toBe('allow');
    return run({ ffmpeg, ffprobe }[tool], verdict.rebuild());
  };
  const probe = async (argv: readonly string[], onStdout?: (text: string) => void) => {
    const end = await checked('ffprobe', argv);
    onStdout?.(end.stdout);
    return end;
  };
  const encode = async (argv: string[], { parts = false, isPreset = false } = {}) => {
    const { input, output } = chunked.readCommand(argv);
    const plan = JSON.parse(JSON.stringify(await chunked.planChunks({ argv, chunkSec: 2, isPreset }, probe)));
    await verifyPlannedEnd(plan, input, probe);
    const encoded = [];
    for (const chunk of plan.chunks) {
      const [part, file] = [`part.${plan.partExtension}`, `c${chunk.index}.${plan.chunkExtension}`];
      if (parts) await checked('ffmpeg', chunked.cutArgv(plan, chunk, { input, output: part }));
      const from = parts
        ? { input: part, partShiftSec: await chunked.verifyPart(plan, chunk, part, probe) }
        : { input };
      const { stderrTail: log } = await checked(
        'ffmpeg',
        chunked.encodeArgv(plan, chunk, { ...from, output: file, version }),
      );
      encoded.push({ file, log, header: await chunked.verifyChunk(plan, chunk, file, probe) });
    }
    const audio = `audio.${plan.audioExtension}`;
    const audioArgv = chunked.audioArgv(plan, { input, output: audio });
    if (audioArgv) await checked('ffmpeg', audioArgv);
    writeFileSync(join(dir, 'list.txt'), chunked.concatList(plan, encoded));
    await checked('ffmpeg', chunked.joinArgv(plan, { input, list: 'list.txt', audio, output }));
    await chunked.verifyJoined(plan, output, probe);
    return { plan, encoded };
  };
  return { version, probe, encode };
}

const sourcePlaybacks: Record<string, Playback> = {};

async function expectSamePlayback(input: string, output: string) {
  const upright = input === 'rotated.mp4' ? 'transpose=clock' : 'null';
  sourcePlaybacks[input] ??= await playback('ffmpeg', join(dir, input), upright);
  const [wanted, found] = [sourcePlaybacks[input], await playback('ffmpeg', join(dir, output), upright)];
  expect(new Set(wanted.numbers).size).toBe(wanted.numbers.length);
  expect([wanted.numbers.length > 70, wanted.beeps.length]).toEqual([true, 6]);
  expect(differences(wanted, found)).toEqual([]);
}

/** All that is neither a frame nor a sample. */
function description(file: string) {
  const stream =
    'codec_name,codec_tag_string,width,height,pix_fmt,sample_aspect_ratio,color_space,color_transfer,color_primaries,chroma_location,field_order,channels';
  const ask = (question: string) => JSON.parse(run('ffprobe', [...question.split(' '), '-of', 'json', file]).stdout);
  const { frames } = ask('-select_streams v -read_intervals 3%+#9 -show_frames');
  return {
    ...ask(
      `-show_chapters -show_entries stream=${stream}:stream_disposition:stream_side_data:stream_tags=title,language,filename,timecode:format_tags=title,creation_time`,
    ),
    // An untagged range is the limited one.
    isFullRange: frames[0].color_range === 'pc',
    subtitles: ask('-select_streams s -show_entries packet=pts_time,size').packets.filter(({ size }) => size > 2),
    hdr: frames[0].side_data_list?.filter(({ side_data_type }) => /Mastering|light/.test(side_data_type)) ?? [],
  };
}

describe.runIf(requires('system-ffmpeg', 'current-ffmpeg')).each([
  ['system', 'ffmpeg', 0],
  ['current', current.REELHOST_FFMPEG, 1],
])('the %s ffmpeg', (_name, ffmpeg, turn) => {
  const { encode, probe, version } = build(ffmpeg);
  const each = (all) => test.each(shareOf(all, turn));
  const cases = shareOf(Object.keys(EXACT), turn).flatMap((input, at) => {
    const all = Array.from({ length: 6 }, (_, n) => [
      input,
      ENCODERS[n % 3],
      n % 2 ? 'parts' : 'the input',
      (at + n) % 4 ? 'mp4' : 'mkv',
    ]);
    return IS_WHOLE_MATRIX ? all : [all[(at + turn) % 6]];
  });

  test.each(cases)('%s by %s from %s to %s', async (input, encoder, from, container) => {
    await encode(`-i ${source(input)} -c:v ${encoder} out.${container}`.split(' '), { parts: from === 'parts' });
    await expectSamePlayback(input, `out.${container}`);
  });

  each([
    ['rich.mkv', '-map 0 -c copy -c:v libx264 -c:a:1 libopus -metadata:s:s:0 title=Mine', 'mkv'],
    // ffmpeg 5 moves Opus in WebM by 7 ms, also in one pass.
    ['rich.mkv', `-crf 30 -deadline realtime -cpu-used 8 -b:v 0${turn === 0 ? ' -c:a libvorbis' : ''}`, 'webm'],
    ['rich.mkv', '-map 0:v -map 0:a:m:language:ger -map 0:a -map 0:s:0 -c:s mov_text -movflags +faststart', 'mp4'],
    ['bottom-first.mov', '-flags +ildct -preset ultrafast -c:a flac', 'mkv'],
    ['hdr.mkv', '-c:v libx265 -preset ultrafast -tag:v hvc1', 'mp4'],
    ['rotated.mp4', '-c:a copy -map_metadata -1', 'mov'],
    [
      'open.mp4',
      '-x264opts ref=2 -qmin 5 -qmax 40 -qcomp 0.7 -coder 1 -trellis 1 -subq 5 -me_range 8 -aac_coder fast',
      'mp4',
    ],
    [
      'open.mp4',
      '-b_strategy 2 -b-pyramid strict -aq-strength 0.8 -psy-rd 1:0.1 -deblock 1:1 -a53cc 0 -me_method hex',
      'mov',
    ],
    ['rich.mkv', '-map 0 -c:a ac3 -dialnorm -24 -default_mode infer -reserve_index_space 9999 -cues_to_front 1', 'mkv'],
    [
      'open.mp4',
      '-crf 30 -quality good -speed 5 -auto-alt-ref 1 -lag-in-frames 16 -frame-parallel 1 -c:a libvorbis',
      'webm',
    ],
    [
      'open.mp4',
      '-c:v libaom-av1 -usage realtime -cpu-used 8 -aom-params sharpness=1 -c:a libopus -frame_duration 40',
      'mp4',
    ],
    ['open.mp4', '-c:v prores_ks -pix_fmt yuva444p10le -alpha_bits 8 -quant_mat hq', 'mov'],
  ])('%s with %s has the tracks and metadata of one pass', async (input, options, container) => {
    const argv = (name: string) => `-y -i ${source(input)} ${options} ${name}.${container}`.split(' ');
    run(ffmpeg, argv('one'));
    await encode(argv('out'), { parts: true });
    expect(description(`out.${container}`)).toEqual(description(`one.${container}`));
    await expectSamePlayback(input, `out.${container}`);
  });

  each([
    ['open.mp4', 'yadif,tmix,fade=in:st=1:d=2.5,subtitles=text.srt'],
    ['interlaced.mov', "bwdif,hue=h=40*t,drawbox=enable='between(t,1.5,2.5)'"],
    ['open.mp4', 'rotate=t/9,perspective=x0=5,lenscorrection=k1=0.1,delogo=9:9:20:20,drawgrid=w=20,nlmeans=p=3:r=3'],
    ['open.mp4', 'smartblur,avgblur,cas=0.5,deband,deblock,gradfun,colormatrix=bt601:bt709,setrange=tv'],
    ['interlaced.mov', 'fieldorder=bff,colortemperature=4000,vibrance=0.5,exposure=0.3,lut1d,format=yuv420p'],
  ])('%s through %s has the pixels of one pass', async (input, filters) => {
    const argv = (name: string) =>
      `-y -i ${source(input)} -vf ${filters} -qp 0 -preset ultrafast -an ${name}`.split(' ');
    const checksums = (file: string) => run('ffmpeg', ['-i', file, '-f', 'framemd5', '-']).stdout.match(/\w{32}$/gm);
    run(ffmpeg, argv('one.mp4'));
    await encode(argv('out.mp4'), { parts: turn === 0 });
    expect(checksums('out.mp4')).toEqual(checksums('one.mp4'));
  });

  each([
    ['web-1080p', 'late.ts', 'mp4'],
    ['small-720p', 'hdr.mkv', 'mp4'],
    ['archive-h265', 'hdr.mkv', 'mkv'],
    ['archive-h265', 'rich.mkv', 'mkv'],
    ['edit-proxy', 'interlaced.mov', 'mov'],
    ['web-1080p', 'interlaced.mov', 'mp4'],
    ['web-1080p', 'held.mov', 'mp4', 'repeats frames'],
    ['edit-proxy', 'variable.mp4', 'mov', 'repeats frames'],
  ])('the preset %s on %s passes its own verification', async (preset, input, container, repeatsFrames) => {
    const request = {
      preset,
      input,
      probe: await probeMedia(source(input), probe),
      capabilities: { version, encoders: [], filters: [] },
    };
    const [one, plan] = ['one', 'out'].map((name) => planPreset({ ...request, output: `${name}.${container}` }));
    run(ffmpeg, ['-y', ...one.argv]);
    const { encoded } = await encode(plan.argv, { isPreset: true });
    expect(encoded.flatMap(({ log }) => inputFault(plan, log)?.message ?? [])).toEqual([]);
    expect(verifyOutput(plan, await probeOutput(`out.${container}`, probe), '')).toEqual([]);
    expect(description(`out.${container}`)).toEqual(description(`one.${container}`));
    if (!repeatsFrames) return await expectSamePlayback(input, `out.${container}`);
    const [wanted, found] = await Promise.all(
      ['one', 'out'].map((name) => playback('ffmpeg', join(dir, `${name}.${container}`))),
    );
    expect(new Set(wanted.numbers).size).toBeLessThan(wanted.numbers.length);
    expect(differences(wanted, found)).toEqual([]);
  });
});

describe.runIf(requires('system-ffmpeg'))('checks', () => {
  test('a chunk with other frames or another codec header is never joined', async () => {
    const { encode, probe, version } = build('ffmpeg');
    const { plan, encoded } = await encode(['-i', source('closed.mp4'), 'out.mp4']);
    const redo = async (change: object) => {
      run(
        'ffmpeg',
        chunked.encodeArgv({ ...plan, ...change }, plan.chunks[1], { input: 'closed.mp4', output: 'c1.mp4', version }),
      );
      return { file: 'c1.mp4', header: await chunked.verifyChunk(plan, plan.chunks[1], 'c1.mp4', probe) };
    };
    await expect(redo({ filters: ['select=n-3'] })).rejects.toThrow('47 frames instead of 48');
    await expect(redo({ filters: ["setpts='PTS+20*eq(N,3)'"] })).rejects.toThrow('frame 4 of chunk 2');
    const other = await redo({ videoOptions: { ...plan.videoOptions, crf: '40' } });
    expect(() => chunked.concatList(plan, encoded.with(1, other))).toThrow('one codec header');
    await expect(encode(['-i', source('no-pts.avi'), 'out.mp4'])).rejects.toThrow('no timestamp');
  });

  test('a packet list that a read error has ended silently is not taken for the whole video', async () => {
    const { probe } = build('ffmpeg');
    // ffprobe then prints what it would print with a limit.
    const ffprobe = (argv, onStdout) =>
      probe(argv.includes('-read_intervals') ? argv : ['-read_intervals', '%+#120', ...argv], onStdout);
    const order = { argv: ['-i', source('closed.mp4'), 'out.mp4'], chunkSec: 2, cwd: dir, workDir: 'work', ffprobe };
    await expect(encodeInChunks(order)).rejects.toThrow('ffprobe stopped before the end of the input');
  });

  test.each(['ntsc.mkv', 'rotated.mp4'])('the embedded ffmpeg of the demo is exact for %s', async (input) => {
    const { ffmpeg, ffprobe } = await embeddedPrograms();
    await build(ffmpeg, ffprobe).encode(['-i', source(input), 'out.mp4'], { parts: true });
    await expectSamePlayback(input, 'out.mp4');
  });
});
