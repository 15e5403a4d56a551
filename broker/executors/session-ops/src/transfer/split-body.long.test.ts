import { createHash, randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { collectGarbage, type RangedGet, RangedStore, Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { newFile } from '../session/folder-files.js';
import { type DownloadRequest, download } from './download.js';
import { createTransport } from './transport.js';

const scope = new Scope();
afterEach(() => scope.close());

const MIB = 1 << 20;
const [FIRST, SECOND] = [randomBytes(6 * MIB + 17), randomBytes(6 * MIB + 17)];
const EXPIRED = '<Error><Code>AccessDenied</Code><Message>Request has expired</Message></Error>';
const sha256 = (bytes: Buffer) => createHash('sha256').update(bytes).digest('hex');

/**
 * A clock for the store and the download that leaves out the stalls of a busy machine. It counts at most 5 ms of a gap
 * between two readings, and stands still in `stopDuring`. On the real clock, a stall of this process or of the disk
 * would look like a slow line, and the download would give up its split.
 */
function runningTime() {
  const LONGEST_STEP_MS = 5;
  const ticks = new EventEmitter().setMaxListeners(0);
  let [total, readAt, stops] = [0, performance.now(), 0];
  const now = () => {
    const at = performance.now();
    if (stops === 0) total += Math.min(at - readAt, LONGEST_STEP_MS);
    readAt = at;
    return total;
  };
  const timer = setInterval(() => ticks.emit('tick', now()), 1);
  scope.defer('clock', () => clearInterval(timer));
  const wait = async (ms: number) => {
    for (const end = now() + ms; now() < end; ) await once(ticks, 'tick');
  };
  const stopDuring = (work) => {
    now();
    stops += 1;
    return work.finally(() => {
      now();
      stops -= 1;
    });
  };
  return { now, wait, stopDuring };
}

/** Each connection gets 2 MiB/s, and the download's clock runs `speed` times too fast. */
async function slowStore(object = FIRST, speed = 10) {
  const store = await RangedStore.start(scope, object);
  const time = runningTime();
  store.sleep = time.wait;
  store.bytesPerSec = () => 2 * MIB;
  const transport = scope.use(createTransport({ variables: {}, allowStores: [parseStoreEntry('http://127.0.0.1:*')] }));
  const dir = await scope.tempDir('split');
  const path = join(dir, 'file');
  const create = async () => {
    const file = await newFile(path);
    const writev = (pieces, at) => time.stopDuring(file.writev(pieces, at));
    return { writev, finish: () => file.finish(), close: () => file.close() };
  };
  const get = (more: Partial<DownloadRequest> = {}) =>
    download(transport, {
      url: `http://127.0.0.1:${store.port}/o?sig=secret`,
      target: { create },
      maxBytes: 1e9,
      signal: new AbortController().signal,
      clock: { now: () => time.now() * speed, random: () => 0, sleep: async () => undefined },
      ...more,
    });
  const of = (kind: RangedGet['kind']) => store.gets.filter((each) => each.kind === kind);
  return {
    store,
    dir,
    get,
    of,
    bytesOf: (kind: RangedGet['kind']) => of(kind).reduce((sum, { sentBytes }) => sum + sentBytes, 0),
    async expectDelivery(expected = object, more: Partial<DownloadRequest> = {}) {
      expect(await get(more)).toEqual({ bytes: expected.length, sha256: sha256(expected) });
      expect(readFileSync(path).equals(expected)).toBe(true);
      await until(() => store.open.length === 0, { what: 'the end of every response' });
    },
  };
}

it('a fast store gets one request', async () => {
  const { store, expectDelivery } = await slowStore(FIRST, 1);
  store.bytesPerSec = () => Number.POSITIVE_INFINITY;
  await expectDelivery();
  expect(store.gets).toHaveLength(1);
});

it('a slow disk is not taken for a slow store', async () => {
  const { store, expectDelivery } = await slowStore(Buffer.alloc(32 * MIB, 'disk'), 1);
  store.bytesPerSec = () => Number.POSITIVE_INFINITY;
  // The pauses are not in the writes, because the clock stands still during those.
  let pauses = 0;
  const spareBytes = () => {
    pauses += 1;
    return sleep(pauses <= 4 ? 700 : 0, Number.POSITIVE_INFINITY);
  };
  await expectDelivery(undefined, { spareBytes });
  expect(store.gets).toHaveLength(1);
});

it.each<[string, (store: RangedStore) => void]>([
  ['does not announce ranges', (store) => Object.assign(store, { saysRanges: false })],
  ['has only a weak ETag', (store) => Object.assign(store, { etag: 'W/"first"' })],
  ['makes its ETag from a fixed time, as nginx does for Nix', (store) => Object.assign(store, { etag: '"1-300000"' })],
])('a slow store that %s gets one request, even for a known digest', async (_name, change) => {
  const object = FIRST.subarray(0, 3 * MIB);
  const { store, expectDelivery } = await slowStore(object);
  change(store);
  await expectDelivery(object, { sha256: sha256(object) });
  expect(store.gets).toHaveLength(1);
});

it('a slow store sends most bytes as ranges, six at a time, and progress only rises', async () => {
  const { store, bytesOf, expectDelivery } = await slowStore();
  let most = 0;
  store.intercept = () => {
    most = Math.max(most, store.open.filter(({ kind }) => kind === 'range').length);
    return false;
  };
  const progress: number[] = [];
  await expectDelivery(FIRST, { onBytes: (done) => progress.push(done) });
  expect(most).toBe(6);
  expect(bytesOf('range')).toBeGreaterThan(FIRST.length / 2);
  expect(progress).toEqual(progress.toSorted((a, b) => a - b));
});

it('a fast store that stalls once is not asked for the whole rest in tiny ranges', async () => {
  const { store, of, expectDelivery } = await slowStore(Buffer.alloc(48 * MIB, 'stall'), 1);
  store.bytesPerSec = ({ kind }) => (kind === 'whole' ? MIB / 16 : Number.POSITIVE_INFINITY);
  await expectDelivery();
  // Each range costs a round trip, and ranges for the rate of the stall would number over 700.
  expect(of('range').length).toBeLessThan(150);
}, 60_000);

it.each<[string, (store: RangedStore, get: RangedGet) => unknown]>([
  ['answers 429', (_, { response }) => response.writeHead(429).end()],
  ['resets it', (_, { response }) => response.destroy()],
  ['leaves it waiting', () => undefined],
])('a store that allows no second connection and %s serves the first to its end', async (_name, refuse) => {
  const { store, expectDelivery } = await slowStore();
  store.intercept = (get) => {
    if (get.kind !== 'whole') refuse(store, get);
    return get.kind !== 'whole';
  };
  await expectDelivery();
  expect(store.gets).toHaveLength(2);
  expect(store.gets[0]?.sentBytes).toBe(FIRST.length);
});

it('a store that closes its older connection for a new one is split only once', async () => {
  const { store, of, expectDelivery } = await slowStore();
  store.intercept = (get) => {
    for (const older of store.open) if (older !== get) older.response.destroy();
    return false;
  };
  await expectDelivery();
  expect(of('range').length).toBeLessThanOrEqual(6);
  expect(of('whole')).toHaveLength(1);
});

it('a store that allows three connections is split only once', async () => {
  const { store, of, expectDelivery } = await slowStore();
  store.intercept = ({ response }) => store.open.length > 3 && Boolean(response.writeHead(503).end());
  await expectDelivery();
  expect(of('range').length).toBeGreaterThan(2);
  expect(of('range').length).toBeLessThanOrEqual(8);
  expect(of('whole')).toHaveLength(1);
});

it('a store that announces ranges and ignores them serves the first connection to its end', async () => {
  const { store, expectDelivery } = await slowStore();
  store.honours.range = false;
  await expectDelivery();
  expect(store.gets).toHaveLength(2);
  expect(store.gets[0]?.sentBytes).toBe(FIRST.length);
});

/** Calls `act` once, at the first request of a range from `offset` on. */
function atRange(store: RangedStore, offset: number, act: (get: RangedGet) => void): void {
  store.intercept = (get) => {
    if (get.kind !== 'range' || get.from < offset) return false;
    store.intercept = () => false;
    act(get);
    return false;
  };
}

it.each<[string, (store: RangedStore, get: RangedGet) => RangedGet[]]>([
  ['one range', (_, get) => [get]],
  ['the unread connection', (store) => store.gets.filter(({ kind }) => kind === 'rest')],
  ['every connection', (store) => store.open],
])('a cut of %s does not start the download again', async (_name, victims) => {
  const { store, of, expectDelivery } = await slowStore();
  let cuts = 0;
  atRange(store, 3 * MIB, (get) => {
    const chosen = victims(store, get);
    void sleep(20).then(() => {
      for (const { response } of chosen) response.destroy();
      cuts += chosen.length;
    });
  });
  await expectDelivery();
  expect(cuts).toBeGreaterThan(0);
  expect(of('whole')).toHaveLength(1);
});

it('a range that falls silent does not stop the download', async () => {
  const { store, of, expectDelivery } = await slowStore();
  atRange(store, 3 * MIB, ({ response }) => {
    const write = response.write.bind(response);
    response.write = (piece) => write(piece.subarray(0, 10));
  });
  await expectDelivery();
  expect(of('whole')).toHaveLength(1);
}, 60_000);

it.each([true, false])('an object that is replaced meanwhile arrives as it was (If-Range: %s)', async (ifRange) => {
  const { store, expectDelivery } = await slowStore();
  store.honours.ifRange = ifRange;
  atRange(store, 3 * MIB, () => Object.assign(store, { object: SECOND, etag: '"second"' }));
  await expectDelivery(FIRST);
  expect(store.object).toBe(SECOND);
});

it.each([true, false])('it arrives as it is now if every connection breaks too (If-Range: %s)', async (ifRange) => {
  const { store, expectDelivery } = await slowStore();
  store.honours.ifRange = ifRange;
  atRange(store, 3 * MIB, () => {
    Object.assign(store, { object: SECOND, etag: '"second"' });
    for (const { response } of store.open) response.destroy();
  });
  await expectDelivery(SECOND);
});

it.each<[string, (store: RangedStore) => boolean]>([
  ['at the first range', (store) => store.gets.length > 1],
  ['during the trial', (store) => store.gets.length > 10],
  ['after a renewal of the unread connection', (store) => store.gets.slice(2, -1).some(({ kind }) => kind === 'rest')],
])(
  'a URL that expires %s still delivers the object',
  async (_name, hasExpired) => {
    const { store, expectDelivery } = await slowStore(Buffer.concat([FIRST, SECOND, FIRST, SECOND]));
    let refusals = 0;
    store.intercept = ({ response }) => {
      if (!hasExpired(store)) return false;
      refusals += 1;
      store.bytesPerSec = () => 16 * MIB;
      response.writeHead(403).end(EXPIRED);
      return true;
    };
    await expectDelivery();
    expect(refusals).toBeGreaterThan(0);
    expect(refusals).toBeLessThanOrEqual(14);
  },
  60_000,
);

/** Six ranges together get a quarter of the rate of one connection. */
function shareLine(store: RangedStore): void {
  store.bytesPerSec = ({ kind }) => {
    const hasRanges = store.open.some((get) => get.kind === 'range');
    if (!hasRanges) return 8 * MIB;
    return kind === 'range' ? MIB / 3 : MIB / 8;
  };
}

it('a split that has not helped gives way to one connection, which repeats no byte', async () => {
  const object = Buffer.concat([FIRST, SECOND, FIRST]);
  const { store, of, bytesOf, expectDelivery } = await slowStore(object);
  shareLine(store);
  await expectDelivery();
  const last = store.gets.at(-1);
  const rangesEndAt = Math.max(...of('range').map(({ from, sentBytes }) => from + sentBytes));
  expect([last?.kind, last?.from]).toEqual(['rest', rangesEndAt]);
  expect(bytesOf('range')).toBeLessThan(object.length / 2);
}, 60_000);

it('a split on a very slow line gives way to one connection, even if it takes more of that line', async () => {
  const { store, of, bytesOf, expectDelivery } = await slowStore();
  // On the download's clock, six ranges get 150 KiB/s. The connection that follows them is fast, to keep the test short.
  store.bytesPerSec = ({ kind, from }) =>
    kind === 'rest' && from > (of('range')[0]?.from ?? from) ? 16 * MIB : MIB / 4;
  await expectDelivery();
  expect(bytesOf('range')).toBeGreaterThan(0);
  expect(bytesOf('range')).toBeLessThan(FIRST.length / 2);
}, 60_000);

it('a split that has not helped loses nothing if the URL expires before its end', async () => {
  const { store, of, expectDelivery } = await slowStore(Buffer.concat([FIRST, SECOND, FIRST]));
  shareLine(store);
  store.intercept = ({ kind, response }) => {
    if (kind !== 'rest' || of('range').length === 0) return false;
    store.bytesPerSec = () => 16 * MIB;
    response.writeHead(403).end(EXPIRED);
    return true;
  };
  await expectDelivery();
  expect(of('rest').at(-1)?.response.statusCode).toBe(403);
}, 60_000);

it.each<[string, string, (stop: AbortController, isLate: () => boolean) => Partial<DownloadRequest>]>([
  ['a cancel', 'aborted', (stop, isLate) => ({ signal: stop.signal, onBytes: () => isLate() && stop.abort() })],
  ['a full disk', 'disk_full', (_, isLate) => ({ spareBytes: async () => (isLate() ? 0 : 1e9) })],
  ['a wrong digest', 'failed', () => ({ sha256: sha256(SECOND) })],
])('%s ends a split download with all its connections, and leaves no file', async (_name, code, more) => {
  const { store, dir, of, get } = await slowStore();
  await expect(get(more(new AbortController(), () => of('range').length > 8))).rejects.toMatchObject({ code });
  const requests = store.gets.length;
  await until(() => store.open.length === 0, { what: 'the end of every response' });
  expect(store.gets.length).toBeLessThanOrEqual(requests + 6);
  expect(readdirSync(dir)).toEqual([]);
});

it('a split download takes at most 32 MiB, even while the other ranges wait for a late one', async () => {
  const { store, get, bytesOf } = await slowStore(Buffer.alloc(160 * MIB, 'memory'), 2);
  store.bytesPerSec = ({ kind }) => (kind === 'range' ? Number.POSITIVE_INFINITY : 16 * MIB);
  atRange(store, 60 * MIB, ({ response }) => {
    response.cork();
    setTimeout(() => response.uncork(), 1_000);
  });
  collectGarbage();
  const before = process.memoryUsage().arrayBuffers;
  let most = 0;
  const sampler = setInterval(() => {
    most = Math.max(most, process.memoryUsage().arrayBuffers - before);
  }, 2);
  scope.defer('sampler', () => clearInterval(sampler));
  await get();
  expect(bytesOf('range')).toBeGreaterThan(80 * MIB);
  expect(most).toBeLessThan(32 * MIB);
}, 120_000);
