/** What ReelBolt's engine reads in our answers: its phrases in real errors, long logs, and a fault of the host. */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkHost } from './host-checks.js';
import { type MediaKit, type MediaSession, openMediaKit } from './media-session.test-kit.js';
import { noSandbox } from './sandbox/sandbox.js';

let kit: MediaKit;
let session: MediaSession;
const put = (name, content) => writeFileSync(join(session.dir, name), content, { mode: 0o755 });
const errorOf = (work) => work.then(expect.unreachable, (error) => error);

beforeAll(async () => {
  kit = await openMediaKit();
  session = await kit.session();
});
afterAll(() => kit.close());

/** The shell script `body` in place of ffmpeg, without a sandbox. */
async function fakeBuild(body) {
  put('fake-ffmpeg', `#!/bin/bash\n${body}\n`);
  return { ...process.env, REELHOST_FFMPEG: join(session.dir, 'fake-ffmpeg') };
}

it.each([
  ['source.mp4', '#EXTM3U\n#EXTINF:1,\na.ts\n', []],
  ['source.mov', 'ffconcat version 1.0\nfile a.ts\n', []],
  ['source.svg', '<svg/>', []],
  ['options.txt', 'file a.ts\noption safe 0\n', ['-f', 'concat']],
  ['long.txt', '#'.repeat(2 ** 20 + 1), ['-f', 'concat']],
])('the refusal of %s for its content reads as a bad upload', async (name, content, options) => {
  put(name, content);
  const error = await errorOf(session.op('ffprobe', { argv: [...options, name] }));
  expect(error).toMatchObject({ code: 'argv_not_allowed', message: expect.stringContaining('not on whitelist') });
});

it.each([
  '-i lost.mp4 o.mp4',
  '-protocol_whitelist file,http -f lavfi -i color o.mp4',
  '-format_whitelist hls -f lavfi -i color o.mp4',
  '-f lavfi -i color -vf unheard_of o.mp4',
])('the refusal of %s does not', async (line) => {
  const { message } = await errorOf(session.ffmpeg(line));
  expect(message).not.toMatch(/not on whitelist|Invalid data found/i);
});

it("a format that the job's list lacks fails with ffmpeg's own words", async () => {
  await session.encode('-f lavfi -i sine=d=0.1 -f nut source.bin');
  expect(await session.op('ffprobe', { argv: ['source.bin'] })).toMatchObject({ exitCode: 0 });
  expect(await session.op('ffprobe', { argv: ['-format_whitelist', 'mov,wav', 'source.bin'] })).toMatchObject({
    exitCode: 1,
    stderrTail: expect.stringContaining("not on whitelist 'mov,wav'"),
  });
});

it.each(['ffmpeg', 'ffprobe'])('a timeoutSec of 0 is no limit for %s', async (op) => {
  const argv = ['-f', 'lavfi', '-i', 'sine=d=0.1', ...(op === 'ffmpeg' ? ['-f', 'null', '-'] : [])];
  expect(await session.op(op, { argv, timeoutSec: 0 })).toMatchObject({ exitCode: 0 });
  expect(await errorOf(session.op(op, { argv, timeoutSec: -1 }))).toMatchObject({ code: 'invalid_args' });
});

it('only a 404 of the store reads as a lost object', async () => {
  const store = createServer((request, response) => response.writeHead(Number(request.url.slice(1))).end());
  await new Promise((resolve) => store.listen(0, '127.0.0.1', resolve));
  const stage = (status) =>
    errorOf(
      session.op('stage', {
        url: `http://127.0.0.1:${store.address().port}/${status}`,
        path: 'a.json',
        maxBytes: 9,
      }),
    );
  try {
    expect(await stage(404)).toMatchObject({ message: expect.stringContaining('the object store answered 404') });
    expect(await stage(403)).toMatchObject({
      code: 'stage_failed',
      message: expect.not.stringContaining('answered 404'),
    });
  } finally {
    store.closeAllConnections();
    store.close();
  }
});

it('a refusal that quotes a value of 1 MB stays short, and keeps its rule', async () => {
  const { message } = await errorOf(
    session.ffmpeg([
      '-f',
      'lavfi',
      '-i',
      'color',
      '-vf',
      `hue=${'é'.repeat(5e5)}.a=1,lut3d=${'\x01'.repeat(4e4)}`,
      'o.mp4',
    ]),
  );
  expect(message).toMatch(/\(rule [a-z.-]+\)$/);
  expect(Buffer.byteLength(JSON.stringify(message))).toBeLessThan(12_000);
});

it.each([
  ['text', 'a', 2 ** 20 - 3],
  ['control characters', '\\001', 349_000],
  ['bytes that are no UTF-8', '\\377', 699_000],
])('the end of a long log of %s fits half a message', async (_, byte, leastKept) => {
  const flood = `head -c 3000000 /dev/zero | tr '\\0' '${byte}' >&2; printf END >&2`;
  const { REELHOST_FFMPEG: ffmpeg } = await fakeBuild(flood);
  const services = { programs: { ...kit.services.programs, ffmpeg }, sandbox: noSandbox };
  const { stderrTail } = await session.ffmpeg('-f lavfi -i color -f null -', { services });
  expect(stderrTail.slice(-3)).toBe('END');
  expect(stderrTail.length).toBeGreaterThan(leastKept);
  expect(Buffer.byteLength(JSON.stringify(stderrTail))).toBeLessThanOrEqual(2 ** 21);
});

it('a build whose aselect passes all audio is detected, and cuts no audio for a gateway', async () => {
  expect(kit.services.capabilities).toMatchObject({ brokenFilters: [], filters: expect.arrayContaining(['aselect']) });
  const variables = await fakeBuild(`exec "${kit.services.programs.ffmpeg}" "\${@/aselect=*/aselect=1}"`);
  const broken = await openMediaKit(variables, 'off');
  try {
    const own = await broken.session();
    expect(broken.services.capabilities.filters).not.toContain('aselect');
    expect(await errorOf(own.ffmpeg('-f lavfi -i sine=d=1 -af aselect=0 o.wav'))).toMatchObject({
      code: 'ffmpeg_unavailable',
      retryable: true,
      message: expect.stringContaining('aselect'),
    });
    expect(await own.ffmpeg('-f lavfi -i sine=d=1 -af atrim=0 o.wav')).toMatchObject({ exitCode: 0 });
    expect(broken.lost).toEqual([]);
  } finally {
    await broken.close();
  }
  expect(await checkHost(variables)).toContainEqual(expect.objectContaining({ code: 'aselect', state: 'warn' }));
});
