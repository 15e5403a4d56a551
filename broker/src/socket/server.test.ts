import { chmodSync, existsSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createLog } from '@reelhost/daemon';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { socketGuard } from '../guards/socket-guard.js';
import { SocketServer } from './server.js';

const scope = new Scope();
afterEach(() => scope.close());

test('a socket that is shared with chmod gets a twin, by which the owner is known', async () => {
  const path = join(await scope.tempDir('twin'), 's');
  const seen = [];
  const accept = (socket, isForeign) => {
    seen.push(isForeign);
    socket.end();
  };
  const server = new SocketServer(path, 0o600, 8, accept, () => undefined);
  const guard = socketGuard(server, () => true, createLog('broker', 'silent'));
  await server.listen();
  scope.defer('server', () => server.close());
  await server.addTwin();
  expect(existsSync(`${path}.me`)).toBe(false);
  chmodSync(path, 0o660);
  guard.run();
  await expect.poll(() => existsSync(`${path}.me`)).toBe(true);
  for (const each of [path, `${path}.me`]) await new Promise((done) => connect(each).resume().on('close', done));
  expect(seen).toEqual([true, false]);
  server.close();
  expect(existsSync(`${path}.me`)).toBe(false);
});
