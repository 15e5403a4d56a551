/** Which answers are kept and shared, as the op `stage` shows it. */
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { keepableEtag, sourceKey } from './cache-rules.js';
import { writeTrailer } from './entry-trailer.js';
import { digestOf, openCacheKit } from './source-cache.test-kit.js';

const scope = new Scope();
let kit: Awaited<ReturnType<typeof openCacheKit>>;
beforeEach(async () => {
  kit = await openCacheKit(scope);
});
afterEach(() => scope.close());

const [A, B] = [randomBytes(10_000), randomBytes(10_000)];
const KMS = { 'x-amz-server-side-encryption': 'aws:kms' };
const HEX = 'f'.repeat(32);
const httpDate = (sec) => new Date(sec * 1_000).toUTCString();
const nginx = (sec) => `"${sec.toString(16)}-2710"`;
const expectStaged = async (target, body, args = {}) =>
  expect((await kit.stage(target, args)).sha256).toBe(digestOf(body));

it('an ETag from a modification time is kept only if that time is real and has passed', () => {
  const now = 1_800_000_000;
  const isKept = (etag, more = {}) =>
    keepableEtag({ etag, 'content-length': '1', date: httpDate(now), ...more }) !== undefined;
  for (const [sec, expected] of [
    [now - 1, true],
    [now, false],
    [now + 3_600, false],
    [0, false],
    [1, false],
    [499_162_500, false],
  ]) {
    const modified = { 'last-modified': httpDate(sec) };
    const apache = `"2710-${(sec * 1e6).toString(16)}"`;
    const found = [isKept(nginx(sec)), isKept(apache, modified), isKept(`"${HEX}-2"`, modified)];
    expect([sec, ...found]).toEqual([sec, expected, expected, true]);
  }
  expect(isKept(nginx(now - 9), { date: undefined })).toBe(false);
});

describe('content that contradicts its ETag', () => {
  const base64 = (kind) => Buffer.from(digestOf(A, kind), 'hex').toString('base64');

  it.each([
    ['MD5', digestOf(A, 'md5').toUpperCase()],
    ['SHA-256', digestOf(A).toUpperCase()],
    ['MD5 in base64', base64('md5')],
    ['SHA-256 in base64', base64('sha256')],
    ['SHA-256 with its name', `sha256:${digestOf(A)}`],
  ])('is not cached, so a rerun corrects damage in transit (%s)', async (_name, digest) => {
    const etag = `"${digest}"`;
    kit.put('/a', B, { etag });
    await kit.stage('/a');
    kit.put('/a', A, { etag });
    for (const _use of [1, 2]) await expectStaged('/a', A);
    expect(kit.statuses()).toEqual([200, 200, 304]);
  });

  it.each([
    ['SSE-KMS', KMS, {}],
    ["the op's own digest", {}, { sha256: digestOf(A) }],
  ])('is kept with %s', async (_name, headers, args) => {
    kit.put('/a', A, { etag: `"${HEX}"`, ...headers });
    for (const _use of [1, 2]) await expectStaged('/a', A, args);
    expect(kit.statuses()).toEqual([200, 304]);
  });

  it("is not served without the op's own digest, because the ETag may be a hash of time and size", async () => {
    kit.put('/a', A, { etag: `"${HEX}"` });
    await expectStaged('/a', A, { sha256: digestOf(A) });
    kit.put('/a', B, { etag: `"${HEX}"` });
    await expectStaged('/a', B);
  });

  it('does not prevent a later, correct download from entering a full cache', async () => {
    kit.limitBytes = 15_000;
    kit.put('/a', B, { etag: `"${digestOf(A, 'md5')}"` });
    await kit.stage('/a');
    kit.put('/b', B);
    await kit.stage('/b');
    kit.put('/a', A);
    for (const _use of [1, 2, 3]) await expectStaged('/a', A);
    expect(kit.statuses().at(-1)).toBe(304);
  });
});

describe('credentials', () => {
  const temporary = (id) => `/a?X-Amz-Credential=${id}%2F20260101%2Fauto&X-Amz-Security-Token=${id}`;

  it.each([
    ['AssumeRole', temporary, `"${digestOf(A, 'md5')}"`],
    ['AssumeRole and a multipart upload', temporary, `"${HEX}-12"`],
    ['signature version 2', (id) => `/a?AWSAccessKeyId=${id}&x-amz-security-token=${id}`, `"${HEX}-2"`],
    ["CloudFront's policies", (id) => `/a?Policy=${id}&Signature=${id}&Key-Pair-Id=K`, '"1"'],
  ])('that rotate share one entry: %s', async (_name, targetOf, etag) => {
    for (const id of ['ASIA1', 'ASIA2']) {
      kit.put(targetOf(id), A, { etag });
      await expectStaged(targetOf(id), A);
    }
    await expect(kit.stage(targetOf('ASIA3'))).rejects.toThrow('no such object');
    expect(kit.statuses()).toEqual([200, 304, 404]);
  });

  it.each([
    ['permanent keys', (id) => `/a?X-Amz-Credential=${id}%2F20260101`, `"${HEX}-2"`],
    ['temporary keys and an ETag that is a version number', temporary, '"1"'],
    ['a Policy that is no signature', (id) => `/a?Policy=${id}`, `"${HEX}-2"`],
  ])('of two tenants share nothing with %s', async (_name, targetOf, etag) => {
    for (const _use of [1, 2]) {
      for (const [id, body] of Object.entries({ one: A, two: B })) {
        kit.put(targetOf(id), body, { etag });
        await expectStaged(targetOf(id), body);
      }
    }
    expect(kit.statuses()).toEqual([200, 200, 304, 304]);
  });
});

it.each([
  ['a multipart upload', { etag: `"${HEX}-2"` }, 0],
  ['SSE-KMS', { etag: `"${HEX}"`, ...KMS }, 0],
  ['another SHA-256', { etag: `"${HEX}${HEX}"` }, 0],
  ['a store that has given a false MD5 before', { etag: `"${HEX}"` }, 1],
])(
  "an engine's upload that cannot be kept evicts nothing and makes nobody wait: %s",
  async (_name, headers, before) => {
    const stage = () => {
      const target = `/bucket/projects/p/sources/s/${randomUUID()}`;
      kit.put(target, B, headers);
      return expectStaged(target, B, { sha256: digestOf(B) });
    };
    if (before) await stage();
    kit.put('/a', A);
    await kit.stage('/a');
    kit.limitBytes = 15_000;
    await stage();
    expect(kit.files()).toHaveLength(1);

    kit.limitBytes = undefined;
    kit.scripted.push((_request, response) => {
      response.writeHead(200, { ...headers, 'content-length': B.length }).write(B.subarray(0, 5_000));
    });
    const asked = kit.requests.length;
    const slow = stage();
    await until(() => kit.requests.length > asked);
    await stage();
    kit.requests[asked].response.end(B.subarray(5_000));
    await slow;
    expect(kit.requests).toHaveLength(asked + 2);
  },
);

describe('an entry of 0.3.0', () => {
  const now = Math.floor(Date.now() / 1_000);

  it('keeps its name', () => {
    const url = new URL('https://a.invalid/b/k?X-Amz-Credential=ASIA1%2F2026&X-Amz-Security-Token=t&versionId=2');
    expect(sourceKey(url, undefined).name).toBe('1fe7259816b0b997cee932a9e9942bfeb802945151a1dce39d232faed8fd5e74');
  });

  it.each([
    ['its MD5', `"${digestOf(A, 'md5')}"`, A],
    ['its SHA-256', `"${digestOf(A)}"`, A],
    ['an opaque ETag', '"v1"', A],
    ['a time before it was kept', nginx(now - 7_200), A],
    ['another MD5', `"${digestOf(B, 'md5')}"`, B],
    ['another SHA-256', `"${digestOf(B)}"`, B],
    ['a time that was ahead when it was kept', nginx(now - 60), B],
    ['a fixed time', nginx(1), B],
  ])('with %s is served only if it would be kept today', async (_name, etag, body) => {
    const { name } = sourceKey(new URL(`${kit.origin}/a`), undefined);
    const trailer = writeTrailer(name, { etag, bytes: A.length, sha256: digestOf(A), crc32: crc32(A) });
    const path = join(kit.folder.path, name);
    mkdirSync(kit.folder.path, { mode: 0o700 });
    writeFileSync(path, Buffer.concat([A, trailer]));
    utimesSync(path, now - 3_600, now - 3_600);
    kit.put('/a', body, { etag });
    await expectStaged('/a', body);
    expect(kit.statuses()).toEqual(body === A ? [304] : [304, 200]);
    expect(kit.files().some((file) => readFileSync(file).includes(A))).toBe(body === A);
  });
});
