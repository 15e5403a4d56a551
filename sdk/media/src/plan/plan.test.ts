/** Inputs and builds that a test cannot make with ffmpeg. Real files are in the CLI's real-media.long.test.ts. */
import { expect, it } from 'vitest';
import { planPreset, verifyOutput } from '../index.js';

const VIDEO = {
  codec_type: 'video',
  codec_name: 'h264',
  width: 640,
  height: 360,
  pix_fmt: 'yuv420p',
  r_frame_rate: '25/1',
  duration: '10',
};
const AUDIO = { codec_type: 'audio', codec_name: 'aac', sample_fmt: 'fltp', channels: 2, duration: '10' };
const probeOf = (...streams) => ({
  label: 'in.mov',
  format: { format_name: 'mov,mp4', duration: '10' },
  streams: streams.map((stream, index) => ({ ...stream, index })),
  packets: [],
  frames: [],
  log: '',
});
const plan = (streams, build = {}, request = {}) =>
  planPreset({
    preset: 'web-1080p',
    probe: probeOf(...streams),
    capabilities: { version: '7.1', encoders: [], filters: [], ...build },
    input: 'in.mov',
    output: 'out.mp4',
    ...request,
  });
const codes = ({ notices }) => notices.map(({ code }) => code);

it('encodes the base layer of Dolby Vision 8.4, and refuses profile 5', () => {
  const dolby = (dv_profile, dv_bl_signal_compatibility_id) => ({
    ...VIDEO,
    side_data_list: [{ side_data_type: 'DOVI configuration record', dv_profile, dv_bl_signal_compatibility_id }],
  });
  expect(codes(plan([{ ...dolby(8, 4), color_transfer: 'arib-std-b67' }]))).toEqual([
    'hdr_converted',
    'metadata_dropped',
  ]);
  expect(() => plan([dolby(5, 0)])).toThrow('in.mov is Dolby Vision profile 5');
});

it('reports what an ffmpeg with fewer encoders or filters cannot do', () => {
  const streams = [{ ...VIDEO, color_transfer: 'smpte2084', field_order: 'bb' }, AUDIO];
  expect(codes(plan(streams, { filters: ['scale'] }))).toEqual(['not_deinterlaced', 'hdr_not_converted']);
  expect(plan(streams, { filters: ['yadif'] }).argv.join(' ')).toContain('setfield=bff,yadif');
  expect(() => plan(streams, { encoders: ['aac'] })).toThrow('needs the encoder libx264');
  expect(() => plan(streams, { decoders: ['aac'] })).toThrow('cannot decode video track 0 (h264)');
  expect(() => plan(streams, { decoders: ['h264'] })).toThrow('cannot decode audio track 1 (aac)');
});

it('passes over a default track that cannot be decoded, and names data tracks', () => {
  const spatial = { codec_type: 'audio', codec_tag_string: 'apac', channels: 4, disposition: { default: 1 } };
  const { argv, notices } = plan([VIDEO, spatial, AUDIO, { codec_type: 'data', codec_tag_string: 'gpmd' }]);
  expect(argv.filter((_, at) => argv[at - 1] === '-map')).toEqual(['0:0', '0:2']);
  expect(notices.map(({ message }) => message).join()).toMatch(
    /track 1 \(apac\) is left out.*track 3 \(gpmd\) is left out/,
  );
});

it('names all timed metadata in one line', () => {
  const mebx = { codec_type: 'data', codec_tag_string: 'mebx' };
  expect(plan([VIDEO, mebx, mebx, mebx]).notices).toMatchObject([
    { message: 'data tracks 1, 2, 3 (mebx) are left out: no preset keeps timed metadata' },
  ]);
});

it('says that spatial video loses a view, and does not call it 360°', () => {
  const spatial = (projection) => ({
    ...VIDEO,
    view_ids_available: '0,1',
    side_data_list: [
      { side_data_type: 'Stereo 3D', type: 'unspecified' },
      { side_data_type: 'Spherical Mapping', projection },
    ],
  });
  expect(codes(plan([spatial('rectilinear')]))).toEqual(['view_dropped']);
  expect(codes(plan([spatial('equirectangular')]))).toEqual(['view_dropped', 'metadata_dropped']);
});

it.each([
  ['7.1', true],
  ['N-120000-gabc', true],
  ['5.1.9', false],
  ['', false],
])('keeps captions in H.265 with ffmpeg "%s", or says that it cannot', (version, keeps) => {
  const planned = plan([{ ...VIDEO, closed_captions: 1 }], { version }, { preset: 'archive-h265' });
  expect(planned.argv.includes('-a53cc:v')).toBe(keeps);
  expect(codes(planned)).toEqual(keeps ? [] : ['captions_dropped']);
});

it.each([
  ['web-1080p', 'a.webm', 'web-1080p cannot write its H.264 video to a .webm file; use .mp4'],
  ['small-720p', 'a.m4a', 'use .mp4'],
  ['archive-h265', 'a.avi', 'use .mkv'],
  ['archive-h265', 'a.ts', 'cannot write its pcm_s16le audio to a .ts file; use .mkv'],
  ['edit-proxy', 'a.mp4', 'use .mov'],
  ['audio', 'a.WAV', 'use .m4a'],
  ['audio', 'a.b/c', 'to a file without an extension; use .m4a'],
])('%s refuses %s', (preset, output, message) => {
  expect(() => plan([VIDEO, { ...AUDIO, codec_name: 'pcm_s16le' }], {}, { preset, output })).toThrow(message);
});

it('rejects an output with a missing or short track, even if ffmpeg said nothing', () => {
  const planned = plan([VIDEO, AUDIO]);
  expect(() => verifyOutput(planned, probeOf(VIDEO), '')).toThrow('lacks the planned audio track');
  expect(() => verifyOutput(planned, probeOf({ ...VIDEO, duration: '4' }, AUDIO), '')).toThrow(
    'its video ends after 4 of 10 s',
  );
});

it('does not take a title or a harmless error for damage', () => {
  const log = '[info]     title : partial file\n[mjpeg @ 0x1] [error] unable to decode APP fields: Invalid data\n';
  expect(verifyOutput(plan([VIDEO]), probeOf(VIDEO), log)).toMatchObject([{ code: 'ffmpeg_error' }]);
});
