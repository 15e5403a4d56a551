import { describe, expect, it } from 'vitest';
import { checkArgv } from './argv/check.js';
import { memorySession } from './argv/memory-session.test-kit.js';
import { gpuKindsOf } from './gpu.js';

const files = memorySession({ 'in.mp4': 'media' });
const validate = (line: string) => checkArgv({ tool: 'ffmpeg', argv: line.split(' '), files, version: '7.1' });
const NODE = '/dev/dri/renderD128';

it.each([
  ['-i in.mp4 -c:v libx264 out.mp4', []],
  ['-hwaccel cuda -i in.mp4 -c:v libx264 out.mp4', []],
  ['-i in.mp4 -c:v h264_nvenc -cq 24 out.mp4', ['nvenc']],
  ['-i in.mp4 -vcodec hevc_qsv -global_quality 24 out.mp4', ['qsv']],
  ['-i in.mp4 -codec:v:0 h264_amf out.mp4 -c:v libx264 two.mp4', ['amf']],
  ['-c:v h264_cuvid -i in.mp4 -c:v libx264 -metadata title=h264_nvenc out.mp4', []],
])('%s needs %j', (line, kinds) => {
  const verdict = validate(line);
  expect(verdict).toMatchObject({ verdict: 'allow' });
  if (verdict.verdict === 'allow') expect(gpuKindsOf(verdict.model)).toEqual(kinds);
});

it.each([
  ['-i in.mp4 -c:v h264_v4l2m2m out.mp4', 'needs a device that the sandbox lacks; use libx264'],
  ['-i in.mp4 -c:v hevc_v4l2m2m out.mp4', 'needs a device that the sandbox lacks; use libx265'],
  ['-i in.mp4 -c:v mpeg4_v4l2m2m out.mp4', 'needs a device that the sandbox lacks; use mpeg4'],
  ['-c:v h264_v4l2m2m -i in.mp4 out.mp4', 'needs a device that the sandbox lacks; leave the option out'],
  [`-vaapi_device ${NODE} -i in.mp4 -c:v h264_vaapi out.mp4`, 'leave out this option and the filter hwupload'],
])('the refusal of %s says what to do', (line, advice) => {
  expect(validate(line)).toMatchObject({ verdict: 'deny', message: expect.stringContaining(advice) });
});

describe('VAAPI', () => {
  it.each([
    ['-i in.mp4 -c:v h264_vaapi -qp 24 out.mp4', '-c:v h264_vaapi -qp 24 -vf format=nv12|vaapi,hwupload out.mp4'],
    [
      '-i in.mp4 -vf scale=640:-2 -pix_fmt yuv420p10le -c:v hevc_vaapi out.mp4',
      '-vf scale=640:-2,format=p010le|vaapi,hwupload -c:v hevc_vaapi out.mp4',
    ],
    [
      '-i in.mp4 -filter:v hflip -c:v h264_vaapi a.mp4 -vf vflip -c:v libx264 b.mp4',
      '-filter:v hflip,format=nv12|vaapi,hwupload -c:v h264_vaapi a.mp4 -vf vflip -c:v libx264 b.mp4',
    ],
  ])('the executor writes device and upload: %s', (line, end) => {
    const verdict = validate(line);
    if (verdict.verdict !== 'allow') throw new Error(verdict.message);
    const words = verdict.rebuild({ vaapiDevice: NODE });
    expect(words.slice(0, 4)).toEqual(['-nostdin', '-hide_banner', '-vaapi_device', NODE]);
    expect(words.join(' ')).toMatch(new RegExp(`-i in.mp4 ${end.replace(/[|.*+]/g, '\\$&')}$`));
    expect(verdict.rebuild().join(' ')).not.toContain('hwupload');
  });

  it('is refused beside a complex graph, to which no upload can be added', () => {
    const line = '-i in.mp4 -filter_complex [0:v]hflip[v] -map [v] -c:v h264_vaapi out.mp4';
    expect(validate(line)).toMatchObject({ verdict: 'deny', rule: 'gpu.graph', argument: 'h264_vaapi' });
  });
});

it.each([
  '-init_hw_device vaapi=x:/etc/passwd -i in.mp4 -c:v h264_vaapi out.mp4',
  '-vaapi_device x:3 -i in.mp4 -c:v h264_vaapi out.mp4',
  '-vaapi_device /dev/dri/renderD128 -i in.mp4 -c:v h264_vaapi out.mp4',
  '-qsv_device /dev/dri/renderD128 -i in.mp4 -c:v h264_qsv out.mp4',
  '-filter_hw_device x -i in.mp4 -c:v h264_vaapi out.mp4',
  '-hwaccel vaapi -hwaccel_device x:3 -i in.mp4 -c:v h264_vaapi out.mp4',
  '-hwaccel vaapi -hwaccel_device /dev/dri/card0 -i in.mp4 -c:v h264_vaapi out.mp4',
  '-i in.mp4 -vf format=nv12,hwupload -c:v h264_vaapi out.mp4',
  '-i in.mp4 -vf hwupload=derive_device=vulkan -c:v h264_vaapi out.mp4',
  '-i in.mp4 -vf hwmap -c:v h264_vaapi out.mp4',
  '-i in.mp4 -vf scale_vaapi=w=640 -c:v h264_vaapi out.mp4',
  "-i in.mp4 -vf drawtext=text='open -c:v h264_vaapi out.mp4",
  '-i in.mp4 -vf drawtext=text=x\\ -c:v h264_vaapi out.mp4',
  '-i in.mp4 -c:v ../../x_vaapi out.mp4',
])('refuses another way to name a device: %s', (line) => {
  expect(validate(line)).toMatchObject({ verdict: 'deny' });
});
