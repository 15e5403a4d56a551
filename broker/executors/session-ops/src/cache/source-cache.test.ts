import { randomBytes, randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createTransport } from '../transfer/transport.js';
import { sourceKey } from './cache-rules.js';
import { digestOf, openCacheKit } from './source-cache.test-kit.js';

const scope = new Scope();
let kit: Awaited<ReturnType<typeof openCacheKit>>;
const [A, B] = [randomBytes(100_000), randomBytes(100_000)];
const ETAG = `"${digestOf(A, 'md5')}"`;

beforeEach(async () => {
  kit = await openCacheKit(scope);
  kit.put('/a', A);
});
afterEach(() => scope.close());

async function expectStaged(staging, bytes) {
  const sha256 = digestOf(bytes);
  expect(await staging).toMatchObject({ result: { bytes: bytes.length, sha256 }, sha256, names: ['in'] });
}

/** Stages A, of which the store sends half until `rest` is called. */
async function halfWay(more = {}) {
  kit.scripted.push((_request, response) => {
    response.writeHead(200, { etag: ETAG, 'content-length': A.length }).write(A.subarray(0, 50_000));
  });
  const first = kit.stage('/a', {}, more).catch((error) => error);
  await until(() => kit.files().some((path) => statSync(path).blocks * 512 >= 50_000));
  return { first, rest: () => kit.requests[0].response.end(A.subarray(50_000)) };
}

it.each([0, 1, 13_000_000])('an object of %i bytes is downloaded once, and asked for each time', async (bytes) => {
  const body = randomBytes(bytes);
  kit.put('/o', body);
  for (const args of [{}, {}, { sha256: digestOf(body).toUpperCase() }])
    await expectStaged(kit.stage('/o', args), body);
  expect(kit.statuses()).toEqual([200, 304, 304]);
});

it('a changed object is fetched again, and replaces its entry', async () => {
  await kit.stage('/a');
  kit.put('/a', B);
  await expectStaged(kit.stage('/a'), B);
  await expectStaged(kit.stage('/a'), B);
  expect([kit.statuses(), kit.files().length]).toEqual([[200, 200, 304], 1]);
});

it("a job cannot alter the entry through its session's file", async () => {
  for (let use = 0; use < 3; use += 1) {
    const { path, sha256 } = await kit.stage('/a');
    expect([sha256, statSync(path).nlink]).toEqual([digestOf(A), 1]);
    writeFileSync(path, B, { flag: 'r+' });
  }
  expect(kit.statuses()).toEqual([200, 304, 304]);
});

it('is private, and holds nothing of a URL', async () => {
  kit.put('/holiday.mp4?id=tenant7', A);
  await kit.stage('/holiday.mp4?id=tenant7');
  await kit.stage('/holiday.mp4?id=tenant7');
  const [path] = kit.files();
  expect([statSync(kit.folder.path).mode & 0o777, statSync(path).mode & 0o777]).toEqual([0o700, 0o600]);
  expect(path + readFileSync(path, 'latin1') + JSON.stringify(kit.events)).not.toMatch(/holiday|tenant7|good\d/);
});

describe('a job gets only what its own URL gives', () => {
  const answer = (status, headers = {}, body = '') =>
    Array.from({ length: 6 }, () => (_request, response) => response.writeHead(status, headers).end(body));
  const sha256 = digestOf(A);

  it.each([
    ['a wrong signature', answer(403), /refused the URL/],
    ['an expired URL', answer(400, {}, '<Code>ExpiredRequest</Code>'), /expired/],
    ['a deleted object', answer(404), /no such object/],
    ['a store that fails', answer(500, { 'retry-after': 0 }), /500/],
    ['a redirect', answer(302, { location: '/a?sig=good0' }), /redirects are not followed/],
    ['a 304 for another ETag, or unasked', answer(304, { etag: '"other"' }), /304/],
  ])('%s fails, although the job knows the digest', async (_name, answers, message) => {
    await kit.stage('/a');
    kit.scripted.push(...answers);
    const failure = { code: 'stage_failed', message: expect.stringMatching(message) };
    await expect(kit.stage('/a', { sha256 })).rejects.toMatchObject(failure);
    expect(kit.events).toEqual([]);
  });

  it('a deleted object leaves the cache, and a refused job evicts nothing', async () => {
    await kit.stage('/a');
    await expect(kit.stage('/a', { url: `${kit.origin}/a?sig=forged` })).rejects.toThrow('403');
    expect(kit.files()).toHaveLength(1);
    kit.objects.clear();
    await expect(kit.stage('/a')).rejects.toThrow('no such object');
    expect(kit.files()).toEqual([]);
  });

  it.each(['/b', '/a?versionId=2', '/a?id=2', '/a?token=2', '/a?X-Amz-Credential=tenant2%2F20260101'])(
    '%s is another object, even with the same ETag',
    async (target) => {
      await kit.stage('/a');
      kit.put(target, B, { etag: ETAG });
      await expect(kit.stage(target, { sha256 })).rejects.toMatchObject({ details: { reason: 'digest' } });
      await expectStaged(kit.stage(target), B);
      await expectStaged(kit.stage('/a'), A);
      expect(kit.statuses()).toEqual([200, 200, 200, 304]);
    },
  );

  it.each([
    'X-Amz-Algorithm=A&X-Amz-Credential=key%2F2026010#%2Fauto&X-Amz-Date=#&X-Amz-Expires=#&X-Amz-Signature=#',
    'X-Goog-Credential=key%2F#&X-Goog-Date=#&X-Goog-Signature=#',
    'AWSAccessKeyId=key&Expires=#&Signature=#',
    'sv=2024&sp=r&st=#&se=#&sig=#',
    'expires=#&max=5&org=studio&sig=#',
  ])('new signatures of the form %s name one object of one store', (query) => {
    const nameOf = (origin, digit) => sourceKey(new URL(`${origin}/a?${query.replaceAll('#', digit)}`), undefined).name;
    expect(nameOf('https://a.invalid', '1')).toBe(nameOf('https://a.invalid', '2'));
    for (const other of ['https://b.invalid', 'http://a.invalid', 'https://a.invalid:444'])
      expect(nameOf(other, '1')).not.toBe(nameOf('https://a.invalid', '1'));
  });

  it('limits and the network rule apply as without the cache', async () => {
    const transport = scope.use(createTransport({ variables: {} }));
    const failures = () =>
      Promise.all(
        [
          kit.stage('/a', { maxBytes: A.length - 1 }),
          kit.stage('/a', { sha256: digestOf(B) }),
          kit.stage('/a', { maxBytes: 1e6 }, { services: { sessionQuotaBytes: A.length - 1 } }),
          kit.stage('/a', {}, { services: { transport } }),
        ].map((staging) => staging.catch(({ code, message, retryable }) => ({ code, message, retryable }))),
      );
    kit.limitBytes = 0;
    const without = await failures();
    expect(without.map(({ code }) => code)).toEqual(['file_too_large', 'stage_failed', 'disk_full', 'stage_failed']);
    kit.limitBytes = undefined;
    await kit.stage('/a');
    expect(await failures()).toEqual(without);
    await expectStaged(kit.stage('/a', { maxBytes: A.length }), A);
    expect(kit.statuses().at(-1)).toBe(304);
  });

  it.each([
    ['no ETag', {}],
    ['a weak ETag', { etag: 'W/"1"' }],
    ['no-store', { etag: '"1"', 'cache-control': 'private, No-Store' }],
    ['a content encoding', { etag: '"1"', 'content-encoding': 'gzip' }],
    ['Vary: *', { etag: '"1"', vary: '*' }],
    ["nginx's ETag of this second", { etag: '"6955b900-186a0"', date: new Date(0x6955b900 * 1_000).toUTCString() }],
  ])('an answer with %s is not kept', async (_name, headers) => {
    for (const body of [A, B]) {
      kit.put('/a', body, headers);
      await expectStaged(kit.stage('/a'), body);
    }
    expect(kit.files()).toEqual([]);
  });

  it('a body without a length or chunks is not cached', async () => {
    kit.scripted.push(({ socket }) => socket.end('HTTP/1.1 200 OK\r\nETag: "1"\r\nConnection: close\r\n\r\ncut o'));
    await kit.stage('/a');
    expect(kit.files()).toEqual([]);
  });
});

describe("our engine client's uploads, whose names differ", () => {
  const upload = (bucket = 'bucket') => `/${bucket}/projects/${randomUUID()}/sources/${randomUUID()}/${randomUUID()}`;
  const stage = (body, etag, target = upload()) => {
    kit.put(target, body, { etag: `"${etag}"` });
    return kit.stage(target, { sha256: digestOf(A) });
  };

  it.each(['md5', 'sha256'])('share an entry if the ETag is their %s', async (kind) => {
    await stage(A, digestOf(A, kind));
    await expectStaged(stage(A, digestOf(A, kind)), A);
    await expect(stage(B, digestOf(B, kind))).rejects.toMatchObject({ details: { reason: 'digest' } });
    await stage(A, digestOf(A, kind), upload('other-bucket'));
    expect(kit.statuses()).toEqual([200, 304, 200, 200]);
  });

  it('share nothing if the ETag only looks like a digest', async () => {
    await stage(A, 'f'.repeat(32));
    await expect(stage(B, 'f'.repeat(32))).rejects.toMatchObject({ details: { reason: 'digest' } });
  });
});

describe('a failure of the cache fails no job', () => {
  const flip = (at) => (path) => {
    const bytes = readFileSync(path);
    bytes[at] ^= 1;
    writeFileSync(path, bytes);
  };

  it.each([
    ['empty', (path) => truncateSync(path)],
    ['truncated', (path) => truncateSync(path, 60_000)],
    ['zero-filled', (path) => writeFileSync(path, Buffer.alloc(statSync(path).size))],
    ['zero-filled but for its metadata', (path) => writeFileSync(path, Buffer.alloc(A.length), { flag: 'r+' })],
    ['flipped in its last bit', flip(A.length - 1)],
    ['flipped in its metadata', flip(A.length + 14)],
    ["another object's entry", (path, other) => writeFileSync(path, readFileSync(other))],
    ['a folder', (path) => [rmSync(path), mkdirSync(path)]],
  ])('an entry that is %s is replaced in the same op', async (_name, damage) => {
    kit.put('/b', B, { etag: ETAG, 'x-amz-server-side-encryption': 'aws:kms' });
    await kit.stage('/b');
    const [other] = kit.files();
    await kit.stage('/a');
    damage(
      kit.files().find((path) => path !== other),
      other,
    );
    await expectStaged(kit.stage('/a'), A);
    expect(kit.events).toMatchObject([{ event: 'cache.failed' }]);
    await expectStaged(kit.stage('/a'), A);
    expect([kit.statuses().slice(-2), kit.events.at(-1)]).toMatchObject([[200, 304], { event: 'cache.hit' }]);
  });

  it('if a file has replaced the cache folder', async () => {
    writeFileSync(kit.folder.path, '');
    await expectStaged(kit.stage('/a'), A);
  });

  it('if the store refuses If-None-Match', async () => {
    await kit.stage('/a');
    kit.scripted.push((_request, response) => response.writeHead(403).end());
    await expectStaged(kit.stage('/a'), A);
    expect(kit.requests.map(({ request }) => request.headers['if-none-match'])).toEqual([undefined, ETAG, undefined]);
  });

  it('if the entry is evicted between the request and its 304', async () => {
    await kit.stage('/a');
    kit.scripted.push((_request, response) => [kit.folder.empty(), response.writeHead(304).end()]);
    await expectStaged(kit.stage('/a'), A);
    expect(kit.statuses()).toEqual([200, 304]);
  });

  it('if the cache is emptied during a download, which then leaves no entry', async () => {
    const { first, rest } = await halfWay();
    kit.folder.empty();
    rest();
    await expectStaged(first, A);
    expect(kit.files()).toEqual([]);
  });
});

it.each([
  ['the same object', A, [206]],
  ['a changed object', B, [200, 200]],
])('a download that resumes on %s leaves a whole entry', async (_name, body, statuses) => {
  const { first } = await halfWay();
  kit.put('/a', body);
  const headers = { etag: ETAG, 'content-range': 'bytes 50000-99999/100000' };
  if (body === A) kit.scripted.push((_request, response) => response.writeHead(206, headers).end(A.subarray(50_000)));
  kit.requests[0].response.destroy();
  await expectStaged(first, body);
  await expectStaged(kit.stage('/a'), body);
  expect(kit.requests[1].request.headers).toMatchObject({ 'if-range': ETAG, range: 'bytes=50000-' });
  expect([kit.statuses(), kit.files().length]).toEqual([[200, ...statuses, 304], 1]);
});

describe('two jobs that stage one object at once', () => {
  let first: Promise<unknown>;
  let rest: () => void;
  let cancelFirst: AbortController;
  beforeEach(async () => {
    cancelFirst = new AbortController();
    ({ first, rest } = await halfWay(cancelFirst));
  });
  afterEach(async () => {
    cancelFirst.abort();
    await first;
  });
  /** Its answer has no body, so it can only succeed by the other's download. */
  async function follow(more = {}) {
    let hasLeft = false;
    kit.scripted.push((_request, response) => {
      response.writeHead(200, { etag: ETAG, 'content-length': A.length }).flushHeaders();
      response.on('close', () => {
        hasLeft = true;
      });
    });
    const staging = kit.stage('/a', {}, more);
    await until(() => hasLeft);
    return { staging };
  }

  it('share the download, but not the permission', async () => {
    const { staging } = await follow();
    await expect(kit.stage('/a', { url: `${kit.origin}/a?sig=forged` })).rejects.toThrow('403');
    const asked = kit.requests.length;
    rest();
    await Promise.all([expectStaged(first, A), expectStaged(staging, A)]);
    expect([kit.requests.length, kit.files().length]).toEqual([asked, 1]);
  });

  it('the second goes on if the first is cancelled', async () => {
    const { staging } = await follow();
    cancelFirst.abort();
    expect(await first).toMatchObject({ code: 'cancelled' });
    await expectStaged(staging, A);
    expect(kit.folder.usage().objects).toBe(1);
  });

  it('the second asks for a new URL if its own has expired by then', async () => {
    const { staging } = await follow();
    const body = '<Error><Code>AccessDenied</Code><Message>Request has expired</Message></Error>';
    kit.scripted.push((_request, response) => response.writeHead(403).end(body));
    cancelFirst.abort();
    await expect(staging).rejects.toMatchObject({ code: 'stage_failed', retryable: true });
  });

  it('the first goes on if the second is cancelled', async () => {
    const cancel = new AbortController();
    const { staging } = await follow(cancel);
    cancel.abort();
    await expect(staging).rejects.toMatchObject({ code: 'cancelled' });
    rest();
    await expectStaged(first, A);
    expect(kit.folder.usage().objects).toBe(1);
  });

  it('the second takes over if the first stalls', async () => {
    const { staging } = await follow();
    utimesSync(kit.files()[0], 1, 1);
    await expectStaged(staging, A);
    rest();
    await expectStaged(first, A);
    await expectStaged(kit.stage('/a'), A);
    expect([kit.statuses().at(-1), kit.files().length]).toEqual([304, 1]);
  });

  it('the second does not wait for an older version', async () => {
    kit.put('/a', B);
    await expectStaged(kit.stage('/a'), B);
  });

  /** Starts a second job, and lets the first one end before the store has answered the second. */
  async function answerLate(args = {}) {
    kit.scripted.push(() => undefined);
    const staging = kit.stage('/a', args);
    await until(() => kit.requests.length === 2);
    rest();
    await expectStaged(first, A);
    return { staging, response: kit.requests[1].response };
  }

  it.each([undefined, 150_000])(
    'the second uses an entry that was finished during its request, with a limit of %s bytes',
    async (limitBytes) => {
      kit.limitBytes = limitBytes;
      const { staging, response } = await answerLate();
      response.writeHead(200, { etag: ETAG, 'content-length': A.length }).flushHeaders();
      await until(() => response.destroyed);
      await expectStaged(staging, A);
      expect([kit.requests.length, kit.files().length]).toEqual([2, 1]);
    },
  );

  it.each([
    ['ETag', `"${digestOf(B, 'md5')}"`, {}, B],
    ['digest', ETAG, { sha256: digestOf(B) }, B],
    ['length', ETAG, {}, B.subarray(1)],
  ])('the second keeps its own response if such an entry has another %s', async (_what, etag, args, body) => {
    const { staging, response } = await answerLate(args);
    response.writeHead(200, { etag, 'content-length': body.length }).end(body);
    await expectStaged(staging, body);
    expect([kit.requests.length, kit.files().length]).toEqual([2, 1]);
  });

  it('the second keeps its own response if that declares no length', async () => {
    const { staging, response } = await answerLate();
    response.writeHead(200, { etag: ETAG, 'transfer-encoding': 'chunked' }).end(B.subarray(1));
    await expectStaged(staging, B.subarray(1));
    expect(kit.requests.length).toBe(2);
  });

  it('the second downloads the object if such an entry is damaged', async () => {
    const { staging, response } = await answerLate();
    writeFileSync(kit.files()[0], Buffer.alloc(A.length), { flag: 'r+' });
    response.writeHead(200, { etag: ETAG, 'content-length': A.length }).end(A);
    await expectStaged(staging, A);
    await expectStaged(kit.stage('/a'), A);
    expect([kit.statuses().at(-1), kit.files().length]).toEqual([304, 1]);
  });
});

it('a job keeps its own response if an entry that was finished during its request is unchecked', async () => {
  // The ETag only looks like B's digest. A job that names the SHA-256 caches B without checking the ETag.
  kit.put('/a', B, { etag: ETAG });
  kit.scripted.push(() => undefined);
  const staging = kit.stage('/a');
  await until(() => kit.requests.length === 1);
  await kit.stage('/a', { sha256: digestOf(B) });
  expect(kit.folder.usage().objects).toBe(1);
  kit.requests[0].response.writeHead(200, { etag: ETAG, 'content-length': B.length }).end(B);
  await expectStaged(staging, B);
  expect(kit.requests.length).toBe(2);
});

describe('the limit', () => {
  it('is kept while a download runs, because its declared length is reserved at once', async () => {
    kit.limitBytes = 150_000;
    kit.put('/b', B);
    await kit.stage('/b');
    const [older] = kit.files();
    kit.scripted.push((_request, response) =>
      response.writeHead(200, { etag: ETAG, 'content-length': A.length }).flushHeaders(),
    );
    const staging = kit.stage('/a');
    await until(() => !kit.files().includes(older));
    kit.requests[1].response.end(A);
    await expectStaged(staging, A);
  });

  it.each([
    ['declared', {}],
    ['unknown', { 'transfer-encoding': 'chunked' }],
  ])(
    'evicts the least recently used for a body of %s length, and nothing for one that is too large',
    async (_name, more) => {
      kit.limitBytes = 250_000;
      for (const [target, body] of Object.entries({ '/b': B, '/c': A, '/large': randomBytes(250_001) })) {
        kit.put(target, body, { etag: '"1"' });
      }
      for (const [target, status] of [
        ['/a', 200],
        ['/b', 200],
        ['/a', 304],
        ['/c', 200],
        ['/large', 200],
        ['/a', 304],
        ['/c', 304],
        ['/b', 200],
      ]) {
        const { body, headers } = kit.objects.get(target);
        if (status === 200 && 'transfer-encoding' in more)
          kit.scripted.push(({ headers: asked }, response) =>
            response.writeHead(asked['if-none-match'] ? 304 : 200, { ...headers, ...more }).end(body),
          );
        await expectStaged(kit.stage(target), body);
        expect([target, kit.statuses().at(-1)]).toEqual([target, status]);
        expect(kit.folder.usage().bytes).toBeLessThan(250_000);
      }
    },
  );

  it('counts running downloads, and evicts nothing for one that does not fit beside them', async () => {
    kit.limitBytes = 150_000;
    kit.put('/b', B);
    const { first, rest } = await halfWay();
    kit.put('/small', Buffer.from('small'));
    for (const target of ['/small', '/b', '/small']) await kit.stage(target);
    rest();
    await expectStaged(first, A);
    expect([kit.statuses().at(-1), kit.files().length]).toEqual([304, 2]);
  });

  it('many small objects do not evict a large one', async () => {
    const large = randomBytes(1024 ** 2);
    kit.put('/large', large);
    await kit.stage('/large');
    for (let at = 0; at < 1_010; at += 1) writeFileSync(join(kit.folder.path, String(at).padStart(64, '0')), '');
    await kit.stage('/a');
    await kit.stage('/large');
    expect([kit.statuses().at(-1), kit.files().length]).toEqual([304, 1_001]);
  });

  it('is 10 GiB, but 0 on a pool worker unless its owner sets one', async () => {
    expect(kit.folder.defaultLimitBytes()).toBe(10 * 1024 ** 3);
    writeFileSync(join(kit.stateDir, 'bridge.status.json'), '{"kind":"pool"}');
    await kit.stage('/a');
    expect(kit.files()).toEqual([]);
    kit.limitBytes = 1e6;
    await kit.stage('/a');
    expect(kit.files()).toHaveLength(1);
  });
});
