/** The source cache of a workspace session, in a real container engine. */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import { requires, Scope, spawnReelhost, until } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, expect, it } from 'vitest';
import { ENGINE, removeSessions, testImage } from './box/box.test-kit.js';
import { TASK } from './compose.js';

const MIB = 1024 ** 2;
const scope = new Scope();
afterAll(() => scope.close());

it.runIf(requires('container-engine', 'mount'))(
  'stage and hydrate use it, a workspace cannot alter it, and it leaves the reserve of workspaces free',
  async () => {
    const body = randomBytes(9 * MIB);
    const sha256 = createHash('sha256').update(body).digest('hex');
    const responses = [];
    const store = createServer(({ url, headers }, response) => {
      responses.push(response);
      if (url === '/slow') return;
      if (headers['if-none-match'] === '"1"') response.writeHead(304).end();
      else response.writeHead(200, { etag: '"1"' }).end(body);
    });
    await once(store.listen(0, '127.0.0.1'), 'listening');
    scope.defer('store', () => store.close().closeAllConnections());
    const origin = `http://127.0.0.1:${store.address().port}`;

    const disk = await scope.tempDir('disk');
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=128m,mode=700', 'tmpfs', disk]);
    scope.defer('disk', () => void execFileSync('umount', ['-l', disk]));
    const [socketPath, stateDir] = [join(disk, 's'), join(disk, 'state')];
    const cache = new SourceCacheFolder(stateDir);
    scope.defer('workspaces', () => removeSessions(disk));
    const broker = ['broker', '--socket', socketPath, '--state-dir', stateDir, '--limit', 'host_reserve_bytes=0'];
    await spawnReelhost(scope, broker).event('broker.ready', { timeoutMs: 60_000 });
    const executor = spawnReelhost(scope, [
      ...['executor', 'remotion', '--socket', socketPath, '--engine', ENGINE, '--image', await testImage()],
      ...['--allow-store', origin, '--disk-reserve-bytes', String(64 * MIB)],
    ]);
    scope.defer('executor', () => executor.stop(60_000));
    await executor.event('executor.ready', { timeoutMs: 60_000 });
    const client = scope.use(await BrokerClient.connect({ socketPath }));
    const place = { sessionId: randomUUID(), task: TASK };
    const { dir } = await client.openSession(place);
    const op = async (name, args) => {
      const job = await client.enqueue({ ...place, timeoutMs: 120_000, args: { op: name, args, session: { dir } } });
      const { result, error } = await job.outcome;
      return result ?? error;
    };

    const url = `${origin}/clip`;
    for (const path of ['a', 'b']) {
      expect(await op('stage', { url, path })).toEqual({ bytes: body.length, sha256 });
      await op('writeFile', { path, content: 'changed' });
    }
    const manifest = [{ url, path: 'a', sha256 }];
    expect(await op('hydrate', { manifest })).toEqual({ restored: 1, skipped: 0 });
    expect(await op('hydrate', { manifest })).toEqual({ restored: 0, skipped: 1 });
    expect(responses.map(({ statusCode }) => statusCode)).toEqual([200, 304, 304]);

    // The filler stands for a workspace on this disk. It stays far above the broker's reserve.
    const running = op('stage', { url: `${origin}/slow`, path: 'c' });
    await until(() => responses.length === 4);
    expect(cache.usage().objects).toBe(1);
    writeFileSync(join(disk, 'filler'), Buffer.alloc(48 * MIB));
    await until(() => cache.usage().objects === 0);
    responses[3].end('c');
    expect(await running).toMatchObject({ bytes: 1 });
  },
  180_000,
);
