/** Every header comes from ffmpeg, which copies a clip's streams as a watch does. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { areHeadersInterchangeable } from './mp4-header.js';
import { refuseTakenSegment } from './segments.js';

const ALIKE = {
  location: '-metadata location=+48.1+011.5/',
  title: '-metadata title=Holiday',
  date: '-metadata creation_time=2025-06-01T10:00:00Z',
  language: '-metadata:s:a language=deu',
  handler: '-metadata:s:v handler_name=Core_Media_Video',
  bitrate: '-vf negate,noise=alls=50 -b:a 8k',
};
const DIFFERENT = { size: '-s 48x32', codec: '-c:v mpeg4', samplerate: '-ar 16000', channels: '-ac 2', tracks: '-an' };
const CLIPS = Object.entries({ first: '', ...ALIKE, ...DIFFERENT });

describe.runIf(requires('system-ffmpeg'))("the header of a clip's playlist", () => {
  let dir: string;
  const read = (name: string): Buffer => readFileSync(join(dir, name));
  const ffmpeg = (words: string[]): Buffer =>
    execFileSync('ffmpeg', ['-v', 'error', ...words.join(' ').split(/ +/)], { cwd: dir });

  function deliver(name: string, taken = 'first.init'): Promise<void> {
    const beside = join(dir, name);
    return refuseTakenSegment({ beside, to: join(dir, taken), bytes: statSync(beside).size, isSegment: true });
  }

  beforeAll(() => {
    dir = mkdtempSync(join(tmpdir(), 'rh-headers-'));
    const sources = '-f lavfi -i color=red:s=32x32:r=2:d=1 -f lavfi -i sine=r=8000:d=1';
    ffmpeg([sources, ...CLIPS.map(([name, options]) => `-bf 0 ${options} ${name}.mp4`)]);
    const outputs = CLIPS.flatMap(([name], index) => {
      const copy = `-map ${index} -map_metadata ${index} -c copy -hls_segment_type fmp4`;
      return [
        `${copy} -hls_fmp4_init_filename ${name}.init ${name}.m3u8`,
        `${copy} -hls_flags single_file ${name}-whole.m3u8`,
      ];
    });
    ffmpeg([...CLIPS.map(([name]) => `-i ${name}.mp4`), ...outputs]);
  }, 60_000);
  afterAll(() => rmSync(dir, { recursive: true }));

  it.each(Object.keys(ALIKE))(
    'is shared if only the %s differs, and the clip decodes as with its own',
    async (name) => {
      expect(read(`${name}.init`)).not.toEqual(read('first.init'));
      await deliver(`${name}.init`);
      await deliver('first.init', `${name}.init`);
      const inputs = [name, 'first'].map((header) => `-i concat:${header}.init|${name}0.m4s`);
      ffmpeg([...inputs, '-y -map 0 -f framemd5 own -map 1 -f framemd5 shared']);
      expect(String(read('shared')).match(/^0,/gm)).toHaveLength(2);
      expect(String(read('shared'))).toBe(String(read('own')));
    },
  );

  it.each(Object.keys(DIFFERENT))('is not shared with a difference in %s', async (name) => {
    await expect(deliver(`${name}.init`)).rejects.toMatchObject({ code: 'output_exists' });
  });

  it('is not shared if its title moves the fragments that a playlist addresses in the same file', async () => {
    await expect(deliver('title-whole.m4s', 'first-whole.m4s')).rejects.toMatchObject({ code: 'output_exists' });
  });

  it('is never shared once it is cut, or once a byte of its geometry or codec settings changes', () => {
    const header = read('first.init');
    const types = fc.constantFrom('tkhd', 'avcC', 'trex', 'elst', 'ftyp');
    fc.assert(
      fc.property(types, fc.nat(), fc.integer({ min: 1, max: 255 }), (type, position, bits) => {
        const start = header.indexOf(type) - 4;
        const offset = position % header.readUInt32BE(start);
        const isDate = type === 'tkhd' && offset >= 12 && offset < 20;
        const changed = Buffer.from(header);
        changed[start + offset] ^= bits;
        expect(areHeadersInterchangeable(header, changed)).toBe(isDate);
        expect(areHeadersInterchangeable(header, header.subarray(0, position % header.length))).toBe(false);
      }),
    );
  });

  it('equals itself and no header of another picture size, however its box sizes are damaged', () => {
    const [header, other] = [read('first.init'), read('size.init')];
    const starts = [...header.toString('latin1').matchAll(/\0\0..[a-z]{2}\w{2}/gs)].map(({ index }) => index);
    const sizes = fc.oneof(fc.nat(40), fc.nat(header.length), fc.constant(2 ** 32 - 1));
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.constantFrom(...starts), sizes), { maxLength: 3 }), (edits) => {
        const damaged = Buffer.from(header);
        for (const [start, size] of edits) damaged.writeUInt32BE(size, start);
        expect(areHeadersInterchangeable(damaged, Buffer.from(damaged))).toBe(true);
        expect(areHeadersInterchangeable(damaged, other)).toBe(false);
      }),
    );
  });
});

it('compares boxes that are nested without end', () => {
  const nested = Buffer.alloc(1 << 20, 'sizemoov');
  for (let start = 0; start < nested.length; start += 8) nested.writeUInt32BE(nested.length - start, start);
  expect(areHeadersInterchangeable(nested, Buffer.from(nested))).toBe(true);
});
