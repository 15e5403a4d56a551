import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { readSmall } from '../files/transfer.js';
import { GatewayApi } from './gateway-api.js';

type Reply = readonly [status: number, text: string];

const OWN: Reply = [200, '{"id":"j"}'];
/** The words of Go's HTTP server, and so of both Traefik and ReelBolt's gateway. */
const PLAIN_404: Reply = [404, '404 page not found\n'];
const patience = { until: Number.POSITIVE_INFINITY };

async function serve(reply: (path: string) => Reply): Promise<string> {
  const server = createServer((request, response) => {
    const [status, text] = reply(request.resume().url ?? '');
    response.writeHead(status).end(text);
  });
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it.for<Reply>([PLAIN_404, [429, '{"message":"rate limit"}'], [524, '<h1>timeout</h1>'], [200, '<p>Back soon']])(
  "waits out a proxy's own %i",
  async (page) => {
    const pages: Reply[] = [];
    const api = new GatewayApi(await serve(() => pages.pop() ?? OWN), 'token');
    await api.call('GET', '/jobs/j', undefined, patience);
    for (const path of ['/sessions/s/ops', '/files/url']) {
      for (const count of [1, 2]) {
        pages.push(...Array<Reply>(count).fill(page));
        expect((await api.call('POST', path, {}, patience)).body).toEqual({ id: 'j' });
      }
    }
  },
);

it('does not wait for a wrong address, a route that the gateway lacks, or a request that is too large', async () => {
  const replies: Record<string, Reply> = { '/internal/v1/routing': PLAIN_404, '/internal/v1/jobs': [413, 'too large'] };
  const url = await serve((path) => (path.startsWith('/wrong') ? PLAIN_404 : (replies[path] ?? OWN)));
  const [wrong, right] = [new GatewayApi(`${url}/wrong`, 'token'), new GatewayApi(url, 'token')];
  for (const path of ['/routing', '/jobs']) expect((await wrong.call('POST', path, {}, patience)).status).toBe(404);
  await right.call('GET', '/jobs/j', undefined, patience);
  expect((await right.call('POST', '/routing', {}, patience)).status).toBe(404);
  expect((await right.call('POST', '/jobs', {}, patience)).status).toBe(413);
});

it("repeats a transfer after a proxy's page, but not after the store's own 404", async () => {
  const replies: Reply[] = [PLAIN_404, [524, ''], [200, 'film'], [404, '{"error":"no_such_file"}']];
  const url = await serve(() => replies.shift() ?? OWN);
  expect(await readSmall(async () => url, undefined)).toBe('film');
  await expect(readSmall(async () => url, undefined)).rejects.toMatchObject({ status: 404 });
});
