/** The log in a store that allows one write per second for a key, as Google's store and R2 do. Its clock stands still. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Cancelled } from '../errors.js';
import { LogStore } from './log-store.js';
import { Diverged, OpLog } from './op-log.js';

const scope = new Scope();
afterEach(() => scope.close());

let bucket: Awaited<ReturnType<typeof startBucket>>;
beforeEach(async () => {
  bucket = await startBucket();
});

async function startBucket() {
  const [objects, writtenAt] = [new Map(), new Map()];
  const server = createServer(async (request, response) => {
    const key = request.url.slice(1);
    const body = await text(request);
    const refuse = (status) => response.writeHead(status).end('<Code>Refused</Code>');
    if (request.method === 'GET')
      return objects.has(key) && !bucket.refuses(key) ? response.end(objects.get(key)) : refuse(bucket.absentStatus);
    if (bucket.nowMs - writtenAt.get(key) < 1_000) {
      bucket.throttled.push(key);
      // The client's next try comes late enough.
      writtenAt.delete(key);
      return refuse(429);
    }
    writtenAt.set(key, bucket.nowMs);
    objects.set(key, body);
    bucket.bytes += body.length;
    bucket.onWrite();
    response.end();
  });
  scope.defer('store', () => void server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const store = {
    presign: async ({ key }) => `http://127.0.0.1:${server.address().port}/${key}`,
    list: async (prefix, after = '') => {
      if (!bucket.lists) throw new Error('access denied');
      const keys = [...objects.keys()].filter((key) => key.startsWith(prefix) && key > after);
      return keys.sort().map((key) => ({ key, bytes: 1 }));
    },
    remove: async (keys) => {
      for (const key of keys) objects.delete(key);
    },
  };
  const faults = { lists: true, absentStatus: 404, refuses: () => false, onWrite: () => undefined };
  return { objects, store, nowMs: 0, bytes: 0, throttled: [], ...faults };
}

/** Starts a run, and makes its calls in the job. Each sends a file or uses it, so the first calls grow too. */
async function run(jobId, isNew, count, signal) {
  const store = new LogStore(bucket.store, 'log', signal, () => bucket.nowMs);
  const log = new OpLog({ store, work: { request: '', onRestart: 'repeat', hasJournal: true }, warn: () => undefined });
  log.called('writeFile', '0');
  const isUsable = await log.claim(jobId, isNew);
  if (isUsable) await log.markRestored();
  for (let at = 0; isUsable && at < count; at += 1) {
    log.called(at % 2 === 0 ? 'writeFile' : 'exec', `${at}`);
    await log.next(`${at}`);
  }
  return { log, isUsable };
}

const stored = () => new LogStore(bucket.store, 'log', undefined).read(false, true);
const recordKey = (number) => [...bucket.objects.keys()].find((key) => key.endsWith(`/${number}.json`));

test('1,000 ops write at most twelve times the bytes of 100', async () => {
  const bytesOf = async (count) => {
    Object.assign(bucket, { bytes: 0, nowMs: bucket.nowMs + 1_000 });
    const { log } = await run('job', true, count);
    expect((await stored()).opIds).toHaveLength(count);
    await log.markClosing();
    await log.remove(bucket.store);
    return bucket.bytes;
  };
  expect(await bytesOf(1_000)).toBeLessThanOrEqual(12 * (await bytesOf(100)));
});

describe.each([
  ['a store that lists', { lists: true, absentStatus: 404 }],
  ['a store that cannot list', { lists: false, absentStatus: 404 }],
  ['a bucket that denies absent objects', { lists: true, absentStatus: 403 }],
])('in %s', (_, kind) => {
  beforeEach(() => void Object.assign(bucket, kind));

  test('restarts, new jobs and the close write no key twice, and leave nothing', async () => {
    await run('first', true, 20);
    await run('first', false, 25);
    const { log } = await run('first', false, 25);
    expect([log.isRepeating, log.isAhead]).toEqual([true, false]);
    await log.claim('second', true);
    await log.next('other');
    expect(await stored()).toMatchObject({ jobId: 'second', opIds: [expect.any(String)] });
    await log.markClosing();
    expect((await run('second', false, 0)).isUsable).toBe(false);
    await log.remove(bucket.store);
    expect([bucket.throttled, [...bucket.objects.keys()]]).toEqual([[], []]);
  });

  test.each([1, 2, 3, 17, 18])('a run that dies at write %i leaves a log with all its ops', async (writes) => {
    const death = new AbortController();
    bucket.onWrite = () => bucket.objects.size === writes && death.abort();
    await expect(run('job', true, 20, death.signal)).rejects.toThrow(Cancelled);
    expect((await stored()).opIds).toHaveLength(writes - 1);
    await run('job', false, 20);
    expect((await stored()).opIds).toHaveLength(20);
    expect(bucket.throttled).toEqual([]);
  });

  test('records that outlived their head are no part of the next log', async () => {
    await run('earlier', true, 5);
    bucket.objects.delete('log.json');
    bucket.nowMs += 1_000;
    const { log } = await run('job', true, 2);
    expect(await stored()).toMatchObject({ jobId: 'job', opIds: { length: 2 } });
    await log.remove(bucket.store);
    expect(bucket.objects.size).toBe(kind.lists ? 0 : 5);
  });

  test('a record that is refused for a moment is not taken for the end of the log', async () => {
    await run('job', true, 3);
    let refusals = 2;
    bucket.refuses = (key) => key === recordKey(3) && refusals-- > 0;
    expect((await stored()).opIds).toHaveLength(3);
  });
});

test.each([
  ['missing', (key) => bucket.objects.delete(key)],
  ['cut off', (key) => bucket.objects.set(key, '{"aft')],
  ['replaced by a late upload', (key) => bucket.objects.set(key, bucket.objects.get(key).replace('"2-', '"2-0'))],
])('a log with a record that is %s counts as none', async (_, damage) => {
  await run('job', true, 4);
  damage(recordKey(2));
  expect((await run('job', false, 4)).isUsable).toBe(false);
});

test('a restart that departs from the log is noticed at any record', async () => {
  await run('job', true, 20);
  await expect((await run('job', false, 18)).log.next('other')).rejects.toThrow(Diverged);
});

test('a new job renews an old head, so that the head expires no sooner than the job', async () => {
  await run('first', true, 3);
  bucket.nowMs += 86_400_000;
  await run('second', true, 1);
  expect([bucket.objects.size, JSON.parse(bucket.objects.get('log.json')).log.jobId]).toEqual([2, 'second']);
});

test('a store may refuse to sign for an absent object', async () => {
  const { presign } = bucket.store;
  bucket.store.presign = (order) =>
    order.method === 'GET' && !bucket.objects.has(order.key) ? Promise.reject(new Error('absent')) : presign(order);
  await run('job', true, 3);
  expect((await stored()).opIds).toHaveLength(3);
});
