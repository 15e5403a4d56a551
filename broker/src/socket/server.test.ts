import { chmodSync, existsSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { socketGuard } from '../guards/socket-guard.js';
import { SocketServer } from './server.js';

/** The kernel's clock for files is this coarse at most. */
const CTIME_STEP_MS = 20;
const STRANGER = process.geteuid() + 1;
const scope = new Scope();
afterEach(() => scope.close());

async function privateServer() {
  const path = join(await scope.tempDir('twin'), 's');
  const doubts = [];
  const tests = [];
  const accept = (socket, foreignTest) => {
    doubts.push(foreignTest?.(STRANGER) === true);
    tests.push(foreignTest);
    socket.destroy();
  };
  const server = new SocketServer(path, 0o600, 8, accept, () => undefined);
  await server.listen();
  scope.defer('server', () => server.close());
  return { server, path, doubts, tests };
}

const visit = (path) => new Promise((done) => connect(path).resume().on('close', done));

test("sharing a socket with chmod creates the owner's socket, on which the owner needs no lookup", async () => {
  const { server, path, doubts } = await privateServer();
  await server.followMode();
  await visit(path);
  expect(existsSync(`${path}.me`)).toBe(false);
  chmodSync(path, 0o660);
  socketGuard(server, () => true, createLog('broker', 'silent')).run();
  await expect.poll(() => existsSync(`${path}.me`)).toBe(true);
  for (const each of [path, `${path}.me`]) await visit(each);
  expect(doubts).toEqual([false, true, false]);
  server.close();
  expect(existsSync(`${path}.me`)).toBe(false);
});

test('connections that were made while the socket was shared need a lookup even after it is private', async () => {
  const { server, path, doubts } = await privateServer();
  const boundAt = statSync(path).ctimeMs;
  await expect.poll(() => Date.now()).toBeGreaterThan(boundAt + CTIME_STEP_MS);
  // All of this happens before the server's next turn.
  chmodSync(path, 0o660);
  const visits = Array.from({ length: 6 }, () => visit(path));
  chmodSync(path, 0o600);
  await server.followMode();
  await Promise.all(visits);
  expect(doubts).toEqual(Array(6).fill(true));
  await expect.poll(() => visit(path).then(() => doubts.at(-1))).toBe(false);
});

test('a chmod that shares nothing demotes neither root nor a peer whose lookup fails', async () => {
  const { path, tests } = await privateServer();
  const boundAt = statSync(path).ctimeMs;
  await expect.poll(() => Date.now()).toBeGreaterThan(boundAt + CTIME_STEP_MS);
  chmodSync(path, 0o600);
  await visit(path);
  expect([process.geteuid(), 0, undefined, STRANGER].map(tests[0])).toEqual([false, false, false, true]);
});

test("a private file at the path of a shared socket does not make that socket's peers trusted", async () => {
  const { server, path, tests } = await privateServer();
  chmodSync(path, 0o660);
  await server.followMode();
  renameSync(path, `${path}2`);
  writeFileSync(path, '', { mode: 0o600 });
  for (let count = 0; count < 5; count++) await visit(`${path}2`);
  expect(tests.map((isForeign) => isForeign?.(STRANGER) && isForeign(undefined))).toEqual(Array(5).fill(true));
});

async function sharedServer() {
  const path = join(await scope.tempDir('twin'), 's');
  const ignore = () => undefined;
  const server = new SocketServer(path, 0o660, 8, ignore, ignore);
  scope.defer('server', () => server.close());
  return { server, path, twin: `${path}.me` };
}

test("the owner's socket is private, also when it is bound again after its removal", async () => {
  const { server, path, twin } = await sharedServer();
  const modes = () => [path, twin].map((each) => statSync(each).mode & 0o777);
  await server.listen();
  expect(modes()).toEqual([0o660, 0o600]);
  rmSync(twin);
  expect(server.inPlace).toBe(false);
  expect(await server.restore()).toBe(true);
  expect(modes()).toEqual([0o660, 0o600]);
});

test("a file at the path of the owner's socket stays, and the shared socket then does not open", async () => {
  const { server, path, twin } = await sharedServer();
  writeFileSync(twin, 'mine');
  await expect(server.listen()).rejects.toThrow('is not a socket');
  expect([readFileSync(twin, 'utf8'), existsSync(path)]).toEqual(['mine', false]);
});
