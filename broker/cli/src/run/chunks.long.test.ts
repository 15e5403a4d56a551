/** `--chunk` and `--gateway` as a user types them, with the sandbox, a real gateway and its private CA. */
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { requires, Scope, spawnReelhost, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ChunkHost, PATIENT } from '../../tests/chunk-host.js';

const withFfmpeg = it.runIf(requires('system-ffmpeg'));
const host = new ChunkHost();
const scope = new Scope();
const SOURCE = "inbox/it's 50%[a].mp4";

beforeAll(() => {
  mkdirSync(host.path('inbox'));
  host.makeVideo(SOURCE, 3);
});
afterAll(() => scope.close().finally(() => host.close()));

withFfmpeg('encodes a preset and a watched file in chunks, frame for frame', async () => {
  const { out } = await host.reelhost('run --json --chunk 1s --preset web-1080p', SOURCE, 'inbox/../out/a: 1%.mp4');
  expect(JSON.parse(out)).toMatchObject({ state: 'done', chunks: 3 });
  expect(await host.differences(SOURCE, 'out/a: 1%.mp4')).toEqual([]);
  const watched = await host.reelhost(
    'watch inbox --out out --once --settle 100ms --chunk 1s -- -i {in} -c:v libx264 {out}.mov',
  );
  expect(watched).toMatchObject({ code: 0, out: expect.not.stringContaining('one piece') });
  expect(await host.differences(SOURCE, "out/it's 50%[a].mov")).toEqual([]);
  expect(host.hidden()).toEqual([]);
});

withFfmpeg('encodes in chunks from and to names of 255 bytes', async () => {
  const name = `${'é'.repeat(125)}x.mp4`;
  copyFileSync(host.path(SOURCE), host.path(name));
  const { out } = await host.reelhost('run --json --chunk 1s -- -i', name, `out/${name}`);
  expect(JSON.parse(out)).toMatchObject({ state: 'done', chunks: 3, outputs: [{ path: host.path(`out/${name}`) }] });
});

withFfmpeg('says once why a command runs in one piece', async () => {
  const { code, err } = await host.reelhost(
    'run --chunk 1s -- -v error -i',
    SOURCE,
    ...'-c:v libx264 -vf reverse out/b.mp4'.split(' '),
  );
  expect({ code, err }).toEqual({
    code: 0,
    err: expect.stringMatching(/^note: encoding in one piece: .*reverse.*\n$/),
  });
});

withFfmpeg('plans chunks for a preset only over ten minutes', async () => {
  host.ffmpeg(...'-f lavfi -i color=s=32x32:r=1:d=660 -c:v libx264 -g 10 long.mp4'.split(' '));
  const plan = async (...words: string[]): Promise<string> =>
    (await host.reelhost('run --dry-run --preset web-1080p', ...words)).out;
  expect(await plan('long.mp4')).toContain('would encode in 11 chunks');
  for (const text of [await plan('--chunk', 'off', 'long.mp4'), await plan(SOURCE)])
    expect(text.match(/would \w+/g)).toEqual(['would write']);
});

withFfmpeg(
  'encodes on the fleet, says why it waits, keeps the chunks until the delivery, and leaves the token in no file',
  async () => {
    const env = { REELHOST_HOME: host.path('r') };
    const gateway = spawnReelhost(
      scope,
      ['gateway', '--port', '0', '--tls-own', '--public-host', '127.0.0.1', '--state-dir', host.path('g')],
      { env },
    );
    const url = String((await gateway.event('gateway.ready', PATIENT))['url']);
    const fleet = `--gateway ${url} --ca-file g/authority.pem`;
    const token = readFileSync(host.path('g/internal-token'), 'utf8').trim();
    host.env['REELHOST_TOKEN'] = token;
    const shows = (text: string) => until(async () => (await host.reelhost('status')).out.includes(text), PATIENT);
    const { out: id } = await host.reelhost(`run ${fleet} --detach --chunk 1s --preset web-1080p`, SOURCE, 'out/c.mp4');
    await shows('waiting for the fleet: no runner');
    // The delivery needs this name.
    const obstacle = host.path(`out/.reelhost-${id.slice(0, 8)}.mp4`);
    mkdirSync(obstacle);
    spawnReelhost(scope, ['up', '--config', host.path('g/worker.toml')], { env });
    expect((await host.reelhost(`wait ${id}`)).code).toBe(1);
    rmdirSync(obstacle);
    const { out } = await host.reelhost(`retry --wait --json ${id}`);
    const notices = [{ code: 'resumed', message: 'resumed with 3 of 3 chunks finished' }];
    expect(JSON.parse(out)).toMatchObject({ state: 'done', result: { chunks: 3, notices } });
    expect(await host.differences(SOURCE, 'out/c.mp4')).toEqual([]);

    const watch = `watch inbox --out out --once --settle 100ms ${fleet} --token-file g/internal-token -- -i {in} {out}.mp4`;
    expect(await host.reelhost(watch)).toMatchObject({ code: 0 });
    expect(await host.differences(SOURCE, "out/it's 50%[a].mp4")).toEqual([]);

    writeFileSync(host.path('wrong'), 'not-the-token');
    const refused = await host.reelhost(`run ${fleet} --token-file wrong -- -i`, SOURCE, 'out/d.mp4');
    expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('does not accept the token') });
    const untrusted = await host.reelhost(`run --gateway ${url} --token-file wrong -- -i`, SOURCE, 'out/d.mp4');
    expect(untrusted).toMatchObject({ code: 1, err: expect.stringContaining('--ca-file') });

    const run = `run ${fleet} --token-file g/internal-token`;
    const long = `${'映'.repeat(83)}xy.mp4`;
    copyFileSync(host.path(SOURCE), host.path(long));
    expect(await host.reelhost(`${run} --preset small-720p`, long, 'out/')).toMatchObject({ code: 0 });
    const misspelt = await host.reelhost(`${run} -- -i out/c.mp4 -c:v libx256 out/d.mp4`);
    expect(misspelt).toMatchObject({ code: 1, err: expect.stringContaining('has the encoder libx256') });
    const { out: stuck } = await host.reelhost(`${run} --org nobody --detach -- -i out/c.mp4 out/d.mp4`);
    await shows('no runner with ffmpeg is connected for nobody');
    await gateway.kill();
    await shows('waiting for the fleet: the gateway is unavailable');
    expect((await host.reelhost(`cancel ${stuck}`)).code).toBe(0);
    await until(() => host.hidden().length === 0, PATIENT);

    await host.reelhost('stop');
    const files = readdirSync(host.path('h'), { recursive: true }).map((name) => host.path(`h/${name}`));
    expect(files.filter((file) => statSync(file).isFile() && readFileSync(file).includes(token))).toEqual([]);
    expect(host.hidden()).toEqual([]);
  },
);
