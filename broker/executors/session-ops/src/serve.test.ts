/** What the owner of a host reads in the log of a session executor. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BrokerHome, Scope, spawnDaemon } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterEach, expect, it } from 'vitest';

const scope = new Scope();
afterEach(() => scope.close());

/** An executor with an open session, and a store that only `isAllowed` lets it reach. */
async function startSession(isAllowed: boolean, answer?: RequestListener) {
  const store = createServer(answer);
  await once(store.listen(0, '127.0.0.1'), 'listening');
  scope.defer('store', () => void store.close());
  const address = `127.0.0.1:${(store.address() as AddressInfo).port}`;
  const home = scope.use(new BrokerHome());
  await home.start();
  const script = fileURLToPath(new URL('../examples/gzip.mjs', import.meta.url));
  const flags = isAllowed ? ['--allow-store', `http://${address}`] : [];
  const executor = spawnDaemon(scope, { name: 'gzip', script, args: ['--socket', home.socket, ...flags] });
  await executor.event('executor.ready', { timeoutMs: 30_000 });
  const client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
  const session = { sessionId: 's', task: 'example.files.v1' };
  const { dir } = await client.openSession(session);
  const runOp = async (op: string, args: Record<string, string>): Promise<void> => {
    const order = { op, args, jobId: 'of-the-gateway', session: { dir } };
    await (await client.enqueue({ ...session, timeoutMs: 30_000, args: order })).outcome;
  };
  return { address, executor, dir, runOp };
}

it('the message about a refused store names it, without the signed query', async () => {
  const { address, executor, runOp } = await startSession(false);
  await runOp('stage', { url: `http://${address}/clip?signature=secret`, path: 'a' });

  // `reelhost logs` and a terminal show the message alone.
  const { msg } = await executor.event('store.refused');
  expect(msg).toContain(address);
  expect(msg).not.toContain('secret');
}, 60_000);

it("an upload that begins again is logged under the gateway's job", async () => {
  const statuses = [520, 200];
  const { address, executor, dir, runOp } = await startSession(true, (request, response) =>
    request.resume().on('end', () => response.writeHead(statuses.shift() ?? 500).end()),
  );
  await writeFile(join(dir, 'out'), 'video');
  await runOp('publish', { putUrl: `http://${address}/out?signature=secret`, path: 'out' });

  expect(await executor.event('job.log')).toMatchObject({
    level: 40,
    jobId: 'of-the-gateway',
    msg: `the upload begins again: the store answered 520: http://${address}/out`,
  });
}, 60_000);
