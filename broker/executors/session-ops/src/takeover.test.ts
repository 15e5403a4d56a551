/** An executor is killed in the middle of a download, and another one goes on with its session. */
import { once } from 'node:events';
import { readdirSync, statSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BrokerHome, Scope, spawnDaemon, until } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterEach, expect, it } from 'vitest';

const scope = new Scope();
afterEach(() => scope.close());

it('the next op of any kind removes the partial download, and keeps the file that it would have replaced', async () => {
  const store = createServer((request, response) => {
    if (request.url === '/whole') response.end('old');
    else response.writeHead(200, { 'content-length': 64 << 20 }).write(Buffer.alloc(16 << 20));
  });
  await once(store.listen(0, '127.0.0.1'), 'listening');
  scope.defer('store', () => store.close().closeAllConnections());
  const origin = `http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  const home = scope.use(new BrokerHome());
  await home.start(['--state-dir', join(home.directory, 'Jürgen')]);
  const script = fileURLToPath(new URL('../examples/gzip.mjs', import.meta.url));
  const start = (name: string) =>
    spawnDaemon(scope, { name, script, args: ['--socket', home.socket, '--allow-store', origin] });
  const first = start('first');
  await first.event('executor.ready', { timeoutMs: 30_000 });
  const client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
  const session = { sessionId: 's', task: 'example.files.v1' };
  const { dir } = await client.openSession(session);
  const op = async (name: string, url = '') =>
    (
      await client.enqueue({
        ...session,
        timeoutMs: 60_000,
        args: { op: name, args: { url, path: 'März/clip' }, session: { dir } },
      })
    ).outcome;
  const files = () => (readdirSync(dir, { recursive: true }) as string[]).sort();
  const hasPartial = () => files().some((name) => name.includes('/.part-') && statSync(join(dir, name)).size > 0);

  await op('stage', `${origin}/whole`);
  expect(files()).toEqual(['März', 'März/clip']);
  const interrupted = op('stage', `${origin}/stalls`);
  await until(hasPartial, { what: 'a partial download', timeoutMs: 30_000 });
  await first.kill();
  start('second');
  expect(await interrupted).toMatchObject({ error: { type: 'executor_lost' } });
  expect(hasPartial()).toBe(true);

  expect(await op('read')).toMatchObject({ result: { content: 'old' } });
  expect(files()).toEqual(['März', 'März/clip']);
}, 90_000);
