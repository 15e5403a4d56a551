/** `reelhost gateway` as people start it. */
import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { reelhostScript, repositoryRoot, requires, Scope, spawnReelhost } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { createAuthority } from './auth/authority.js';

const scope = new Scope();
afterEach(() => scope.close());

test('without configuration: a queue, files and secrets of 0600, and a worker configuration that reelhost accepts', async () => {
  const dir = join(await scope.tempDir('gateway'), 'state');
  const start = async (port: string) => {
    const gateway = spawnReelhost(scope, ['gateway', '--state-dir', dir, '--port', port]);
    return { gateway, url: String((await gateway.event('gateway.ready', { timeoutMs: 20_000 }))['url']) };
  };
  const { gateway, url } = await start('0');
  const secrets = ['internal-token', 'pool-credential'].map((name) => readFileSync(join(dir, name), 'utf8').trim());
  for (const name of ['internal-token', 'pool-credential', 'gateway.sqlite', 'worker.toml']) {
    expect(statSync(join(dir, name)).mode & 0o777, name).toBe(0o600);
  }
  const headers = { authorization: `Bearer ${secrets[0]}` };
  const body = { executionId: 'e', purpose: 'p', jobType: 'video.compile', target: 'CloudPool', orgId: 'o' };
  const job = await fetch(`${url}/internal/v1/jobs`, { method: 'POST', headers, body: JSON.stringify(body) });
  expect(job.status).toBe(201);
  const order = { method: 'POST', headers, body: JSON.stringify({ method: 'PUT', key: 'a/b.txt' }) };
  const put: unknown = await (await fetch(`${url}/internal/v1/files/url`, order)).json();
  const target = String((put as { url: string }).url);
  expect((await fetch(target, { method: 'PUT', body: 'film' })).ok).toBe(true);
  const check = spawnReelhost(scope, ['up', '--check', '--config', join(dir, 'worker.toml')]);
  expect((await check.exited).code).toBe(0);

  // A new version may start beside the old one, with the same queue and the same secrets.
  const second = await start('0');
  const scaling = await fetch(`${second.url}/internal/v1/scaling`, { headers });
  expect(await scaling.json()).toMatchObject({ queued: 1 });
  expect(await gateway.stop()).toEqual({ code: 0, signal: null });
  expect((await fetch(`${second.url}/healthz`)).status).toBe(200);
  const said = [...gateway.stderr.all, ...gateway.stdout.all].join('\n');
  for (const secret of secrets) expect(said).not.toContain(secret);

  const port = new URL(second.url).port;
  const taken = spawnReelhost(scope, ['gateway', '--state-dir', dir, '--port', port]);
  expect((await taken.exited).code).toBe(78);
  expect(taken.stderr.all.join('\n')).toContain('--port');
  const shared = await scope.tempDir('shared');
  chmodSync(shared, 0o777);
  const open = spawnReelhost(scope, ['gateway', '--state-dir', shared, '--port', '0']);
  expect((await open.exited).code).toBe(78);
  const wrong = spawnReelhost(scope, ['gateway', '--port', 'many']);
  expect((await wrong.exited).code).toBe(2);
});

test('other computers are let in with TLS only [RB-NET-04]', async () => {
  const dir = join(await scope.tempDir('gateway'), 'state');
  // The database is missing, so neither gateway gets as far as listening.
  const database = ['--database', `postgres://test@/none?host=${encodeURIComponent(dir)}`];
  const refusal = async (code: number, ...more: string[]) => {
    const gateway = spawnReelhost(scope, ['gateway', '--state-dir', dir, '--host', '0.0.0.0', ...database, ...more]);
    expect((await gateway.exited).code).toBe(code);
    return gateway.stderr.all.join('\n');
  };
  expect(await refusal(78)).toContain('--tls-own');
  // Behind a TLS proxy it passes the check and goes on to its database.
  expect(await refusal(75, '--public-url', 'https://gateway.example.com')).toContain('PostgreSQL: connect ENOENT');
  expect(await refusal(78, '--public-url', 'https://gateway.example.com/reel')).toContain('cannot have a path (/reel)');
});

test('a renewed certificate is served without a restart, and an incomplete renewal changes nothing', async () => {
  const dir = await scope.tempDir('gateway');
  const wait = { timeoutMs: 120_000 };
  const authority = createAuthority('test', 1);
  const [old, renewed] = [authority.issue(['127.0.0.1']), authority.issue(['127.0.0.1'])];
  const [certFile, keyFile] = [join(dir, 'cert.pem'), join(dir, 'key.pem')];
  writeFileSync(certFile, old.cert);
  writeFileSync(keyFile, old.key);
  const tls = ['--tls-cert', certFile, '--tls-key', keyFile];
  const gateway = spawnReelhost(scope, ['gateway', '--state-dir', join(dir, 'state'), '--port', '0', ...tls]);
  const { port } = new URL(String((await gateway.event('gateway.ready', wait))['url']));
  const expectServed = async (cert: string): Promise<void> => {
    const socket = connect({ host: '127.0.0.1', port: Number(port), ca: authority.caPem });
    await once(socket, 'secureConnect');
    const { fingerprint256 } = socket.getPeerCertificate();
    socket.destroy();
    expect(fingerprint256).toBe(new X509Certificate(cert).fingerprint256);
  };

  writeFileSync(certFile, renewed.cert);
  gateway.signal('SIGHUP');
  await gateway.event('certificate.unusable', wait);
  await expectServed(old.cert);
  writeFileSync(keyFile, renewed.key);
  await gateway.event('certificate.loaded', wait);
  await expectServed(renewed.cert);
  expect(await gateway.stop()).toEqual({ code: 0, signal: null });
});

test.runIf(requires('program:systemd-analyze'))(
  "systemd accepts the guide's unit, and its command starts",
  async () => {
    const dir = await scope.tempDir('unit');
    const guide = readFileSync(join(repositoryRoot(), 'docs/guides/gateway.md'), 'utf8');
    const [, unit = ''] = /```ini\n(.*?)```/s.exec(guide) ?? [];
    const [program = '', ...args] = /^ExecStart=(.*)/m.exec(unit)?.[1]?.split(' ') ?? [];
    const file = join(dir, 'reelhost-gateway.service');
    writeFileSync(file, unit.replace(program, `"${process.execPath}" "${reelhostScript()}"`));
    const { status, stderr } = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
    expect({ status, about: stderr.match(/.*reelhost-gateway.*/g) }).toEqual({ status: 0, about: null });
    const gateway = spawnReelhost(scope, [...args, '--host', '127.0.0.1', '--port', '0'], {
      env: { REELHOST_HOME: dir },
    });
    expect((await gateway.event('gateway.ready', { timeoutMs: 120_000 }))['url']).toMatch(/^https:/);
    expect(await gateway.stop()).toEqual({ code: 0, signal: null });
  },
);
