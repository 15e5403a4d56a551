/** Invitations and `join` between real processes on this computer. fixtures/e2e/fleet/joining.long.test.ts has the rest, with TLS. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { NO_DNS, refusingPort, Scope, spawnReelhost, until } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { children, dir, REELHOST, reelhost } from '../../tests/host.js';
import { hasPython, WINDOW } from '../../tests/window.js';

const refusing = await refusingPort();
const scope = new Scope();
afterEach(() => scope.close());

it('--replace does not need the CA file of the configuration that it replaces', async () => {
  const gateway = spawnReelhost(scope, ['gateway', '--port', '0'], { env: { REELHOST_HOME: join(dir, 'home') } });
  const url = String((await gateway.event('gateway.ready', { timeoutMs: 30_000 }))['url']);
  const config = join(dir, 'old.toml');
  const bridge = `gateway = "${url.replace('http', 'ws')}"\ndevice_id = "old"\ndevice_key = "old.pem"`;
  writeFileSync(config, `[bridge]\n${bridge}\nca_file = "removed.pem"\n`, { mode: 0o600 });
  const { joinCode } = JSON.parse(reelhost('gateway', 'invite', '--json').out);
  const { out } = reelhost('join', url, joinCode, '--config', config, '--replace', '--no-start', '--json');
  expect(JSON.parse(out)).toMatchObject({ schema: 'reelhost.join/1', config });
}, 120_000);

it('completes a [bridge] that has only settings, and spends no invitation on a mistake in it', async () => {
  const gateway = spawnReelhost(scope, ['gateway', '--port', '0'], { env: { REELHOST_HOME: join(dir, 'home') } });
  const url = String((await gateway.event('gateway.ready', { timeoutMs: 30_000 }))['url']);
  const { joinCode } = JSON.parse(reelhost('gateway', 'invite', '--json').out);
  const config = join(dir, 'settings.toml');
  const joinWith = (settings: string) => {
    writeFileSync(config, `[bridge]\n${settings}\n`, { mode: 0o600 });
    return reelhost('join', url, joinCode, '--config', config, '--no-start');
  };
  expect(joinWith('slots = "many"')).toMatchObject({ code: 78, err: expect.stringContaining('slots') });
  expect(joinWith('slots = 4\nlabels = ["speed=fast"]')).toMatchObject({ code: 0 });
  expect(readFileSync(config, 'utf8').split('\n')).toEqual(
    expect.arrayContaining([
      'slots = 4',
      'labels = ["speed=fast"]',
      'standby = true',
      expect.stringMatching(/^gateway =/),
    ]),
  );
}, 120_000);

it('the same join line works again after a lost answer, but only for this host', async () => {
  const home = (name: string) => ({ env: { REELHOST_HOME: join(dir, name) } });
  const gateway = spawnReelhost(scope, ['gateway', '--port', '0'], home('home'));
  const url = String((await gateway.event('gateway.ready', { timeoutMs: 30_000 }))['url']);
  const { code, out, err } = reelhost('gateway', 'invite');
  expect({ code, err }).toEqual({ code: 0, err: expect.stringContaining('--tls-own') });
  const [, typed = ''] = /reelhost join \S+ (\S+)/.exec(out) ?? [];

  expect(reelhost('join', url)).toMatchObject({ code: 2, err: expect.stringContaining('needs a code') });

  // The gateway pairs the host, and nobody hears its answer.
  const deaf = createServer(async (request, response) => {
    const init = { method: 'POST', body: request, duplex: 'half' } as unknown as RequestInit;
    const reply = await fetch(`${url}${request.url}`, init);
    if (reply.ok) response.destroy();
    else response.writeHead(reply.status).end(await reply.text());
  }).listen(0, '127.0.0.1');
  scope.defer('deaf', () => void deaf.close());
  await new Promise((resolve) => deaf.once('listening', resolve));
  const words = [...typed.toLowerCase().split('-'), '--no-start', '--name', 'edit-3'];
  const first = spawnReelhost(
    scope,
    ['join', `http://127.0.0.1:${(deaf.address() as AddressInfo).port}`, ...words],
    home('home'),
  );
  expect(await first.exited).toEqual({ code: 69, signal: null });
  expect(first.stderr.all.join('\n')).toContain('run the same command again');

  const second = reelhost('join', url, ...words, '--json');
  expect({ code: second.code, answer: JSON.parse(second.out) }).toMatchObject({
    code: 0,
    answer: { orgId: 'default', keyFile: join(dir, 'home/config/device.pem') },
  });
  expect(reelhost('up', '--check').code).toBe(0);
  const other = spawnReelhost(scope, ['join', url, ...words], home('other'));
  expect(await other.exited).toEqual({ code: 77, signal: null });
  expect(other.stderr.all.join('\n')).toContain('another host has used this invitation');
  const { devices } = JSON.parse(reelhost('gateway', 'devices', '--json').out) as { devices: object[] };
  expect(devices).toMatchObject([{ name: 'edit-3', deviceId: JSON.parse(second.out).deviceId, connected: false }]);

  const moved = reelhost('join', `http://127.0.0.1:${refusing}`, ...words);
  expect(moved).toMatchObject({ code: 2, err: expect.stringContaining(`set gateway = "ws://127.0.0.1:${refusing}"`) });

  const advice = `reelhost gateway revoke ${JSON.parse(second.out).deviceId}`;
  expect(reelhost('leave')).toMatchObject({ code: 0, out: expect.stringContaining(advice) });
  expect(reelhost('up', '--check')).toMatchObject({ code: 0, out: expect.not.stringContaining('bridge') });
});

it.runIf(hasPython)('on a terminal, asks before it uses a gateway outside the domain of a platform', async () => {
  const { file: keyFile, publicKey } = JSON.parse(reelhost('device', 'init', '--json').out);
  const platform = `https://127.0.0.1:${refusing}`;
  const approval = { deviceId: 'd-1', organizationId: 'o-1', gatewayUrl: 'wss://runner.other.test/v1/connect' };
  const record = { schema: 'reelhost.pairing/1', platform, keyFile, publicKey, approval };
  writeFileSync(join(dir, `home/config/pairing-127.0.0.1_${refusing}.json`), JSON.stringify(record));
  const answer = async (keys: string) => {
    const window = spawn('python3', ['-c', WINDOW, process.execPath, REELHOST, 'join', platform, '--no-start'], {
      env: { ...process.env, ...NO_DNS, REELHOST_HOME: join(dir, 'home'), ROWS: '24' },
    });
    children.push(window);
    let shown = '';
    window.stdout.on('data', (text) => {
      shown += text;
    });
    await until(() => shown.includes('[y/N]'), { timeoutMs: 30_000 });
    expect(shown).toContain('runner.other.test');
    window.stdin.write(keys);
    const [code] = await once(window, 'exit');
    return { code, isWritten: existsSync(join(dir, 'home/config/config.toml')) };
  };
  expect(await answer('\r')).toEqual({ code: 77, isWritten: false });
  expect(await answer('\u0003')).toEqual({ code: 77, isWritten: false });
  expect(await answer('y\r')).toEqual({ code: 0, isWritten: true });
});

it.each([
  // A spelling of 127.0.0.1 that the rule takes for another host.
  [['join', `http://[::ffff:7f00:1]:${refusing}`, 'K7WM2QXR'], 2, `use https://[::ffff:7f00:1]:${refusing}`],
  [['join', `ftp://127.0.0.1:${refusing}`, 'K7WM2QXR'], 2, 'write it like https://'],
  [['join', `http://[::ffff:7f00:1]:${refusing}`], 2, 'not encrypted'],
  [['join', `https://127.0.0.1:${refusing}`], 69, 'add the code'],
  [['join', `https://127.0.0.1:${refusing}`, '--allow-store', 'minio.lan/bucket'], 2, '--allow-store is a name'],
  [['join', `https://127.0.0.1:${refusing}`, '--name', 'é'.repeat(101)], 2, '1 to 200 bytes'],
  [['leave'], 77, 'not paired'],
  [['gateway', 'invite'], 3, 'reelhost gateway'],
  [['gateway', 'invit'], 2, 'invite'],
])('command %# is refused, and says what to do', (words, code, advice) => {
  expect(reelhost(...words)).toMatchObject({ code, err: expect.stringContaining(advice) });
});
