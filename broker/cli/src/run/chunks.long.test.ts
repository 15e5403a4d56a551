/**
 * `--chunk` and `--gateway` as a user types them, with the sandbox, a real gateway and its private CA. One suite runs
 * against both runners of `@reelhost/chunked`. The fleet's runner connects in the first test, and the last one kills the gateway.
 */
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { requires, Scope, spawnReelhost, TestFleet, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT, SELDOM } from '../../tests/chunk-host.js';

const withFfmpeg = it.runIf(requires('system-ffmpeg'));
const host = new ChunkHost();
/** Its ffmpeg can be held or made to misbehave. */
const rigged = new ChunkHost();
const scope = new Scope();
/** With an extension it has 255 bytes. */
const STEM = `it's 50%[a]${'é'.repeat(120)}`;
const SOURCE = `inbox/${STEM}.mp4`;
let fleet: TestFleet;
/** For `run` and `watch`, without the token. */
let flags: string;
let hasRunner = false;
const connectRunner = () => {
  if (hasRunner) return;
  hasRunner = true;
  spawnReelhost(scope, ['up', '--config', host.path('g/worker.toml')], {
    env: { REELHOST_HOME: fleet.dir },
  });
};
const list = async (what) => (await fleet.call('GET', what === 'files' ? '/files?prefix=' : '/jobs')).body[what];
const shows = (text: string, on = host) => until(async () => (await on.reelhost('status')).out.includes(text), SELDOM);

beforeAll(async () => {
  mkdirSync(host.path('inbox'));
  host.makeVideo(SOURCE, 3);
  rigged.makeVideo('in.mp4', 2);
  rigged.keepLedger();
  writeFileSync(rigged.path('ledger'), '');
  rigged.holdFrom(50);
  fleet = await TestFleet.start(scope, {
    flags: ['--tls-own', '--public-host', '127.0.0.1', '--state-dir', host.path('g')],
  });
  flags = `--gateway ${fleet.url} --ca-file ${host.path('g/authority.pem')}`;
  for (const { env } of [host, rigged]) env['REELHOST_TOKEN'] = fleet.token;
}, LONG_WAIT.timeoutMs);
afterAll(() => scope.close().finally(() => Promise.all([host.close(), rigged.close()])));

withFfmpeg('a fleet job says why it waits, and encodes nothing again after a failed or killed delivery', async () => {
  const { out: id } = await host.reelhost(`run ${flags} --detach --chunk 1s --preset web-1080p`, SOURCE, 'out/c.mp4');
  await shows('waiting for the fleet: no runner');
  // The delivery needs this name.
  const obstacle = host.path(`out/.reelhost-${id.slice(0, 8)}.mp4`);
  mkdirSync(obstacle);
  const { out: unchunked } = await rigged.reelhost(`run ${flags} --detach -- -i in.mp4 out/u.mp4`);
  await shows('waiting for the fleet: no runner', rigged);
  // A whole-host job holds the delivery back.
  await rigged.reelhost('run --detach --exclusive -- -i in.mp4 chunk-50-.mp4');
  await rigged.untilStarted(50);
  connectRunner();

  expect((await host.reelhost(`wait ${id}`)).code).toBe(1);
  rmdirSync(obstacle);
  const { out } = await host.reelhost(`retry --wait --json ${id}`);
  const notices = [{ code: 'resumed', message: 'resumed with 3 of 3 chunks finished' }];
  expect(JSON.parse(out)).toMatchObject({ state: 'done', result: { chunks: 3, notices } });
  expect(await host.differences(SOURCE, 'out/c.mp4')).toEqual([]);

  await shows('waiting for the host', rigged);
  rigged.kill('executor');
  rigged.holdFrom(99);
  expect((await rigged.reelhost(`wait --json ${unchunked}`)).out).toContain('resumed with the finished output');
  expect(await rigged.differences('in.mp4', 'out/u.mp4')).toEqual([]);
  expect((await list('jobs')).filter(({ name }) => name === 'in.mp4')).toHaveLength(1);
  expect([host.hidden(), rigged.hidden(), await list('files')]).toEqual([[], [], []]);
});

describe.runIf(requires('system-ffmpeg')).each([
  ['this host', 'here'],
  ['a fleet', 'fleet'],
])('on %s', (_name, key) => {
  const on = (verb: string): string => (key === 'fleet' ? `${verb} ${flags}` : verb);
  beforeAll(() => connectRunner());

  it('encodes a preset and a watched file in chunks, frame for frame, from and to names of 255 bytes', async () => {
    const output = `out/${key[0]}: 1%${'é'.repeat(123)}.mp4`;
    const { out } = await host.reelhost(
      `${on('run')} --json --chunk 1s --preset web-1080p`,
      SOURCE,
      `inbox/../${output}`,
    );
    expect(JSON.parse(out)).toMatchObject({ state: 'done', chunks: 3, outputs: [{ path: host.path(output) }] });
    expect(await host.differences(SOURCE, output)).toEqual([]);
    const watched = await host.reelhost(
      `${on('watch')} inbox --out out/${key} --once --settle 100ms --chunk 1s -- -i {in} -c:v libx264 {out}.mov`,
    );
    expect(watched).toMatchObject({ code: 0, out: expect.not.stringContaining('one piece') });
    expect(await host.differences(SOURCE, `out/${key}/${STEM}.mov`)).toEqual([]);
    expect([...host.hidden(), ...host.hidden(`out/${key}`)]).toEqual([]);
  });

  it('says once why a command runs in one piece', async () => {
    const options = `-c:v libx264 -vf reverse out/b-${key}.mp4`.split(' ');
    const { code, err } = await host.reelhost(`${on('run')} --chunk 1s -- -v error -i`, SOURCE, ...options);
    expect({ code, err }).toEqual({
      code: 0,
      err: expect.stringMatching(/^note: encoding in one piece: .*reverse.*\n$/),
    });
  });

  it('falls back when the joined output of a preset fails its verification', async () => {
    writeFileSync(rigged.path('short-audio'), '');
    const { out } = await rigged
      .reelhost(`${on('run')} --json --chunk 1s --preset web-1080p in.mp4 out/${key}.mp4`)
      .finally(() => rmSync(rigged.path('short-audio')));
    const notices = [{ code: 'one_piece', message: expect.stringContaining('audio') }];
    expect(JSON.parse(out)).toMatchObject({ state: 'done', notices });
    expect(await rigged.differences('in.mp4', `out/${key}.mp4`)).toEqual([]);
    expect(rigged.hidden()).toEqual([]);
  });
});

withFfmpeg('a fleet job with -v error shows the time written', async () => {
  connectRunner();
  host.makeVideo('live.mp4', 20);
  const run = `run ${flags} --token-file g/internal-token`;
  const { out: id } = await host.reelhost(`${run} --detach -- -v error -re -i live.mp4 out/live.mp4`);
  const times = new Set();
  await until(async () => {
    const [time] = /[\d:.]+(?= written)/.exec((await host.reelhost('status')).out) ?? [];
    if (time !== undefined) times.add(time);
    return times.size > 1;
  }, SELDOM);
  await host.reelhost(`cancel ${id}`);
  await until(async () => (await list('files')).length === 0, LONG_WAIT);
});

withFfmpeg('plans chunks for a preset only over ten minutes', async () => {
  host.ffmpeg(...'-f lavfi -i color=s=32x32:r=1:d=660 -c:v libx264 -g 10 long.mp4'.split(' '));
  const plan = async (...words: string[]): Promise<string> =>
    (await host.reelhost('run --dry-run --preset web-1080p', ...words)).out;
  expect(await plan('long.mp4')).toContain('would encode in 11 chunks');
  for (const text of [await plan('--chunk', 'off', 'long.mp4'), await plan(SOURCE)])
    expect(text.match(/would \w+/g)).toEqual(['would write']);
});

withFfmpeg.each(['running', 'killed'])('a cancelled %s fleet job leaves nothing at the gateway', async (state) => {
  const { out: id } = await rigged.reelhost(`run ${flags} --org nobody --detach -- -i in.mp4 out/never.mp4`);
  const unfinished = async () => (await list('jobs')).filter(({ finishedAt }) => !finishedAt);
  await until(async () => (await unfinished()).length === 1, LONG_WAIT);
  expect(await list('files')).toHaveLength(1);
  if (state === 'killed') {
    // The pause keeps the job from starting again.
    await rigged.reelhost('pause');
    rigged.kill('executor');
  }
  expect((await rigged.reelhost(`cancel ${id}`)).code).toBe(0);
  if (state === 'killed') await rigged.reelhost('resume');
  await until(async () => (await list('files')).length === 0, LONG_WAIT);
  expect([await unfinished(), rigged.hidden()]).toEqual([[], []]);
});

withFfmpeg('a fleet job names a wrong token, CA or encoder, and leaves the token in no file', async () => {
  const { url, gateway, token } = fleet;
  connectRunner();
  writeFileSync(host.path('wrong'), 'not-the-token');
  const refused = await host.reelhost(`run ${flags} --token-file wrong -- -i`, SOURCE, 'out/d.mp4');
  expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('does not accept the token') });
  const untrusted = await host.reelhost(`run --gateway ${url} --token-file wrong -- -i`, SOURCE, 'out/d.mp4');
  expect(untrusted).toMatchObject({ code: 1, err: expect.stringContaining('--ca-file') });

  const run = `run ${flags} --token-file g/internal-token`;
  const long = `${'映'.repeat(83)}xy.mp4`;
  copyFileSync(host.path(SOURCE), host.path(long));
  expect(await host.reelhost(`${run} --preset small-720p`, long, 'out/')).toMatchObject({ code: 0 });
  const misspelt = await host.reelhost(`${run} -- -i ${long} -c:v libx256 out/d.mp4`);
  expect(misspelt).toMatchObject({ code: 1, err: expect.stringContaining('has the encoder libx256') });
  const { out: stuck } = await host.reelhost(`${run} --org nobody --detach -- -i ${long} out/d.mp4`);
  await shows('no runner with ffmpeg is connected for nobody');
  await gateway.kill();
  await shows('the gateway is unavailable: it has not answered since');
  expect((await host.reelhost(`cancel ${stuck}`)).code).toBe(0);
  await until(() => host.hidden().length === 0, LONG_WAIT);

  await host.reelhost('stop --wait');
  const files = readdirSync(host.path('h'), { recursive: true }).map((name) => host.path(`h/${name}`));
  expect(files.filter((file) => statSync(file).isFile() && readFileSync(file).includes(token))).toEqual([]);
  expect(host.hidden()).toEqual([]);
});
