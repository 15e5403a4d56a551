/** Calls between replicas, over real connections. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { type Authority, createAuthority } from '../auth/authority.js';
import { Peers } from './peers.js';

const tokenKey = randomBytes(32);
const [own, foreign] = [createAuthority('own', 1), createAuthority('foreign', 1)];

async function listen(server: net.Server, scheme: string): Promise<{ address: string; sockets: net.Socket[] }> {
  const sockets: net.Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { address: `${scheme}://127.0.0.1:${(server.address() as net.AddressInfo).port}`, sockets };
}

function replica(authority?: Authority): ReturnType<typeof listen> {
  const peers = new Peers({ instance: 'other', tokenKey }, 'token');
  const answer: http.RequestListener = (request, response) =>
    void peers.answer(request, response).then(() => response.setHeader('content-length', 2).end('ok'));
  if (authority === undefined) return listen(http.createServer(answer), 'http');
  return listen(https.createServer(authority.issue(['127.0.0.1']), answer), 'https');
}

function caller(ownCa: string | undefined) {
  const log = vi.fn();
  const peers = new Peers({ instance: 'this', tokenKey }, 'token', log, ownCa);
  const call = async (address: string, signal = new AbortController().signal): Promise<string> =>
    await (await peers.call({ instance: 'other', address }, '/runners', { signal })).text();
  return { call, log };
}

test('trusts the own CA, and reuses its connections', async () => {
  const [{ address, sockets }, { call }] = [await replica(own), caller(own.caPem)];
  for (let calls = 0; calls < 20; calls += 1) expect(await call(address)).toBe('ok');
  expect(sockets.length).toBeLessThan(10);
});

test.each([
  ['with', own.caPem],
  ['without', undefined],
])('%s an own CA, logs once for each outage why a replica cannot be reached', async (_way, ca) => {
  const [{ address }, plain, { call, log }] = [await replica(foreign), await replica(), caller(ca)];
  const line = [
    'warn',
    'replica.unreachable',
    { instance: 'other', address, reason: expect.stringMatching(/certificate/) },
  ];
  await expect(call(address, AbortSignal.abort())).rejects.toThrow();
  for (let calls = 0; calls < 3; calls += 1) await expect(call(address)).rejects.toThrow();
  expect(log.mock.calls).toEqual([line]);
  expect(await call(plain.address)).toBe('ok');
  await expect(call(address)).rejects.toThrow();
  expect(log.mock.calls).toEqual([line, line]);
});

test('gives up a replica that does not finish its handshake', async () => {
  const server = net.createServer();
  const { address } = await listen(server, 'https');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const called = caller(own.caPem).call(address);
  await once(server, 'connection');
  vi.advanceTimersByTime(10_000);
  await expect(called).rejects.toThrow('timed out');
});
