/** The preset `audio` on cover art with and without a location. The pictures follow the EXIF, IPTC, XMP and PNG standards. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { crc32, deflateSync } from 'node:zlib';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, test } from 'vitest';
import { ffmpeg, inspect } from '../../tests/media-tools.js';
import { User } from '../../tests/user.js';

const SECRET = Buffer.from('HOMETOWN');
const hex = (text) => Buffer.from(text.replaceAll(' ', ''), 'hex');
/** A first directory that points to a GPS directory, whose map datum is the secret. */
const EXIF = {
  big: hex(`4d4d002a 00000008 0001 8825 0004 00000001 0000001a 00000000 0001 0012 0002 00000009 0000002c 00000000`),
  little: hex(`49492a00 08000000 0100 2588 0400 01000000 1a000000 00000000 0100 1200 0200 09000000 2c000000 00000000`),
};
const exif = (order) => Buffer.concat([EXIF[order], SECRET, hex('00')]);
const UPRIGHT = hex('4d4d002a 00000008 0001 0112 0003 00000001 00010000 00000000');
const XMP = Buffer.from(`<rdf:Description exif:GPSLatitude="48,51N" exif:GPSMapDatum="${SECRET}"/>`);
/** Photoshop's resource 0404 with one IPTC dataset, the sublocation. */
const IPTC = Buffer.concat([hex('3842494d 0404 0000 0000000d 1c025c 0008'), SECRET, hex('00')]);
const MOTION = Buffer.from('<rdf:Description GCamera:MotionPhoto="1"/>');
const size = (number, bytes) => hex(number.toString(16).padStart(bytes * 2, '0'));

const segment =
  (name, data, marker = 'ffe1') =>
  (jpeg) => {
    const body = Buffer.concat([Buffer.from(name), data]);
    return Buffer.concat([jpeg.subarray(0, 2), hex(marker), size(body.length + 2, 2), body, jpeg.subarray(2)]);
  };
const chunk = (type, data, at) => (png) => {
  const body = Buffer.concat([Buffer.from(type), data]);
  return Buffer.concat([png.subarray(0, at), size(data.length, 4), body, size(crc32(body), 4), png.subarray(at)]);
};
const withVideo = (jpeg) => Buffer.concat([segment('http://ns.adobe.com/xap/1.0/\0', MOTION)(jpeg), SECRET]);
const [FIRST, LAST] = [33, -12];
const PACKED = deflateSync(XMP);
const COVERS = [
  ['big-endian EXIF', 'small.jpg', segment('Exif\0\0', exif('big')), true],
  ['little-endian EXIF', 'large.jpg', segment('Exif\0\0', exif('little')), true],
  ['XMP', 'small.jpg', segment('http://ns.adobe.com/xap/1.0/\0', XMP), true],
  ['IPTC', 'small.jpg', segment('Photoshop 3.0\0', IPTC, 'ffed'), false],
  ['the appended video', 'small.jpg', withVideo, false],
  ['EXIF', 'small.png', chunk('eXIf', exif('big'), FIRST), true],
  ['EXIF after the pixels', 'large.png', chunk('eXIf', exif('big'), LAST), false],
  ['compressed XMP', 'small.png', chunk('zTXt', Buffer.concat([Buffer.from('xmp\0\0'), PACKED]), FIRST), false],
];
const current = process.env['REELHOST_CURRENT_FFMPEG'] ?? '';
const BUILDS = [
  ['system-ffmpeg', {}],
  ['current-ffmpeg', { REELHOST_FFMPEG: current, REELHOST_FFPROBE: join(dirname(current), 'ffprobe') }],
];

for (const [build, programs] of BUILDS) {
  describe.runIf(requires('system-ffmpeg', build))(build, { timeout: 120_000 }, () => {
    const user = new User();
    Object.assign(user.env, programs);
    afterAll(() => user.leave(), 90_000);
    const read = (name) => readFileSync(join(user.dir, name));

    async function encode(picture, change) {
      const side = picture.startsWith('small') ? 64 : 1_000;
      user.write('pixels', randomBytes(side * side * 3));
      ffmpeg(user.dir, `-y -f rawvideo -pix_fmt rgb24 -s ${side}x${side} -i pixels -q 1 ${picture}`);
      const cover = change(read(picture));
      user.write(picture, cover);
      ffmpeg(
        user.dir,
        `-y -f lavfi -i sine=d=1 -i ${picture} -map 0 -map 1 -c:v copy -disposition:v attached_pic in.mp4`,
      );
      expect(read('in.mp4').includes(cover)).toBe(true);
      const name = `${randomBytes(4).toString('hex')}.m4a`;
      const { code, err } = await user.run('run', '--preset', 'audio', 'in.mp4', name);
      expect(code, err).toBe(0);
      const kept = {
        width: side,
        codec_name: picture.endsWith('png') ? 'png' : 'mjpeg',
        disposition: { attached_pic: 1 },
      };
      expect(inspect(join(user.dir, name)).streams).toMatchObject([{ codec_name: 'aac' }, kept]);
      return { cover, output: read(name), isAnnounced: err.includes('the location is removed') };
    }

    test.each(COVERS)('removes the location from %s of %s', async (_, picture, change, isAnnounced) => {
      const end = await encode(picture, change);
      expect([SECRET, PACKED].some((bytes) => end.output.includes(bytes))).toBe(false);
      expect(end.isAnnounced).toBe(isAnnounced);
    });

    test.each([
      ['large.jpg', segment('Exif\0\0', UPRIGHT)],
      ['small.png', (png) => png],
    ])('copies %s, which has none', async (picture, change) => {
      const { cover, output, isAnnounced } = await encode(picture, change);
      expect([output.includes(cover), isAnnounced]).toEqual([true, false]);
    });
  });
}
