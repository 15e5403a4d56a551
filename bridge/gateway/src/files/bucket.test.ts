import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { collectGarbage, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test, vi } from 'vitest';
import { BucketMisconfigured, bucketOptions, openBucket } from './bucket.js';
import { answerFilesCall } from './files-api.js';

const KEYS = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key' };
const scope = new Scope();
afterEach(() => scope.close());

/** A store that gives these replies in order, and then stays silent. */
async function store(...replies: [status: number, code?: string, message?: string][]) {
  const tokens: unknown[] = [];
  const server = createServer((request, response) => {
    tokens.push(request.headers['x-amz-security-token']);
    const [status, code, message = 'it&apos;s so'] = replies.shift() ?? [];
    if (status)
      response.writeHead(status).end(code && `<Error><Code>${code}</Code><Message>${message}</Message></Error>`);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scope.defer('store', () => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}/videos`, tokens, server };
}

test.each([
  ['s3.eu-central-1.amazonaws.com', { AWS_REGION: 'us-east-2' }, 'eu-central-1'],
  ['s3-us-west-2.amazonaws.com', {}, 'us-west-2'],
  ['s3-fips.dualstack.us-gov-west-1.amazonaws.com', {}, 'us-gov-west-1'],
  ['s3.cn-north-1.amazonaws.com.cn', {}, 'cn-north-1'],
  ['s3.amazonaws.com', {}, 'us-east-1'],
  ['s3.example.com', { AWS_DEFAULT_REGION: 'garage' }, 'garage'],
  ['s3.example.com', { AWS_REGION: '' }, 'auto'],
])('%s with %j is in %s', (host, env, region) => {
  expect(bucketOptions(`https://${host}/videos`, { ...KEYS, ...env }).region).toBe(region);
});

test('signs a URL with temporary credentials as botocore 1.45 does', async () => {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.parse('2026-01-02T03:04:05Z') });
  scope.defer('clock', () => void vi.useRealTimers());
  const options = bucketOptions('https://s3.eu-central-1.amazonaws.com/videos', {
    ...KEYS,
    AWS_SESSION_TOKEN: 'to/ken+=',
  });
  const url = new URL(await openBucket(options).presign({ method: 'GET', key: 'a b.mp4' }));
  expect(Object.fromEntries(url.searchParams)).toMatchObject({
    'X-Amz-Security-Token': 'to/ken+=',
    'X-Amz-Signature': '8e85bd875574c5846f4f3847f5ddfd2e41fa9baa652176a6c8428553fec82db6',
  });
});

test('takes renewed credentials from their file, and keeps the last ones while it is half written', async () => {
  const { url, tokens } = await store([200], [200], [200]);
  const file = join(await scope.tempDir(), 'credentials.json');
  const json = (SessionToken: string) => JSON.stringify({ AccessKeyId: 'id', SecretAccessKey: 'key', SessionToken });
  writeFileSync(file, json('first'));
  const bucket = openBucket(bucketOptions(url, {}, file));
  for (const text of [json('first'), json('second'), '{"Access']) {
    writeFileSync(file, text);
    await bucket.list('');
  }
  expect(tokens).toEqual(['first', 'second', 'second']);
  expect(() => bucketOptions(url, {}, file)).toThrow('must be JSON');
});

test.each([
  [400, 'RequestTimeout'],
  [200, 'InternalError'],
])('retries after %i %s', async (status, code) => {
  const { url, tokens } = await store([status, code], [200], [204]);
  await openBucket(bucketOptions(url, KEYS)).move('a', 'b');
  expect(tokens).toHaveLength(3);
});

test("a final error quotes the store's message, and a missing bucket is not a missing object", async () => {
  const { url } = await store([403, 'AccessDenied'], [404, 'NoSuchBucket']);
  const bucket = openBucket(bucketOptions(url, KEYS));
  await expect(bucket.list('')).rejects.toThrow("403 AccessDenied to GET: it's so");
  await expect(bucket.remove(['a'])).rejects.toThrow('create the bucket');
});

test.each([
  [403, 'AccessDenied'],
  [401, 'Unauthorized'],
  [403, undefined],
])('%i %s is a fault of the configuration', async (status, code) => {
  const { url } = await store([status, code]);
  const error = await openBucket(bucketOptions(url, KEYS))
    .list('')
    .catch((cause) => cause);
  expect(error).toBeInstanceOf(BucketMisconfigured);
  expect(error.message).toContain('AWS_ACCESS_KEY_ID');
});

test.each([
  'Forbidden: Bucket size quota is reached, maximum total size of objects for this bucket: 10000.',
  'Forbidden: Object quota is reached, maximum objects for this bucket: 3',
])("Garage's full quota is no fault of the credentials: %s", async (message) => {
  const { url } = await store([403, 'AccessDenied', message]);
  const call = { method: 'POST', path: '/files/move', query: new URLSearchParams(), body: { from: 'a', to: 'b' } };
  const answer = await answerFilesCall(openBucket(bucketOptions(url, KEYS)), call);
  expect([answer.status, JSON.parse(answer.text)]).toMatchObject([
    424,
    { error: 'store_refused', message: expect.stringContaining(`${message} (raise the bucket's quota`) },
  ]);
});

test.each([
  [501, 'NotImplemented'],
  [400, 'InvalidRequest'],
  [400, 'KMS.DisabledException'],
  [403, 'QuotaExceeded'],
])('a program catches the permanent refusal %i %s as store_failed, and the API answers 424', async (status, code) => {
  const { url } = await store([status, code], [status, code]);
  const bucket = openBucket(bucketOptions(url, KEYS));
  await expect(bucket.move('a', 'b')).rejects.toMatchObject({ name: 'FileError', code: 'store_failed', status: 502 });
  const call = { method: 'POST', path: '/files/move', query: new URLSearchParams(), body: { from: 'a', to: 'b' } };
  const answer = await answerFilesCall(bucket, call);
  expect([answer.status, JSON.parse(answer.text).error]).toEqual([424, 'store_refused']);
});

test.each(['TokenRefreshRequired', 'KMS.ThrottlingException', 'KMS.KMSInternalException'])(
  'the API answers 502 after 400 %s, so that a client waits',
  async (code) => {
    const { url } = await store([400, code]);
    const call = { method: 'POST', path: '/files/move', query: new URLSearchParams(), body: { from: 'a', to: 'b' } };
    expect((await answerFilesCall(openBucket(bucketOptions(url, KEYS)), call)).status).toBe(502);
  },
);

test('a move succeeds if only the removal of its source is refused for good', async () => {
  const { url } = await store([200], [501], [200], [400], [501]);
  const bucket = openBucket(bucketOptions(url, KEYS));
  await bucket.move('a', 'b');
  await expect(bucket.move('a', 'b')).rejects.toThrow('answered 400 to DELETE');
  await expect(bucket.move('a', 'b')).rejects.toThrow('answered 501 to PUT');
});

test.each([
  ['repeats its token', 'same', 2],
  ['names no token', '', 1],
])('a listing ends at an empty, truncated page that %s', async (_name, token, pages) => {
  const { url, server, tokens } = await store();
  server.on('request', (_request, response) =>
    response.end(`<IsTruncated>true</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>`),
  );
  expect([await openBucket(bucketOptions(url, KEYS)).list(''), tokens.length]).toEqual([[], pages]);
});

test('a key is sent as SigV4 signs it: only unreserved characters stay unescaped', async () => {
  const { url, server } = await store([200], [204]);
  const sent: unknown[] = [];
  server.on('request', (request) => sent.push([request.url, request.headers['x-amz-copy-source']]));
  const bucket = openBucket(bucketOptions(url, KEYS));
  const [key, path] = ["a/it's (1)!*~-_.mp4", '/videos/a/it%27s%20%281%29%21%2A~-_.mp4'];
  expect(new URL(await bucket.presign({ method: 'GET', key })).pathname).toBe(path);
  await bucket.move(key, `${key}2`);
  expect(sent).toEqual([
    [`${path}2`, path],
    [path, undefined],
  ]);
});

test('a silent store times out, also after a garbage collection', async () => {
  const { url, server } = await store();
  server.on('request', collectGarbage);
  await expect(openBucket({ ...bucketOptions(url, KEYS), timeoutMs: 500 }).list('')).rejects.toThrow('does not answer');
});

/** The store answers only when this many requests wait. */
const DELETES_AT_ONCE = 20;

test('removes many objects in parallel, with a limit on concurrent requests', async () => {
  const { url, server } = await store();
  const waiting = [];
  const removed = [];
  server.on('request', (request, response) => {
    removed.push(request.url);
    if (waiting.push(response) === DELETES_AT_ONCE) for (const each of waiting.splice(0)) each.writeHead(204).end();
  });
  let connections = 0;
  server.on('connection', () => (connections += 1));
  const keys = Array.from({ length: 10 * DELETES_AT_ONCE }, (_, at) => `log/${at}`);
  await openBucket(bucketOptions(url, KEYS)).remove(keys);
  expect(removed.sort()).toEqual(keys.map((key) => `/videos/${key}`).sort());
  expect(connections).toBeLessThan(keys.length / 2);
});
