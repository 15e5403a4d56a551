/** The client's reads against a broker of 0.16.0, which lacks `read_output` and ignores the filter `queue`. */
import { join } from 'node:path';
import { ScriptedBroker } from '@reelhost/conformance';
import { Scope } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished } from 'vitest';
import { BrokerClient } from './index.js';

it('explains why there is no output, and still lists one queue', async () => {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const socketPath = join(await scope.tempDir('old'), 's');
  const broker = scope.use(await ScriptedBroker.listen(socketPath));
  const connecting = BrokerClient.connect({ socketPath, onEvent: () => undefined });
  const peer = await broker.peer(0);
  await peer.greet();
  const client = scope.use(await connecting);
  const answer = async (type: string, reply: object) =>
    peer.send({ version: 1, request_id: (await peer.take(type)).request_id, ...reply });

  const first = client.attach('1'.repeat(32)).output()[Symbol.asyncIterator]().next();
  const failure = expect(first).rejects.toMatchObject({ code: 'not_supported', message: /upgrade it/ });
  await answer('read_output', { type: 'error', error: { code: 'unknown_message' } });
  await failure;

  const page = client.jobs({ queue: 'x' });
  await answer('inspect', { type: 'inspected', data: [{ queue: 'y' }, { queue: 'x' }], next_cursor: '7' });
  expect(await page).toMatchObject({ jobs: [{ queue: 'x' }], nextCursor: '7' });
});
