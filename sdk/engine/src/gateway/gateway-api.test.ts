import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { GatewayContact } from '@reelhost/daemon/gateway/gateway-contact';
import { outageIn, outageReport } from '@reelhost/daemon/gateway/gateway-outage';
import { expect, it, onTestFinished, vi } from 'vitest';
import { readSmall } from '../files/transfer.js';
import { GatewayApi } from './gateway-api.js';

type Reply = readonly [status: number, text: string];

const OWN: Reply = [200, '{"id":"j"}'];
/** The words of Go's HTTP server, and so of both Traefik and ReelBolt's gateway. */
const PLAIN_404: Reply = [404, '404 page not found\n'];
const retryOptions = { until: Number.POSITIVE_INFINITY };

/** Without a reply it drops the connection. */
async function serve(reply: (path: string) => Reply | undefined): Promise<string> {
  const server = createServer((request, response) => {
    const [status, text] = reply(request.resume().url ?? '') ?? [];
    if (status === undefined) response.destroy();
    else response.writeHead(status).end(text);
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
    await api.call('GET', '/jobs/j', undefined, retryOptions);
    for (const path of ['/sessions/s/ops', '/files/url']) {
      for (const count of [1, 2]) {
        pages.push(...Array<Reply>(count).fill(page));
        expect((await api.call('POST', path, {}, retryOptions)).body).toEqual({ id: 'j' });
      }
    }
  },
);

it('does not wait for a wrong address, a route that the gateway lacks, or a request that is too large', async () => {
  const replies: Record<string, Reply> = { '/internal/v1/routing': PLAIN_404, '/internal/v1/jobs': [413, 'too large'] };
  const url = await serve((path) => (path.startsWith('/wrong') ? PLAIN_404 : (replies[path] ?? OWN)));
  const [wrong, right] = [new GatewayApi(`${url}/wrong`, 'token'), new GatewayApi(url, 'token')];
  for (const path of ['/routing', '/jobs']) expect((await wrong.call('POST', path, {}, retryOptions)).status).toBe(404);
  await right.call('GET', '/jobs/j', undefined, retryOptions);
  expect((await right.call('POST', '/routing', {}, retryOptions)).status).toBe(404);
  expect((await right.call('POST', '/jobs', {}, retryOptions)).status).toBe(413);
});

function newStateDir(): string {
  const stateDir = mkdtempSync(`${tmpdir()}/contact-`);
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  return stateDir;
}

it('after a restart waits for the address that has answered, but not for a mistyped one', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  let drops = 0;
  const url = await serve((path) => {
    if (drops === 0) return path.startsWith('/wrong') ? [404, '{"error":"not found"}'] : OWN;
    drops -= 1;
    vi.setSystemTime(Date.now() + 60_000);
    return undefined;
  });
  const stateDir = newStateDir();
  const callAnew = (address: string, dropped: number, countsFrom?: number) => {
    drops = dropped;
    const api = new GatewayApi(address, 'token', new GatewayContact(stateDir, address, countsFrom));
    return api.call('GET', '/jobs/j', undefined, retryOptions).then(
      ({ status }) => status,
      ({ code }) => code,
    );
  };
  expect(await callAnew(url, 1)).toBe('gateway_away');
  expect(await callAnew(url, 0)).toBe(200);
  expect(await callAnew(`${url}/wrong`, 0)).toBe(404);
  expect(await callAnew(`${url}/wrong`, 1)).toBe('gateway_away');
  expect(await callAnew(`${url}/`, 2)).toBe(200);
  // An encode counts only the answers since its submission.
  expect(await callAnew(url, 1, Date.now() - 1)).toBe(200);
  expect(await callAnew(url, 1, Date.now() + 1)).toBe('gateway_away');
});

it('treats a late response as an outage, unless the request is expected to take long', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const url = await serve(() => vi.advanceTimersByTime(10_000) && OWN);
  const heard: string[] = [];
  const contact = { isKnown: true, answered: () => heard.push('answer'), failed: (why) => heard.push(why) };
  const api = new GatewayApi(url, 'token', contact);
  for (const path of ['/routing', '/sessions/s/ops', '/jobs/j?wait=30s'])
    await api.call('POST', path, {}, retryOptions);
  expect(heard).toEqual(['it does not answer', 'answer', 'answer', 'answer']);
});

it('dates an outage from the last answer, also after a restart, and ignores a single failure', () => {
  const [stateDir, gateway, why] = [newStateDir(), 'http://127.0.0.1:1', 'refused (twice)'];
  const [first, second] = [new GatewayContact(stateDir, gateway), new GatewayContact(stateDir, gateway)];
  const told = [];
  for (const contact of [first, second]) contact.watch((outage) => told.push(outage && outageIn(outageReport(outage))));
  first.answered(20_000);
  first.failed(why, 21_000);
  first.answered(22_000);
  first.failed(why, 23_000);
  expect(told).toEqual([]);
  first.failed(why, 25_000);
  second.failed(why, 90_000);
  second.answered(91_000);
  const outage = { gateway, why, answeredAt: 22_000 };
  expect(told).toEqual([outage, outage, undefined]);
});

it("repeats a transfer after a proxy's page, but not after the store's own 404", async () => {
  const replies: Reply[] = [PLAIN_404, [524, ''], [200, 'film'], [404, '{"error":"no_such_file"}']];
  const url = await serve(() => replies.shift() ?? OWN);
  expect(await readSmall(async () => url, undefined)).toBe('film');
  await expect(readSmall(async () => url, undefined)).rejects.toMatchObject({ status: 404 });
});
