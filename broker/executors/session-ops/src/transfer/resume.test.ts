import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { newFile, openFile } from '../session/folder-files.js';
import { download } from './download.js';
import { createTransport } from './transport.js';
import { upload } from './upload.js';

const scope = new Scope();
afterEach(() => scope.close());
const [FIRST, SECOND] = [randomBytes(12_000), randomBytes(12_000)];

async function storeThat(answer: (response: ServerResponse, from: number, number: number) => unknown) {
  const asked: number[] = [];
  let current: ServerResponse;
  const server = createServer((request, response) => {
    const from = Number(/\d+/.exec(request.headers.range ?? '') ?? 0);
    current = response;
    request.resume().on('end', () => answer(response, from, asked.push(from)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scope.defer('store', () => server.close().closeAllConnections());
  const transport = scope.use(createTransport({ allowStores: [parseStoreEntry('http://127.0.0.1:*')] }));
  const dir = await scope.tempDir('resume');
  const path = join(dir, 'file');
  const request = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/o?sig=secret%2Fsignature`,
    maxBytes: 1e6,
    signal: new AbortController().signal,
    clock: { now: () => 0, random: () => 0, sleep: async () => undefined },
  };
  const get = (more = {}) =>
    download(transport, {
      ...request,
      target: { create: () => newFile(path) },
      // The first response breaks only when its bytes are on their way to the file.
      onBytes: () => asked.length === 1 && current.destroy(),
      ...more,
    });
  const put = () => {
    writeFileSync(path, 'video');
    return upload(transport, { ...request, source: { open: () => openFile(path) } });
  };
  return { asked, dir, get, put, content: () => readFileSync(path) };
}

function send(response: ServerResponse, object: Buffer, from: number, bytes: number, etag?: string) {
  const range = from > 0 && { 'content-range': `bytes ${from}-${object.length - 1}/${object.length}` };
  response.writeHead(range ? 206 : 200, {
    'content-length': object.length - from,
    connection: 'close',
    ...range,
    ...(etag && { etag }),
  });
  response.write(object.subarray(from, from + bytes));
  if (from > 0) response.end();
}

it.each([
  ['an ETag', '"a"', {}],
  ['a digest', undefined, { sha256: createHash('sha256').update(FIRST).digest('hex') }],
])('with %s, a download continues after each of many cuts', async (_name, etag, more) => {
  const store = await storeThat((response, from) => send(response, FIRST, from, from ? 1_000 : 5_000, etag));
  await store.get(more);
  expect(store.content().equals(FIRST)).toBe(true);
  expect(store.asked).toEqual([0, 5_000, 6_000, 7_000, 8_000, 9_000, 10_000, 11_000]);
});

it.each<[string, string, string, (from: number) => number]>([
  ['the object has changed', '"a"', '"b"', (from) => from],
  ['the ETag is weak', 'W/"a"', 'W/"a"', (from) => from],
  ['the store knows no ranges', '"a"', '"a"', () => 0],
  ['the store sends another range', '"a"', '"a"', (from) => from / 2],
])('a download starts over if %s', async (_name, first, second, start) => {
  const store = await storeThat((response, from, number) =>
    number === 1 ? send(response, FIRST, 0, 5_000, first) : send(response, SECOND, start(from), 1e6, second),
  );
  await store.get();
  expect([store.content().equals(SECOND), readdirSync(store.dir)]).toEqual([true, ['file']]);
});

it('a download outlasts four cuts by a store that ignores ranges', async () => {
  let cuts = 0;
  const store = await storeThat((response, from) => {
    const isCut = from === 0 && cuts < 4;
    if (isCut) cuts += 1;
    send(response, FIRST, 0, isCut ? 5_000 : 1e6, '"a"');
    if (cuts > 1) response.end();
  });
  await store.get();
  expect([store.content().equals(FIRST), cuts]).toEqual([true, 4]);
});

it('a download fails after tries that bring no bytes, and leaves no file', async () => {
  const store = await storeThat((response, from) => send(response, FIRST, from, from ? 0 : 5_000, '"a"'));
  await expect(store.get()).rejects.toThrow('given up after 6 tries');
  expect(readdirSync(store.dir)).toEqual([]);
});

it("an upload outlasts a full store and S3's RequestTimeout", async () => {
  const store = await storeThat((response, _from, number) => {
    if (number < 10) response.writeHead(507, { 'retry-after': '1' }).end();
    else response.writeHead(number === 10 ? 400 : 200).end('<Error><Code>RequestTimeout</Code></Error>');
  });
  expect([(await store.put()).bytes, store.asked.length]).toEqual([5, 11]);
});

it.each([
  [
    404,
    '<Error><Code>NoSuchBucket</Code><Message>It does not exist</Message></Error>',
    '(NoSuchBucket: It does not exist)',
  ],
  [413, '<html><title>413 Request Entity Too Large</title></html>', 'client_max_body_size'],
  [507, '{"error":"store_full","message":"raise --files-gib"}', '(store_full: raise --files-gib)'],
  [400, 'bad secret/signature\u001b in /o?sig=other', '(bad … in /o?…)'],
])('a refusal with %i keeps the words of the server', async (status, body, words) => {
  const store = await storeThat((response) => response.writeHead(status).end(body));
  await expect(store.put()).rejects.toMatchObject({ retryable: false, message: expect.stringContaining(words) });
});
