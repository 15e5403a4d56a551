import { PRESETS, planPreset } from '@reelhost/media';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { checkArgv } from '../core/argv/check.js';
import { memorySession } from '../core/argv/memory-session.test-kit.js';

const oneOf = (text) => fc.constantFrom(...text.split(' '));
const orJunk = (text) => fc.oneof({ arbitrary: oneOf(text), weight: 4 }, { arbitrary: fc.string(), weight: 1 });
const tags = fc.dictionary(
  orJunk('location creation_time BPS-eng com.apple.quicktime.location.ISO6709'),
  orJunk('2020-01-01T00:00:00Z +1.0+2.0/'),
  { maxKeys: 3 },
);
const video = fc.record({
  codec_type: oneOf('video'),
  codec_name: oneOf('hevc'),
  width: fc.integer({ min: 16, max: 8192 }),
  height: fc.integer({ min: 16, max: 8192 }),
  pix_fmt: oneOf('yuv420p yuv420p10le rgba pal8 yuva444p12le gray'),
  field_order: orJunk('progressive tt bt'),
  color_range: orJunk('tv pc'),
  color_space: orJunk('bt709 bt2020nc bt470bg gbr constructor'),
  color_transfer: orJunk('bt709 smpte2084 arib-std-b67'),
  color_primaries: orJunk('bt709 bt2020 smpte432'),
  r_frame_rate: oneOf('25/1 30000/1001 1000/1 0/0'),
  side_data_list: fc.array(
    fc.record({ side_data_type: fc.constant('Mastering display metadata'), red_x: orJunk('17/25') }),
    { maxLength: 1 },
  ),
  tags,
});
const audio = fc.record({
  codec_type: oneOf('audio'),
  codec_name: oneOf('aac pcm_bluray'),
  sample_fmt: oneOf('s16'),
  sample_rate: oneOf('8000 96000'),
  channels: fc.integer({ min: 1, max: 16 }),
  channel_layout: orJunk('unknown 7.1 ambisonic'),
  tags,
});
const subtitle = fc.record({ codec_type: oneOf('subtitle'), codec_name: oneOf('mov_text ass dvd_subtitle eia_608') });

it('every planned command passes the validator for gateway jobs, whatever the file says', () => {
  const versions = oneOf('N-47683-g0e8eb07980-static 4.4.2 5.1.6 6.1.1 7.1 9.0.2');
  const files = memorySession({ 'in.mov': '\0' });
  const property = fc.property(
    fc.tuple(video, audio, subtitle),
    tags,
    versions,
    fc.boolean(),
    (streams, tags, version, isIndexed) => {
      const probe = {
        label: '',
        format: { tags, format_name: 'mov' },
        streams: streams.map((stream, index) => ({ ...stream, index, ...(isIndexed && { nb_frames: '25' }) })),
        packets: [],
        lastPackets: [{ pts_time: '1', duration_time: '9' }],
        frames: [],
        log: '',
      };
      const capabilities = { version, encoders: [], filters: [] };
      for (const { name, extension } of PRESETS) {
        const { argv } = planPreset({ preset: name, probe, capabilities, input: 'in.mov', output: `out${extension}` });
        const verdict = checkArgv({ tool: 'ffmpeg', argv, files, version });
        expect(verdict.verdict, verdict.message).toBe('allow');
      }
    },
  );
  fc.assert(property, { seed: 1, numRuns: 100 });
});
