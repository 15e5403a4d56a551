/** Pinned sources without a sandbox: the file ops, the cache's folder, and what a crash leaves. */
import { randomBytes } from 'node:crypto';
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  fstatSync,
  linkSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { list } from '../ops/file-ops.js';
import { measure, removeGrown } from '../session/disk-usage.js';
import { folderFiles, openFile } from '../session/folder-files.js';
import { receivedBytes } from './new-entry.js';
import { SourceCache } from './source-cache.js';
import { digestOf, openCacheKit } from './source-cache.test-kit.js';

const scope = new Scope();
let kit: Awaited<ReturnType<typeof openCacheKit>>;
const [A, B] = [randomBytes(1_100_000), randomBytes(1_100_000)];
const [SHA_A, SHA_B] = [digestOf(A), digestOf(B)];
const PINNING = { services: { canPin: () => true }, ops: { list } };

beforeEach(async () => {
  kit = await openCacheKit(scope);
  kit.put('/a', A);
  kit.put('/b', B);
});
afterEach(() => scope.close());

const pin = (target = '/a') => kit.stage(target, {}, PINNING);
const op = (dir, name, args = {}, services = {}) =>
  kit.op(dir, name, args, { ...PINNING, services: { ...PINNING.services, ...services } });
const stage = (dir, target, path, services = {}) => op(dir, 'stage', { url: kit.urlOf(target), path }, services);
const pinsOf = (dir) => readdirSync(`${dir}+pins`);
const content = () => kit.files().find((path) => path.endsWith('-content'));
/** The services of an executor that has just started. */
function restarted() {
  const cache = new SourceCache(kit.folder, kit.cache.options);
  return { services: { ...PINNING.services, sourceCache: () => cache } };
}

it('a download, its entry and every hit are one file', async () => {
  const uses = [await pin(), await pin(), await kit.stage('/a', {}, restarted())];
  for (const { path, ...use } of uses) {
    expect(use).toMatchObject({ result: { bytes: A.length, sha256: SHA_A }, sha256: SHA_A, names: ['in'] });
    expect(statSync(path)).toMatchObject({ ino: statSync(content()).ino, nlink: 4, mode: 0o100600 });
    expect(readlinkSync(path)).not.toContain(kit.stateDir);
  }
  expect(kit.statuses()).toEqual([200, 304, 304]);
  expect(kit.folder.usage()).toMatchObject({ objects: 1, bytes: expect.closeTo(A.length, -5) });
});

it('an executor that cannot pin gets a copy of the same entry, and so does a small source', async () => {
  await pin();
  kit.put('/small', A.subarray(0, 1_000));
  for (const { path } of [await kit.stage('/a'), await pin('/small'), await pin('/small')])
    expect(lstatSync(path)).toMatchObject({ nlink: 1, mode: 0o100600 });
  expect(await kit.stage('/a')).toMatchObject({ sha256: SHA_A });
  expect(kit.statuses()).toEqual([200, 304, 200, 304, 304]);
});

it('file ops and the quota treat a pin like a copy', async () => {
  const answers = async (services) => {
    const dir = kit.newSession();
    const seen = [];
    const ask = (asked) => asked.catch(({ code }) => code).then((answer) => seen.push(answer));
    for (const path of ['in', 'größe/b/in', 'in']) await ask(stage(dir, '/a', path, services));
    await ask(stage(dir, '/a', 'third', { ...services, sessionQuotaBytes: A.length * 3 - 1 }));
    await ask(stage(dir, '/a', 'in/below', services));
    await ask(op(dir, 'stage', { url: kit.urlOf('/a'), path: 'large', maxBytes: A.length - 1 }, services));
    for (const path of ['./in', 'größe/b/in', 'in/below', 'größe', '.'])
      for (const name of ['stat', 'list']) await ask(op(dir, name, { path }));
    await ask(op(dir, 'read', { path: 'größe/b/in' }).then(({ content }) => digestOf(Buffer.from(content, 'base64'))));
    await ask(op(dir, 'read', { path: 'in', maxBytes: 10 }));
    kit.scripted.push(async (request, response) => [seen.push(digestOf(await buffer(request))), response.end()]);
    await ask(op(dir, 'publish', { path: 'in', putUrl: kit.urlOf('/out') }));
    const { files, largestBytes } = await measure(dir, 100);
    await removeGrown(dir, files);
    return {
      seen,
      files,
      largestBytes,
      names: readdirSync(dir),
      isPinned: lstatSync(join(dir, 'in')).isSymbolicLink(),
    };
  };
  const copied = await answers({ canPin: () => false });
  expect(copied).toMatchObject({ isPinned: false, seen: expect.arrayContaining(['disk_full', SHA_A]) });
  expect(await answers({})).toEqual({ ...copied, isPinned: true });
});

it('a hit does not disturb the upload of another pin, which watches the modification time', async () => {
  const { path } = await pin();
  utimesSync(path, 1, 1);
  await pin();
  expect(statSync(path).mtimeMs).toBe(1_000);
});

it('a stage over a pin replaces the name, not the entry, and close releases the rest', async () => {
  const { dir, path } = await pin();
  kit.put('/uncached', B, {});
  await stage(dir, '/a', 'other');
  for (const [target, pins] of [
    ['/b', 2],
    ['/uncached', 1],
  ]) {
    await stage(dir, target, 'in');
    expect([digestOf(readFileSync(path)), pinsOf(dir).length]).toEqual([SHA_B, pins]);
  }
  expect(await kit.stage('/a')).toMatchObject({ sha256: SHA_A });
  expect(kit.statuses().at(-1)).toBe(304);
  await op(dir, 'close');
  expect([readdirSync(dir), existsSync(`${dir}+pins`)]).toEqual([[], false]);
  expect(kit.folder.freeableBytes()).toBe(kit.folder.usage().bytes);
});

it("another executor's own op finds a copy that it may write", async () => {
  const { dir, path } = await pin();
  await kit.op(dir, 'append', {}, { ops: { append: async () => void appendFileSync(path, 'more') } });
  expect([digestOf(readFileSync(path).subarray(0, -4)), pinsOf(dir)]).toEqual([SHA_A, []]);
  expect(digestOf(readFileSync(content()))).toBe(SHA_A);
});

it("no other link is followed, and a pin's folder cannot be used as a session", async () => {
  const [own, other] = [await pin(), await pin('/b')];
  const links = {
    foreign: readlinkSync(other.path),
    absolute: join(`${own.dir}+pins`, pinsOf(own.dir)[0]),
    entry: content(),
    folder: `${own.dir}+pins`,
    self: '.',
  };
  for (const [name, target] of Object.entries(links)) symlinkSync(target, join(own.dir, name));
  for (const path of [...Object.keys(links), `folder/${pinsOf(own.dir)[0]}`, 'self/in'])
    await expect(op(own.dir, 'read', { path }), path).rejects.toMatchObject({ code: 'invalid_path' });
  await expect(op(`${own.dir}+pins`, 'close')).rejects.toMatchObject({ code: 'invalid_path' });
});

it('the next op releases the pin of an executor that was killed during a stage', async () => {
  const { dir } = await pin();
  linkSync(content(), join(`${dir}+pins`, '0'.repeat(24)));
  writeFileSync(join(dir, '.part-pending'), '');
  expect(await op(dir, 'stat', { path: 'in' })).toEqual({ exists: true, bytes: A.length });
  expect([readdirSync(dir), pinsOf(dir).length]).toEqual([['in'], 1]);
});

it('a pinned entry does not count as free space, and its pin outlives eviction and clearing', async () => {
  const [a, b] = [await pin(), await pin('/b')];
  expect([await kit.folder.bytesOnDiskOf(a.dir), kit.folder.bytesOnStateDisk()]).toEqual([0, 0]);
  await op(b.dir, 'close');
  expect(await kit.folder.bytesOnDiskOf(a.dir)).toBeCloseTo(B.length, -5);
  kit.folder.evictForSpace(2 ** 60);
  expect([kit.folder.usage().objects, kit.folder.freeableBytes()]).toEqual([1, 0]);
  for (const evict of [() => kit.folder.trim(0), () => kit.folder.empty()]) {
    const { path } = await pin();
    evict();
    expect([kit.files(), digestOf(readFileSync(path))]).toEqual([[], SHA_A]);
  }
});

describe('a download into a pin', () => {
  async function halfWay(more = {}) {
    const headers = { etag: `"${digestOf(A, 'md5')}"`, 'content-length': A.length };
    kit.scripted.push((_request, response) => response.writeHead(200, headers).write(A.subarray(0, 600_000)));
    const staged = kit.stage('/a', {}, { ...PINNING, ...more }).catch((error) => error);
    await until(() => kit.files().some((path) => receivedBytes(path) > 500_000));
    return { staged, rest: () => kit.requests[0].response.end(A.subarray(600_000)) };
  }

  it('is written once, and a second job waits for it', async () => {
    const { staged, rest } = await halfWay();
    expect(kit.folder.usage().bytes).toBeLessThan(100_000);
    const second = pin();
    await until(() => kit.requests.length === 2);
    rest();
    const inodes = (await Promise.all([staged, second])).map(({ path }) => statSync(path).ino);
    expect(inodes).toEqual(Array(2).fill(statSync(content()).ino));
  });

  it('goes on when the cache is emptied', async () => {
    const { staged, rest } = await halfWay();
    kit.folder.empty();
    rest();
    expect([(await staged).sha256, kit.files()]).toEqual([SHA_A, []]);
  });

  it('leaves nothing when it is cancelled', async () => {
    const cancel = new AbortController();
    const { staged } = await halfWay({ signal: cancel.signal });
    cancel.abort();
    expect(await staged).toMatchObject({ code: 'cancelled' });
    const left = readdirSync(join(kit.stateDir, 'sessions'), { recursive: true });
    expect([kit.files(), left.filter((path) => path.includes('/'))]).toEqual([[], []]);
  });
});

describe('damage', () => {
  const flip = (path) => writeFileSync(path, Buffer.from([A[0] ^ 1]), { flag: 'r+' });

  it.each([
    ['a write', flip],
    ['a truncation', (path) => truncateSync(path, 1_000)],
    ['a lost file', rmSync],
  ])('by %s is noticed at the next use', async (_name, damage) => {
    await pin();
    damage(content());
    expect([(await pin()).sha256, kit.statuses().at(-1), kit.files().length]).toEqual([SHA_A, 200, 2]);
  });

  it('that leaves no trace in the metadata is noticed after a restart, because a hit reads nothing', async () => {
    await pin();
    utimesSync(content(), 1, 1);
    await pin();
    flip(content());
    utimesSync(content(), 1, 1);
    expect((await pin()).sha256).not.toBe(SHA_A);
    expect(await kit.stage('/a', {}, restarted())).toMatchObject({ sha256: SHA_A });
    expect(kit.statuses()).toEqual([200, 304, 304, 304, 200]);
  });
});

describe('an entry with its trailer, as a copying executor and 0.3.0 write it', () => {
  const linked = (entry) => linkSync(entry, `${entry}-content`);
  const renamed = (entry) => {
    linked(entry);
    writeFileSync(`${entry}~`, readFileSync(entry).subarray(-512));
    renameSync(`${entry}~`, entry);
  };

  it.each([
    ['untouched', () => {}],
    ['after a crash that left a second name', linked],
    ['after a crash before the truncation', renamed],
  ])('is pinned in place, %s', async (_name, crash) => {
    await kit.stage('/a');
    const [entry] = kit.files();
    const { ino } = statSync(entry);
    crash(entry);
    expect(await kit.stage('/a')).toMatchObject({ sha256: SHA_A });
    for (const { path, sha256, dir } of await Promise.all([pin(), pin()]))
      expect([sha256, statSync(path).ino, pinsOf(dir).length]).toEqual([SHA_A, ino, 1]);
    expect(kit.files().map((path) => statSync(path).size)).toEqual([512, A.length]);
    expect(kit.statuses()).toEqual([200, 304, 304, 304]);
  });

  it.each([
    ['opens it', 1, 'before'],
    ['has its size', 1, 'after'],
    ['is about to detach the trailer', 3, 'after'],
  ])('stays a hit, and keeps its time, if a job pins it while another %s', async (_name, nth, when) => {
    await kit.stage('/a');
    const { ino } = statSync(kit.files()[0]);
    const handle = await open(kit.files()[0]);
    await handle.close();
    const { stat } = handle;
    let [calls, first] = [0, undefined];
    const overtake = async () => {
      spy.mockRestore();
      first = await kit.stage('/a', {}, restarted());
      // An upload of this pin would fail if the time changed.
      utimesSync(first.path, 1, 1);
    };
    const spy = vi.spyOn(Object.getPrototypeOf(handle), 'stat').mockImplementation(async function (...args) {
      const isDue = fstatSync(this.fd).ino === ino && ++calls === nth;
      if (isDue && when === 'before') await overtake();
      const stats = await stat.apply(this, args);
      if (isDue && when === 'after') await overtake();
      return stats;
    });
    const second = await pin().finally(() => spy.mockRestore());
    expect([kit.statuses(), first.sha256, second.sha256]).toEqual([[200, 304, 304], SHA_A, SHA_A]);
    for (const path of [first.path, second.path, content()])
      expect(statSync(path)).toMatchObject({ ino, size: A.length, mtimeMs: 1_000 });
  });

  it('stays a hit if a job pins it while another makes a reflink of it', async () => {
    await kit.stage('/a');
    const dir = kit.newSession();
    const files = folderFiles(dir, { sessionQuotaBytes: 1 << 30, sessionMaxFiles: 100, hostReserveBytes: 0 });
    // Like a reflink, on any file system.
    const clone = async (from, bytes) => {
      if (content() === undefined) await pin();
      copyFileSync(from, join(dir, 'clone'));
      truncateSync(join(dir, 'clone'), bytes);
      const finish = async () => renameSync(join(dir, 'clone'), join(dir, 'in'));
      return { ...(await openFile(join(dir, 'clone'))), finish };
    };
    const openFiles = () => ({ ...files, target: async (path) => ({ ...(await files.target(path)), clone }) });
    await kit.op(dir, 'stage', { url: kit.urlOf('/a'), path: 'in' }, { services: { openFiles } });
    expect([kit.statuses(), digestOf(readFileSync(join(dir, 'in')))]).toEqual([[200, 304, 304], SHA_A]);
  });

  it('is not pinned if it is damaged', async () => {
    await kit.stage('/a');
    writeFileSync(kit.files()[0], 'damage', { flag: 'r+' });
    expect([(await pin()).sha256, kit.statuses()]).toEqual([SHA_A, [200, 304, 200]]);
  });
});

it('gives a local client a copy, so its own write to the staged file leaves the entry whole', async () => {
  await pin();
  const { path } = await kit.stage('/a', {}, { ...PINNING, mayPin: false });
  expect(lstatSync(path).isFile()).toBe(true);
  writeFileSync(path, 'edited');
  expect(digestOf(readFileSync(content()))).toBe(SHA_A);
});
