import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { BrokerHome, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { BrokerClient, createExecutor } from './index.js';

const scope = new Scope();
afterEach(() => scope.close());

test('a change that arrives in one read with the first list is not lost', async () => {
  const home = scope.use(new BrokerHome());
  await home.start();
  const executor = createExecutor({ socketPath: home.socket, tasks: { late: () => null }, onEvent: () => undefined });
  scope.defer('executor', () => executor.stop());

  // Holds the empty list back until the executor's registration follows it.
  const proxy = createServer((near) => {
    const far = connect(home.socket);
    near.pipe(far);
    for (const side of [near, far]) side.on('error', () => undefined).on('close', () => near.destroy());
    far.on('data', (bytes) => {
      if (bytes.includes('"type":"registry"')) {
        near.cork();
        void executor.start();
      }
      near.write(bytes);
      if (bytes.includes('"late"')) near.uncork();
    });
  });
  const socketPath = join(await scope.tempDir('registry'), 's');
  await new Promise<void>((resolve) => proxy.listen(socketPath, resolve));
  scope.defer('proxy', () => void proxy.close());
  const client = await BrokerClient.connect({ socketPath });
  scope.defer('client', () => client.close());

  const latest = async () => (await client.watchRegistry()[Symbol.asyncIterator]().next()).value;
  await latest();
  await client.inspect('stats');
  expect(await latest()).toMatchObject([{ tasks: { late: {} } }]);
});
