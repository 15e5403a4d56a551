import { chmodSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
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

async function sharedServer() {
  const path = join(await scope.tempDir('twin'), 's');
  const ignore = () => undefined;
  const server = new SocketServer(path, 0o660, 8, ignore, ignore);
  scope.defer('server', () => server.close());
  return { server, path, twin: `${path}.me` };
}

test('the twin of a shared socket is private, also when it is bound again after its removal', async () => {
  const { server, path, twin } = await sharedServer();
  const modes = () => [path, twin].map((each) => statSync(each).mode & 0o777);
  await server.listen();
  expect(modes()).toEqual([0o660, 0o600]);
  rmSync(twin);
  expect(server.inPlace).toBe(false);
  expect(await server.restore()).toBe(true);
  expect(modes()).toEqual([0o660, 0o600]);
});

test('a file in the place of the twin stays, and the shared socket does not open without its twin', async () => {
  const { server, path, twin } = await sharedServer();
  writeFileSync(twin, 'mine');
  await expect(server.listen()).rejects.toThrow('is not a socket');
  expect([readFileSync(twin, 'utf8'), existsSync(path)]).toEqual(['mine', false]);
});
