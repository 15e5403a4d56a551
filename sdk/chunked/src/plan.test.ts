import fc from 'fast-check';
import { expect, test } from 'vitest';
import { planChunks } from './plan.js';

const VIDEO = { index: 0, codec_type: 'video', codec_name: 'vp9', time_base: '1/100', r_frame_rate: '25/1' };
const STEADY = Array.from({ length: 250 }, (_, at) => ({ pts: 4 * at, isKey: at % 25 === 0 }));

function plan(options: string, { packets = STEADY, chunkSec = 2, format_name = 'mov' } = {}) {
  const csv = packets.map(({ pts, isKey }) => `packet,${pts},N/A,9,${isKey ? 'K' : '_'}_\n`).join('');
  const argv = (options.includes('-i ') ? options : `-i in.mov ${options} out.mp4`).split(' ');
  return planChunks({ argv, chunkSec }, async (question, onStdout) => {
    const text = question.includes('json') ? JSON.stringify({ streams: [VIDEO], format: { format_name } }) : csv;
    for (const piece of text.match(/.{1,100}/gs) ?? []) onStdout(piece);
    return { exitCode: 0, stderrTail: '' };
  });
}

test.each([
  ['-vf fps=12', 'filter fps'],
  ['-vf scale=2:2,hqdn3d', 'filter hqdn3d'],
  ['-filter:v:0 fade=out:50:50', 'frame numbers'],
  ['-vf fade=in:st=1', 'frame numbers'],
  ['-vf perspective=x0=in/4:eval=frame', 'frame numbers'],
  ["-vf drawtext=text='%{n}'", 'frame numbers'],
  ['-vf crop=9:9:x+1:0', 'earlier frames'],
  ['-vf split[a][b];[a][b]hstack', 'simple chain'],
  ['-filter_complex null', '-filter_complex'],
  ['-vf idet,yadif', 'filter idet'],
  ['-vf tpad=stop=9', 'filter tpad'],
  ['-bsf:v setts=ts=N', '-bsf'],
  ['-x264opts bitrate=900', 'bitrate'],
  ['-r 25', '-r 25'],
  ['-vsync cfr', 'cfr'],
  ['-t 5', 'option -t'],
  ['-b:v 1M', 'bitrate'],
  ['-crf 20 -maxrate 1M', '-maxrate'],
  ['-c:v libx265 -x265-params crf=20:vbv-maxrate=9', 'vbv'],
  ['-c:v libx265 -x265-params --vbv_maxrate=9', 'vbv'],
  ['-c:v libx264 -metadata:s:v rotate=90', 'rotate=90'],
  ['-c copy', 'copied'],
  ['-c:v h264_nvenc', 'h264_nvenc'],
  ['-map 0 -map 0', '2 video streams'],
  ['-ss 1 -i in.mov out.mp4', 'input option -ss'],
  ['-i a.mov -i b.wav out.mp4', '2 inputs'],
  ['-i a.mov b.mp4 c.mp4', '2 outputs'],
  ['-i - out.mp4', 'not a file'],
  ['-i in.mov out.m3u8', 'not MP4'],
])('%s runs in one piece', async (options, reason) => {
  await expect(plan(options)).rejects.toMatchObject({ name: 'NotChunkable', message: expect.stringContaining(reason) });
});

test.each([
  '-c copy -vcodec libx265 -b:a 96k',
  "-vf scale='min(iw,640)':-2,fade=t=out:st=8:d=2",
  '-y -map 0:v -map 0:a?',
  '-threads 4 -i in.mov -x264opts ref=2 -vf deband out.mp4',
  '-g 60',
  '-metadata:s:v rotate=0',
  '-c:v libvpx-vp9 -g 9999',
])('%s runs in chunks', async (options) =>
  expect((await plan(options)).chunks.map(({ pts }) => pts)).toEqual([0, 200, 400, 600, 800]),
);

test.each([
  '-g 60 -sc_threshold 0',
  '-g 60 -keyint_min 60',
  '-x264opts keyint=60:no-scenecut',
  '-c:v libx265 -x265-params keyint=60:scenecut=0',
  '-x264opts keyint=60:keyint_min=60',
  '-c:v libsvtav1 -g 60',
])('%s keeps its keyframe interval across chunks', async (options) =>
  expect((await plan(options)).chunks.map(({ gaps }) => gaps.length)).toEqual([60, 60, 60, 70]),
);

test.each([
  [{ chunkSec: 6 }, 'shorter than two chunks'],
  [{ packets: [] }, 'shorter than two chunks'],
  [{ packets: [...STEADY, ...STEADY] }, 'repeat'],
  [{ packets: [...STEADY, { pts: 9_000 }], format_name: 'mpegts' }, 'jump'],
  [{ packets: STEADY.map(({ pts }) => ({ pts: 10 * pts, isKey: pts === 0 })) }, 'much rarer'],
])('an input that cannot be chunked runs in one piece (%#)', async (input, reason) => {
  await expect(plan('-crf 20', input)).rejects.toThrow(reason);
});

test('each frame belongs to one chunk, whose part contains it after a keyframe', async () => {
  const group = fc.record({ gap: fc.integer({ min: 5, max: 40 }), bFrames: fc.nat(3), isKey: fc.boolean() });
  const property = fc.asyncProperty(fc.array(group, { minLength: 100, maxLength: 150 }), async (groups) => {
    const packets = [{ pts: -50, isKey: true }];
    let pts = -50;
    for (const [at, { gap, bFrames, isKey }] of groups.entries()) {
      pts += gap * (bFrames + 1);
      packets.push({ pts, isKey: isKey && at % 4 === 0 });
      for (let back = bFrames; back > 0; back -= 1) packets.push({ pts: pts - back * gap, isKey: false });
    }
    const owned = (await plan('-crf 20', { packets })).chunks.flatMap(({ pts, gaps, part }) => {
      const frames = gaps.map((_, at) => gaps.slice(0, at).reduce((sum, gap) => sum + gap, pts));
      const first = packets.findIndex((packet) => packet.isKey && packet.pts === part.pts && packet.pts <= pts);
      const held = packets.slice(first, first + part.packets).map((packet) => packet.pts);
      return frames.filter((frame) => held.includes(frame));
    });
    expect(owned).toEqual(packets.map((packet) => packet.pts).sort((a, b) => a - b));
  });
  await fc.assert(property, { seed: 1, numRuns: 50 });
});
