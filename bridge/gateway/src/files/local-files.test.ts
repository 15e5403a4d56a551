/** The built-in store over real sockets, with honest and hostile requests. */
import { createHash, randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { Scope, until } from '@reelhost/fixtures/harness';
import Sqlite from 'better-sqlite3';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { type LocalFiles, type LocalFilesOptions, openBucket, openLocalFiles } from './index.js';

const scope = new Scope();
let stateDir: string;
let now: number;
let server: Server;
let files: LocalFiles;

function start(options: Partial<LocalFilesOptions> = {}): LocalFiles {
  const { port } = server.address() as AddressInfo;
  files = openLocalFiles({
    stateDir,
    publicUrl: () => `http://127.0.0.1:${port}`,
    now: () => now,
    spareDiskBytes: 0,
    ...options,
  });
  return files;
}

beforeEach(async () => {
  now = Date.now();
  stateDir = await scope.tempDir('files');
  server = createServer((request, response) => {
    if (!files.handle(request, response)) response.writeHead(418).end();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  scope.defer('server', () => {
    files.close();
    server.closeAllConnections();
    return new Promise<void>((resolve) => server.close(() => resolve()));
  });
  start();
});
afterEach(() => scope.close());

const blobs = (): string[] => readdirSync(join(stateDir, 'files', 'blobs'));
const get = async (key: string, headers = {}): Promise<Response> =>
  fetch(await files.presign({ method: 'GET', key }), { headers });
const put = async (key: string, body: string | Uint8Array<ArrayBuffer>, maxBytes?: number): Promise<Response> =>
  fetch(await files.presign({ method: 'PUT', key, ...(maxBytes !== undefined && { maxBytes }) }), {
    method: 'PUT',
    body,
  });
const codeOf = async (response: Response): Promise<unknown> => [
  response.status,
  ((await response.json()) as { error: string }).error,
];

/** Sends raw bytes and returns all that comes back. */
async function raw(text: string): Promise<string> {
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  socket.on('error', () => undefined);
  socket.write(text);
  let answer = '';
  for await (const chunk of socket) answer += String(chunk);
  return answer;
}

it('an upload comes back whole, with its digest, also in parts', async () => {
  const film = randomBytes(3_000_000);
  const sha256 = createHash('sha256').update(film).digest('hex');
  const key = 'projects/Über uns/film 1+2%.mp4';
  expect((await put(key, film)).headers.get('etag')).toBe(`"${sha256}"`);
  expect(await files.list('projects/')).toEqual([{ key, bytes: film.length, sha256 }]);

  const whole = await get(key);
  expect(Buffer.from(await whole.arrayBuffer()).equals(film)).toBe(true);
  for (const [range, from, to] of [
    ['bytes=2999990-', 2_999_990, 3_000_000],
    ['bytes=10-19', 10, 20],
    ['bytes=-5', 2_999_995, 3_000_000],
    ['bytes=5-99999999', 5, 3_000_000],
  ] as const) {
    const part = await get(key, { range });
    expect([part.status, part.headers.get('content-range')]).toEqual([206, `bytes ${from}-${to - 1}/3000000`]);
    expect(Buffer.from(await part.arrayBuffer()).equals(film.subarray(from, to))).toBe(true);
  }
  expect(await codeOf(await get(key, { range: 'bytes=3000000-' }))).toEqual([416, 'range_not_satisfiable']);
  expect((await (await get(key, { range: 'bytes=1-2,4-5' })).arrayBuffer()).byteLength).toBe(3_000_000);
});

it('a runner may keep a file, and learns from its own URL whether it is still the same', async () => {
  const etag = String((await put('a', 'one')).headers.get('etag'));
  const headers = { 'if-none-match': `"other", ${etag}` };
  expect((await get('a')).headers.get('cache-control')).toBe('private, no-cache');
  const same = await get('a', headers);
  expect([same.status, same.headers.get('etag'), await same.text()]).toEqual([304, etag, '']);
  const url = await files.presign({ method: 'GET', key: 'a' });
  expect(await codeOf(await fetch(url.replace(/.$/, 'x'), { headers }))).toEqual([403, 'url_refused']);
  now += 3_600_000;
  expect(await codeOf(await fetch(url, { headers }))).toEqual([403, 'url_expired']);

  const rest = { range: 'bytes=1-', 'if-range': etag };
  expect(await (await get('a', rest)).text()).toBe('ne');
  await put('a', 'two');
  for (const stale of [headers, rest]) expect(await (await get('a', stale)).text()).toBe('two');
  await files.remove(['a']);
  expect(await codeOf(await get('a', headers))).toEqual([404, 'no_such_file']);
});

it('an empty file can be uploaded and downloaded', async () => {
  expect((await put('empty', '')).status).toBe(200);
  const answer = await get('empty');
  expect([answer.status, await answer.text()]).toEqual([200, '']);
});

it('a browser never runs what a runner has uploaded', async () => {
  await put('page.html', '<script>alert(1)</script>');
  const { headers } = await get('page.html');
  expect(headers.get('content-type')).toBe('application/octet-stream');
  expect(headers.get('content-disposition')).toBe('attachment');
  expect(headers.get('x-content-type-options')).toBe('nosniff');
  expect(headers.get('content-security-policy')).toBe('sandbox');
});

it('a URL allows one method on one key, until its end [RB-URL-09]', async () => {
  await put('a/1', 'one');
  await put('a/2', 'two');
  const url = await files.presign({ method: 'GET', key: 'a/1' });
  const forged = [
    url.replace('a/1', 'a/2'),
    url.replace('a/1', 'a%2F1%00'),
    url.replace(/expires=\d+/, 'expires=99999999999'),
    url.replace(/max=\d+/, 'max=0'),
    url.replace(/sig=.{4}/, 'sig=0000'),
    `${url}&max=1`,
    url.replace(/&sig=.*/, ''),
    url.replace(/\?.*/, ''),
  ];
  for (const each of forged) expect(await codeOf(await fetch(each))).toEqual([403, 'url_refused']);
  for (const method of ['PUT', 'DELETE', 'POST']) {
    expect(await codeOf(await fetch(url, { method, body: 'x' }))).toEqual([403, 'url_refused']);
  }
  expect(await (await fetch(url)).text()).toBe('one');
  const upload = await files.presign({ method: 'PUT', key: 'a/3' });
  now += 15 * 60_000 - 1_000;
  expect((await fetch(url)).status).toBe(200);
  now += 2_000;
  expect(await codeOf(await fetch(url))).toEqual([403, 'url_expired']);
  now += 15 * 60_000 - 2_000;
  expect((await fetch(upload, { method: 'PUT', body: 'x' })).status).toBe(200);
  now += 2_000;
  expect(await codeOf(await fetch(upload, { method: 'PUT', body: 'x' }))).toEqual([403, 'url_expired']);
});

it('the URLs of a bucket are valid as long as those of the built-in store [RB-URL-09]', async () => {
  const bucket = openBucket({ endpoint: 'https://s3.invalid', bucket: 'b', accessKeyId: 'id', secretAccessKey: 'key' });
  const life = async (method: 'GET' | 'PUT') =>
    new URL(await bucket.presign({ method, key: 'a' })).searchParams.get('X-Amz-Expires');
  expect([await life('GET'), await life('PUT')]).toEqual(['900', '1800']);
});

it('no text that an unauthenticated client sends ends the process or reaches another file', async () => {
  await put('a', 'secret');
  const targets = [
    '/files/',
    '/files/..%2f..%2ffiles.sqlite?expires=1&max=1&sig=0',
    '/files/%',
    '/files/%c0%af?',
    '//',
  ];
  for (const target of [...targets, `/files/${'a'.repeat(9_000)}`, '/files/../files/a', '/files/a?expires=1&max=1']) {
    const answer = await raw(`GET ${target} HTTP/1.1\r\nHost: [\r\nConnection: close\r\n\r\n`);
    expect(answer).toMatch(/^HTTP\/1.1 4(03|18) /);
    expect(answer).not.toContain('secret');
  }
  expect((await get('a')).status).toBe(200);
});

it.each(['', '/a', 'a/', 'a//b', '../a', 'a/./b', 'a/..', 'a\\b', 'a\nb', 'a\0', 'x'.repeat(1_025), '\ud800'])(
  'no URL is made for the key %j',
  async (key) => {
    await expect(files.presign({ method: 'GET', key })).rejects.toMatchObject({ code: 'bad_request' });
  },
);

it('half an upload never appears, and leaves nothing behind', async () => {
  await put('film', 'the old one');
  const url = new URL(await files.presign({ method: 'PUT', key: 'film' }));
  const socket = connect(Number(url.port), '127.0.0.1');
  socket.write(`PUT ${url.pathname}${url.search} HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nhalf`);
  await until(() => blobs().length === 2, { what: 'the upload to begin' });
  expect(await (await get('film')).text()).toBe('the old one');
  socket.destroy();
  await until(() => blobs().length === 1, { what: 'the half upload to go' });
  expect(await (await get('film')).text()).toBe('the old one');
});

it('a second upload of the same key ends the first, so a URL holds the space of one file', async () => {
  const url = new URL(await files.presign({ method: 'PUT', key: 'film' }));
  const first = raw(`PUT ${url.pathname}${url.search} HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nhalf`);
  await until(() => blobs().length === 1, { what: 'the upload to begin' });
  expect((await put('film', 'the new one')).status).toBe(200);
  expect(await first).toBe('');
  expect(await (await get('film')).text()).toBe('the new one');
  await until(() => blobs().length === 1, { what: 'the first upload to go' });
});

it('a stalled upload is closed', async () => {
  files.close();
  start({ stalledAfterMs: 50 });
  const url = new URL(await files.presign({ method: 'PUT', key: 'film' }));
  expect(await raw(`PUT ${url.pathname}${url.search} HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nhalf`)).toBe('');
  await until(() => blobs().length === 0, { what: 'the half upload to go' });
});

it('a trickling upload of a runner is cut off when the lifetime of its file has passed', async () => {
  files.close();
  start({ lifeSec: 0.2 });
  const url = new URL(await files.presign({ method: 'PUT', key: 'runner-staging/job/1' }));
  const socket = connect(Number(url.port), '127.0.0.1').on('error', () => undefined);
  socket.write(`PUT ${url.pathname}${url.search} HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n`);
  const drops = setInterval(() => socket.write('x'), 10);
  await new Promise((resolve) => socket.once('close', resolve));
  clearInterval(drops);
  await until(() => blobs().length === 0, { what: 'the half upload to go' });
});

it('many open downloads of one URL do not block another URL for the same file', async () => {
  await put('film', new Uint8Array(16 * 1024 ** 2));
  const url = new URL(await files.presign({ method: 'GET', key: 'film' }));
  const idle = Array.from({ length: 64 }, () => connect(Number(url.port), '127.0.0.1').pause());
  for (const socket of idle) socket.write(`GET ${url.pathname}${url.search} HTTP/1.1\r\nHost: a\r\n\r\n`);
  await until(async () => (await fetch(url, { headers: { range: 'bytes=0-0' } })).status === 503, {
    what: 'the limit of this URL',
  });
  now += 1_000;
  expect((await get('film', { range: 'bytes=0-0' })).status).toBe(206);
  for (const socket of idle) socket.destroy();
  await until(async () => (await fetch(url, { headers: { range: 'bytes=0-0' } })).status === 206, {
    what: 'the end of the broken downloads',
  });
});

it('a reader that pauses gets the same bytes', async () => {
  const film = randomBytes(16 * 1024 ** 2);
  await put('film', film);
  const paused = await get('film');
  // Meanwhile the buffers of the first connection fill up.
  await (await get('film')).arrayBuffer();
  expect(Buffer.from(await paused.arrayBuffer()).equals(film)).toBe(true);
});

it('an upload that exceeds a limit is refused before it is stored', async () => {
  files.close();
  start({ maxTotalBytes: 1_000, orgShare: 1 });
  expect(await codeOf(await put('a', 'x'.repeat(11), 10))).toEqual([413, 'file_too_large']);
  expect((await put('a', 'x'.repeat(600))).status).toBe(200);
  expect(await codeOf(await put('b', 'x'.repeat(401)))).toEqual([507, 'store_full']);
  expect((await put('a', 'x'.repeat(1_000))).status).toBe(200);
  const url = new URL(await files.presign({ method: 'PUT', key: 'c' }));
  const chunked = `PUT ${url.pathname}${url.search} HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`;
  expect(await raw(chunked)).toMatch(/^HTTP\/1.1 411 /);
  files.close();
  start({ spareDiskBytes: Number.MAX_SAFE_INTEGER });
  expect(await codeOf(await put('d', 'x'))).toEqual([507, 'store_full']);
  expect(blobs()).toHaveLength(1);
});

it('one organisation must leave space for the others, and is told its quota', async () => {
  files.close();
  start({ maxTotalBytes: 1_000 });
  const put = async (orgId: string, key: string, bytes: number): Promise<unknown> => {
    const url = await files.presign({ method: 'PUT', key, orgId });
    const answer = await fetch(url, { method: 'PUT', body: 'x'.repeat(bytes) });
    return answer.ok || (await codeOf(answer));
  };
  expect(await put('greedy & co', 'a', 801)).toEqual([507, 'org_store_full']);
  expect(await put('greedy & co', 'a', 800)).toBe(true);
  expect(await put('greedy & co', 'b', 1)).toEqual([507, 'org_store_full']);
  expect(await put('late', 'c', 160)).toBe(true);
  expect(await put('later', 'd', 32)).toBe(true);
  // The files of the greedy one stay, and its share has become smaller.
  const { bytes, maxBytes, organisations } = await files.usage();
  expect({ bytes, maxBytes, first: organisations.find(({ orgId }) => orgId === 'greedy & co') }).toEqual({
    bytes: 992,
    maxBytes: 1_000,
    first: { orgId: 'greedy & co', bytes: 800, maxBytes: 646 },
  });
  // Nobody pays with the share of another one.
  const url = await files.presign({ method: 'PUT', key: 'e', orgId: 'greedy & co' });
  expect(await codeOf(await fetch(url.replace('greedy', 'later'), { method: 'PUT', body: 'x' }))).toEqual([
    403,
    'url_refused',
  ]);
});

/** Lets a little more than this time pass. The store believes a step of the clock an hour later. */
function passHours(hours: number): void {
  for (const step of [hours - 1, 1]) {
    now += step * 3_600_000 + 500;
    files.sweep();
  }
}

it('a clock that is a year ahead for a moment removes no file, even at a start', async () => {
  await put('film', 'still here');
  now += 365 * 24 * 3_600_000;
  files.sweep();
  files.close();
  start();
  now = Date.now();
  expect(await (await get('film')).text()).toBe('still here');
});

it('a sweep that meets a full disk does not end the process, and the next one catches up', async () => {
  files.close();
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  start({ lifeSec: 1 });
  passHours(2);
  await put('video', 'old');
  now += 2_000;
  const index = new Sqlite(join(stateDir, 'files', 'files.sqlite'));
  scope.defer('index', () => void index.close());
  index.exec("CREATE TRIGGER full BEFORE DELETE ON files BEGIN SELECT RAISE(FAIL, 'full'); END");
  vi.advanceTimersToNextTimer();
  expect(blobs()).toHaveLength(1);
  index.exec('DROP TRIGGER full');
  vi.advanceTimersToNextTimer();
  expect(blobs()).toEqual([]);
});

it('a file can be moved and removed, and is removed when its time is over', async () => {
  await put('staging/1', 'film');
  await put('final', 'an older film');
  await files.move('staging/1', 'final');
  await expect(files.move('staging/1', 'final')).rejects.toMatchObject({ code: 'no_such_file' });
  expect(await (await get('final')).text()).toBe('film');
  expect(await codeOf(await get('staging/1'))).toEqual([404, 'no_such_file']);
  // What no engine has taken goes early.
  await put('runner-staging/job/1', 'film');
  await put('runner-staging/job/2', 'nobody wants it');
  await put('senders/abcdefghjkmnpqrs/runner-staging/job/3', 'nor this one');
  await files.move('runner-staging/job/1', 'taken');
  passHours(4);
  expect((await files.list('')).map(({ key }) => key)).toEqual(['final', 'taken']);
  await files.remove(['taken']);
  await put('other', 'x');
  await files.remove(['other', 'missing']);
  expect(blobs()).toHaveLength(1);
  passHours(7 * 24);
  expect([await files.list(''), blobs()]).toEqual([[], []]);
});

it('files and URLs outlive a restart, and only their owner can read the folder', async () => {
  await put('film', 'still here');
  const url = await files.presign({ method: 'GET', key: 'film' });
  files.close();
  start();
  expect(await (await fetch(url)).text()).toBe('still here');
  expect(statSync(join(stateDir, 'files')).mode & 0o077).toBe(0);
  expect(statSync(join(stateDir, 'files', 'files.sqlite')).mode & 0o077).toBe(0);
});

it('a listing has exactly the prefix, page by page', async () => {
  for (const key of ['a', 'a/2', 'a/10', 'a0', 'b/1']) await put(key, key);
  const keys = async (prefix: string, after?: string): Promise<string[]> =>
    (await files.list(prefix, after)).map(({ key }) => key);
  expect(await keys('a/')).toEqual(['a/10', 'a/2']);
  expect(await keys('a/', 'a/10')).toEqual(['a/2']);
  expect(await keys('')).toEqual(['a', 'a/10', 'a/2', 'a0', 'b/1']);
});

it('an upload evicts cached files, and files in transit that nobody reads, if that makes it fit', async () => {
  files.close();
  start({ maxTotalBytes: 100, orgShare: 1 });
  const send = async (key: string, bytes: number, evictable?: 'cache' | 'transit') => {
    now += 1;
    const answer = await fetch(await files.presign({ method: 'PUT', key, evictable }), {
      method: 'PUT',
      body: 'x'.repeat(bytes),
    });
    await answer.text();
    return [answer.status, answer.headers.get('retry-after')];
  };
  const kept = async () => (await files.list('')).map(({ key }) => key).join('');
  await send('moved', 25, 'transit');
  await files.move('moved', 'a');
  for (const key of ['b', 'c']) await send(key, 25, 'cache');
  await send('d', 25, 'transit');
  expect(await send('e', 1, 'cache')).toEqual([507, null]);
  expect(await send('e', 101, 'transit')).toEqual([507, null]);
  expect(await send('e', 51, 'transit')).toEqual([507, '1']);
  expect(await kept()).toBe('abcd');
  expect(await send('e', 25)).toEqual([200, null]);
  expect(await kept()).toBe('acde');
  now = Date.now() + 61_000;
  expect(await send('f', 50)).toEqual([200, null]);
  expect([await kept(), blobs().length]).toEqual(['aef', 3]);
  expect(await (await put('g', 'x')).text()).toContain('--files-gib');
});
