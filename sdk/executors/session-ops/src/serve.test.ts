/** What the owner of a host reads in the log of a session executor. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { BrokerHome, Scope, spawnDaemon } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterEach, expect, it } from 'vitest';

const scope = new Scope();
afterEach(() => scope.close());

it('the message about a refused store names it, without the signed query', async () => {
  const store = createServer();
  await once(store.listen(0, '127.0.0.1'), 'listening');
  scope.defer('store', () => void store.close());
  const address = `127.0.0.1:${(store.address() as AddressInfo).port}`;
  const home = scope.use(new BrokerHome());
  await home.start();
  const script = fileURLToPath(new URL('../examples/gzip.mjs', import.meta.url));
  const executor = spawnDaemon(scope, { name: 'gzip', script, args: ['--socket', home.socket] });
  await executor.event('executor.ready', { timeoutMs: 30_000 });
  const client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
  const session = { sessionId: 's', task: 'example.files.v1' };
  const { dir } = await client.openSession(session);
  const args = { op: 'stage', args: { url: `http://${address}/clip?signature=secret`, path: 'a' }, session: { dir } };
  await (await client.enqueue({ ...session, timeoutMs: 30_000, args })).outcome;

  // `reelhost logs` and a terminal show the message alone.
  const { msg } = await executor.event('store.refused');
  expect(msg).toContain(address);
  expect(msg).not.toContain('secret');
}, 60_000);
