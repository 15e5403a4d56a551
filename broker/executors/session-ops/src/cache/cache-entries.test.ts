/** The files of the cache without a store: their names, and what happens when two downloads or the clock interfere. */
import {
  copyFileSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it, vi } from 'vitest';
import { sourceKey } from './cache-rules.js';
import { NewEntry } from './new-entry.js';
import { SourceCache } from './source-cache.js';
import { digestOf } from './source-cache.test-kit.js';

const scope = new Scope();
afterEach(() => scope.close());

const BODY = Buffer.alloc(2_000, 1);
const SHA256 = digestOf(BODY);
const HEADERS = { etag: `"${digestOf(BODY, 'md5')}"`, 'transfer-encoding': 'chunked' };

async function cacheOf(limitBytes = 1 << 20) {
  const folder = new SourceCacheFolder(await scope.tempDir('entries'));
  const events = [];
  const log = { info() {}, warn: (event) => events.push(event) };
  const cache = new SourceCache(folder, { limitBytes, reserveBytes: 0, log });
  const slot = (path = '/a', sha256?: string) => cache.slot(new URL(`https://store.invalid${path}`), sha256);
  const files = () => readdirSync(folder.path).map((name) => join(folder.path, name));
  return { cache, events, slot, files };
}

async function keep(slot, headers = HEADERS): Promise<void> {
  const entry = await slot.begin(headers, undefined);
  await entry?.write([BODY], 0);
  await entry?.keep(SHA256);
}

it('another scheme, host or port is another object', () => {
  const origins = ['https://a.invalid', 'http://a.invalid', 'https://b.invalid', 'https://a.invalid:8443'];
  expect(new Set(origins.map((origin) => sourceKey(new URL(`${origin}/a`), undefined).name)).size).toBe(4);
});

it('an entry under the name of another is not served', async () => {
  const { slot, files } = await cacheOf();
  await keep(slot('/a'));
  const [a] = files();
  await keep(slot('/b'));
  copyFileSync(
    a,
    files().find((path) => path !== a),
  );
  expect(await slot('/b').open()).toBeUndefined();
  expect(files()).toEqual([a]);
});

it('a symbolic link in the place of an entry is not served, and its target stays', async () => {
  const { slot, files } = await cacheOf();
  await keep(slot());
  const [[entry], outside] = [files(), join(await scope.tempDir('outside'), 'entry')];
  renameSync(entry, outside);
  symlinkSync(outside, entry);
  expect(await slot().open()).toBeUndefined();
  expect([files(), readFileSync(outside).subarray(0, BODY.length)]).toEqual([[], BODY]);
});

it('a replaced entry is copied from its open file, because its path now names the successor', async () => {
  const { slot } = await cacheOf();
  await keep(slot());
  const old = scope.use(await slot().open());
  const path = join(await scope.tempDir('session'), 'copy');
  const create = async () => Object.assign(await open(path, 'w'), { async finish() {} });
  const clone = vi.fn();
  await old.copyTo({ create, clone }, undefined, async () => {});
  await keep(slot());
  await old.copyTo({ create, clone }, undefined, async () => {});
  expect([clone.mock.calls.length, readFileSync(path)]).toEqual([1, BODY]);
});

it('bytes that are written a second time count once', async () => {
  const { slot } = await cacheOf();
  const entry = await slot().begin(HEADERS, undefined);
  const half = BODY.subarray(1_000);
  for (const position of [0, 0, 1_000]) await entry.write([half], position);
  await entry.keep(SHA256);
  expect(scope.use(await slot().open()).facts.bytes).toBe(BODY.length);
});

it('removing an entry leaves its successor alone', async () => {
  const { slot, files } = await cacheOf();
  await keep(slot());
  const old = scope.use(await slot().open());
  await keep(slot());
  old.remove();
  expect(files()).toHaveLength(1);
  scope.use(await slot().open()).remove();
  expect(files()).toEqual([]);
});

it.each([
  ['the past', -3_600],
  ['the future, after the clock was set back', 3_600],
])('a download last written in %s is taken over, and cannot remove the new one', async (_, offsetSec) => {
  const { slot, files } = await cacheOf();
  const first = scope.use(await slot().begin(HEADERS, undefined));
  const time = Date.now() / 1_000 + offsetSec;
  utimesSync(files()[0], time, time);
  const second = await slot().begin(HEADERS, undefined);
  expect(second).toBeInstanceOf(NewEntry);
  scope.use(second);
  await first.close();
  expect(files()).toHaveLength(1);
});

it.each([
  [2_512, 1],
  [2_511, 0],
])('a body of unknown length counts with its trailer against a limit of %i', async (limitBytes, kept) => {
  const { slot, files } = await cacheOf(limitBytes);
  await keep(slot());
  expect(files()).toHaveLength(kept);
});

it('uploads do not share an entry if the ETag is too short to stand for their content', async () => {
  const { slot } = await cacheOf();
  const upload = (digit: string) => slot(`/projects/p/sources/s/${digit.repeat(36)}`, SHA256);
  await keep(upload('1'), { ...HEADERS, etag: `"${SHA256.slice(0, 8)}"` });
  expect(await upload('2').open()).toBeUndefined();
  await keep(upload('1'));
  expect(scope.use(await upload('2').open()).facts.sha256).toBe(SHA256);
});

it('a failure is logged without its message, which could quote a URL', async () => {
  const { cache, events } = await cacheOf();
  cache.noteFailure(new TypeError('https://store.invalid/a?sig=SECRET'));
  expect(events).toEqual([{ event: 'cache.failed', reason: 'TypeError' }]);
});

it('a copy whose last write fails does not get its name', async () => {
  const { slot } = await cacheOf();
  await keep(slot());
  const copy = { writev: () => Promise.reject(new Error('ENOSPC')), finish: vi.fn(), close() {} };
  const source = scope.use(await slot().open());
  await expect(source.copyTo({ create: async () => copy }, undefined, async () => {})).rejects.toThrow('ENOSPC');
  expect(copy.finish).not.toHaveBeenCalled();
});

it("a download that is taken over in its last step does not publish its successor's file", async () => {
  const { slot, files } = await cacheOf();
  const entry = await slot().begin(HEADERS, undefined);
  await entry.write([BODY], 0);
  const [unfinished] = files();
  const kept = entry.keep(SHA256);
  rmSync(unfinished);
  writeFileSync(unfinished, 'half');
  await kept;
  expect(files()).toEqual([unfinished]);
});
