/** Plain requests beside the WebSocket, over real sockets. fixtures/bencher has one through TLS and a proxy. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { afterEach, expect, test, vi } from 'vitest';
import { WebSocketServer } from 'ws';
import { httpGet } from './http-get.js';
import { SocketLink } from './socket-link.js';

const cleanups = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

async function serve(handle) {
  const http = createServer(handle);
  await once(http.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => http.close().closeAllConnections());
  const url = new URL(`ws://127.0.0.1:${http.address().port}/prefix/channel`);
  return { http, server: { url, ca: undefined, environment: {} } };
}

test.each([
  ['HTTP 302', (response) => response.writeHead(302, { location: '/other' }).end()],
  ['an answer of more than 65536 bytes', (response) => response.end('x'.repeat(65_537))],
  ['ECONNRESET', (response) => response.write('half', () => response.destroy())],
  ['no answer in time', (_response, abort) => abort.abort()],
  ['no answer in time', (response, abort) => response.write('half', () => setTimeout(() => abort.abort(), 50))],
])('a failed request returns the problem "%s"', async (problem, respond) => {
  const abort = new AbortController();
  const { server } = await serve((_request, response) => respond(response, abort));
  expect(await httpGet(server, 'version', abort.signal)).toEqual({ ok: false, problem });
});

test("a request keeps the URL's prefix, carries no credential, and ends with its connection", async () => {
  const requests = [];
  const { http, server } = await serve((request, response) => {
    requests.push(request);
    if (request.url === '/prefix/version') response.end('1');
  });
  new WebSocketServer({ server: http });
  const events = [];
  const headers = () => ({ authorization: 'Bearer key' });
  const link = new SocketLink({ ...server, headers, maxMessageBytes: 100 }, (event) => events.push(event));
  cleanups.push(() => link.stop());
  const eventually = (check) => vi.waitFor(check, 30_000);
  link.dial(1);
  await eventually(() => expect(events).toHaveLength(1));
  link.get(1, 'version');
  link.get(1, 'silent');
  await eventually(() => expect([events.length, requests.length]).toEqual([2, 2]));
  expect(events[1]).toMatchObject({ kind: 'httpAnswered', generation: 1, reply: { data: Buffer.from('1') } });
  expect(requests.map((request) => request.headers.authorization)).toEqual([undefined, undefined]);
  link.destroy(1);
  await eventually(() => expect(requests.every(({ socket }) => socket.destroyed)).toBe(true));
  expect(events).toHaveLength(2);
});
