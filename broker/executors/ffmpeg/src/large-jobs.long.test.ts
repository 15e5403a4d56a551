/** The largest jobs that the validator accepts really run: under each sandbox, with an old and a current ffmpeg in turn. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, shareOf } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LIMITS } from './core/argv/demand.js';
import { type MediaKit, type MediaSession, openMediaKit } from './media-session.test-kit.js';
import { noSandbox } from './sandbox/sandbox.js';
import { MAIN_SANDBOXES, makeSandbox, selectionParts } from './sandbox/sandbox.test-kit.js';

const MIB = 2 ** 20;
const BUILDS = [
  ["the system's ffmpeg", 'ffmpeg', requires('system-ffmpeg')],
  ['a current ffmpeg', process.env['REELHOST_CURRENT_FFMPEG'], requires('current-ffmpeg')],
];
const SAMPLES = 80;
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
/** Raises the level of the test signal from 100 to 200, in a graph of exactly this size. */
const doubling = (bytes) => `${times(2_500, () => 'anull,').join('')}volume=2`.padStart(bytes);

for (const [turn, [build, ffmpeg, hasBuild]] of BUILDS.entries()) {
  for (const [name, hasSandbox] of shareOf([...MAIN_SANDBOXES, ['none', true]], turn)) {
    describe.runIf(hasBuild && hasSandbox)(`${build}, sandbox ${name}`, () => {
      let kit: MediaKit;
      let session: MediaSession;
      let sandbox = noSandbox;
      const put = (file, content) => writeFileSync(join(session.dir, file), content);
      async function levels(argv) {
        const whole = ['-v', 'error', '-y', ...argv, '-f', 's16le', 'out.raw'];
        expect(await session.ffmpeg(whole, { services: { sandbox } })).toMatchObject({ exitCode: 0 });
        const bytes = await session.file('out.raw');
        return times(bytes.length / 2, (at) => bytes.readInt16LE(at * 2));
      }

      beforeAll(async () => {
        kit = await openMediaKit({ ...process.env, REELHOST_FFMPEG: ffmpeg }, 'off');
        if (name !== 'none') sandbox = await makeSandbox(name, await selectionParts(kit.folder));
        session = await kit.session();
        put('in.raw', Buffer.from(new Int16Array(SAMPLES).fill(100).buffer));
        await session.encode('-f s16le -ar 8000 -i in.raw in.wav');
      });
      afterAll(() => kit.close());

      it.each(['-filter_complex_script', '-filter_script:a'])('runs a script of 1 MiB with %s', async (option) => {
        put('graph.txt', doubling(MIB));
        expect(await levels(['-i', 'in.wav', option, 'graph.txt'])).toEqual(Array(SAMPLES).fill(200));
        expect(readdirSync(kit.services.environment.HOME).filter((file) => file.startsWith('graph'))).toEqual([]);
      });

      it.each([131_071, 131_072])('runs an argument of %i bytes', async (bytes) => {
        expect(await levels(['-i', 'in.wav', '-af', doubling(bytes)])).toEqual(Array(SAMPLES).fill(200));
      });

      it('mixes the most inputs', async () => {
        const count = LIMITS['demand.inputs'];
        const inputs = times(count, () => ['-protocol_whitelist', 'file', '-i', 'in.wav']).flat();
        const mix = `amix=inputs=${count}:normalize=0,volume=0.25`;
        expect(await levels([...inputs, '-filter_complex', mix])).toEqual(Array(SAMPLES).fill(25 * count));
      });

      it('stays below the thread limit with 100 scaled cuts on 32 CPUs', async () => {
        await session.encode('-y -f lavfi -i testsrc2=size=32x32:rate=25:duration=0.08 -c:v libx264 clip.mp4');
        const cuts = times(100, (at) => `[0:v]scale=16:16,setsar=1[v${at}];`).join('');
        const graph = `${cuts}${times(100, (at) => `[v${at}]`).join('')}concat=n=100,realtime=speed=15`;
        const argv = ['-y', '-cpucount', '32', '-i', 'clip.mp4', '-filter_complex', graph, '-f', 'rawvideo', 'out.yuv'];
        expect(await session.ffmpeg(argv, { services: { sandbox } })).toMatchObject({ exitCode: 0 });
        expect(await session.file('out.yuv')).toHaveLength(200 * 16 * 16 * 1.5);
      });

      it('joins a concat list of 1 MiB', async () => {
        put('list.txt', "file 'in.wav'".padEnd(1_023).concat('\n').repeat(1_024));
        expect(await levels(['-f', 'concat', '-i', 'list.txt'])).toHaveLength(SAMPLES * 1_024);
      });
    });
  }
}
