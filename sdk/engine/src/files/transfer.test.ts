import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Engine } from '../engine.js';
import { GatewayApi } from '../gateway/gateway-api.js';
import { download, type Moved, upload } from './transfer.js';

it('reports the progress of uploads and downloads', async () => {
  let stored = Buffer.alloc(0);
  const server = createServer(async (request, response) => {
    if (request.method === 'PUT') stored = await buffer(request);
    response.end(request.method === 'PUT' ? '' : stored);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = async (): Promise<string> => `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const parts = ['one', 'two', 'three'].map((text) => Buffer.from(text));
  const open = async function* (): AsyncGenerator<Uint8Array> {
    yield* parts;
  };
  const told: number[][] = [];
  const moved: Moved = (done, total) => told.push([done, total]);
  const digest = await upload(url, { bytes: 11, open }, undefined, moved);
  expect(told).toEqual([
    [3, 11],
    [6, 11],
    [11, 11],
  ]);
  const arrived: Uint8Array[] = [];
  for await (const chunk of download(url, digest, undefined, moved)) arrived.push(chunk);
  expect(Buffer.concat(arrived).toString()).toBe('onetwothree');
  expect(told.at(-1)).toEqual([11, 11]);
  server.closeAllConnections();
  server.close();
});

it('an endless response from a store or gateway does not exhaust the memory', async () => {
  const endless = createServer((request, response) => {
    request.resume();
    const part = Buffer.alloc(1024 ** 2, 'x');
    const more = (): void => {
      while (response.write(part));
    };
    response.on('drain', more);
    more();
  });
  await once(endless.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(endless.address() as AddressInfo).port}/`;
  const open = async function* (): AsyncGenerator<Uint8Array> {
    yield Buffer.from('film');
  };
  expect(await upload(async () => url, { bytes: 4, open }, undefined)).toMatchObject({ bytes: 4 });
  const call = new GatewayApi(url, 'token').call('GET', '/jobs/1', undefined, { until: 0 });
  await expect(call).rejects.toThrow('the answer has more than');
  endless.closeAllConnections();
  endless.close();
});

it('warns of a stalled upload, and names the store without the signature', async () => {
  const silent = createServer();
  onTestFinished(() => silent.close().closeAllConnections());
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  const origin = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const nothing = async (): Promise<void> => undefined;
  const files = { presign: async () => `${origin}/a?secret`, list: async () => [], move: nothing, remove: nothing };
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const [stop, onEvent] = [new AbortController(), vi.fn()];
  const engine = new Engine({ gateway: origin, token: 'unused', files });
  const work = engine.media((session) => session.stage(Buffer.from('film'), 'a'), { onEvent, signal: stop.signal });
  await buffer((await once(silent, 'request'))[0]);
  vi.advanceTimersByTime(20_000);
  const why = `stage a: the upload has waited 20 s for the store at ${origin} to reply, after 4 of 4 bytes`;
  expect(onEvent).toHaveBeenCalledWith({ type: 'warning', why });
  stop.abort();
  await expect(work).rejects.toMatchObject({ code: 'cancelled' });
});

it('warns once that an upload starts over, however often the store is unavailable, and resets its progress', async () => {
  let requests = 0;
  const store = createServer(async (request, response) => {
    await buffer(request);
    requests += 1;
    if (requests < 3) response.writeHead(502).end('no disk');
    else stop.abort();
  });
  onTestFinished(() => store.close().closeAllConnections());
  await once(store.listen(0, '127.0.0.1'), 'listening');
  const origin = `http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  const nothing = async (): Promise<void> => undefined;
  const files = { presign: async () => `${origin}/a?secret`, list: async () => [], move: nothing, remove: nothing };
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const [stop, onEvent] = [new AbortController(), vi.fn()];
  const engine = new Engine({ gateway: origin, token: 'unused', files });
  const work = engine.media((session) => session.stage(Buffer.from('video'), 'a'), { onEvent, signal: stop.signal });
  await expect(work).rejects.toMatchObject({ code: 'cancelled' });
  const startedOver = { type: 'progress', label: 'stage a', stage: 'upload', percent: 0 };
  expect(onEvent.mock.calls.flat()).toMatchObject([
    { type: 'warning', why: 'stage a: the upload begins again: the object store failed: it answered 502 (no disk)' },
    startedOver,
    startedOver,
  ]);
});
