import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { expect } from 'vitest';
import { eventually, test } from '../../../tests/owner.js';
import { isIdle } from './host-idle.js';

/** An executor with two clients that it never closes: one on its own socket, and one on the host's. */
const EXECUTOR = `import { writeFileSync } from 'node:fs';
import { BrokerClient, createExecutor } from '${repositoryRoot()}/sdk/typescript/dist/index.js';
await BrokerClient.connect();
await BrokerClient.connect({ socketPath: process.argv[2] });
writeFileSync(process.argv[3], '');
await createExecutor({ tasks: { nothing: () => null } }).run();
`;

test('a host on demand is busy while a client from outside is connected, and for no other client', async ({
  owner,
}) => {
  const { socket: socketPath } = owner.places;
  const connected = join(owner.dir, 'connected');
  owner.write('executor.mjs', EXECUTOR);
  const command = [process.execPath, join(owner.dir, 'executor.mjs'), socketPath, connected];
  owner.configure(`[[executor]]\nname = "own"\ncommand = ${JSON.stringify(command)}\n`);
  const jobId = await owner.ok('submit', 'nothing');
  await owner.ended(jobId);
  expect(existsSync(connected)).toBe(true);
  const { pid } = (await owner.status()).up;
  const inside = [{ fromJob: jobId }, { software: 'reelhost top' }, { software: 'reelhost-executor-offers/1' }];
  const clients = await Promise.all(inside.map((options) => BrokerClient.connect({ socketPath, ...options })));
  try {
    await eventually(async () => expect(await isIdle(socketPath, pid)).toBe(true));
    const notebook = await BrokerClient.connect({ socketPath, software: 'reelhost-notebook/1' });
    clients.push(notebook);
    expect(await isIdle(socketPath, pid)).toBe(false);
    expect((await notebook.inspect('stats')).data).toMatchObject({
      client_pids: expect.arrayContaining([process.pid]),
    });
    await notebook.close();
    await eventually(async () => expect(await isIdle(socketPath, pid)).toBe(true));
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
});
