/** The cache on small images of real file systems, which differ in when `statfs` shows a write or a removal. */
import { execFile, execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readFileSync, rmSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { diskSpaceSync, settleDisk } from '@reelhost/daemon/platform/disk-space';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { OpRun } from '../ops/op.js';
import { createGuardian } from '../process/guardian.js';
import { markerSequence, ownerMarker } from '../process/marker.js';
import { runProgram } from '../process/program.js';
import { ResourceWatch, resourceBounds } from '../process/resource-watch.js';
import { WorkHold } from '../process/work-hold.js';
import { hostRoom } from '../session/disk-usage.js';
import { digestOf, openCacheKit } from './source-cache.test-kit.js';

const MIB = 1024 ** 2;
const run = promisify(execFile);
const owner = ownerMarker();
const [guardian, nextMarker] = [createGuardian(owner), markerSequence(owner)];
afterAll(() => guardian.stop());

// XFS needs 300 MiB. Each image has about 230 MiB for files.
describe.each([
  ['ext4', 272],
  ['xfs', 312],
  ['btrfs', 320],
])('on %s', (type, imageMib) => {
  const isThere = requires('loop-mount', `program:mkfs.${type}`);
  const test = it.runIf(isThere);
  const [disk, scope] = [new Scope(), new Scope()];
  let root: string;
  let kit: Awaited<ReturnType<typeof openCacheKit>>;
  const freeBytes = () => diskSpaceSync(root).freeBytes;

  beforeAll(async () => {
    if (!isThere) return;
    const image = join(await disk.tempDir('image'), type);
    root = await disk.tempDir(type);
    writeFileSync(image, '');
    truncateSync(image, imageMib * MIB);
    await run(`mkfs.${type}`, ['-q', image]);
    await run('mount', ['-o', 'loop', image, root]);
    disk.defer('mount', () => void execFileSync('umount', ['-l', root]));
  });
  beforeEach(async () => {
    rmSync(join(root, 'state'), { recursive: true, force: true });
    await settleDisk(root);
    mkdirSync(join(root, 'state', 'source-cache'), { recursive: true, mode: 0o700 });
    kit = await openCacheKit(scope, join(root, 'state'));
  });
  afterEach(() => scope.close());
  afterAll(() => disk.close());

  /** A file that takes its space without the cost of writing it. */
  const allocate = (path, bytes) => run('fallocate', ['-l', String(bytes), path]);

  /** Entries of 20 MiB, the oldest first, beside other files that leave `freeMib`. */
  async function fill(count, freeMib) {
    const entries = Array.from({ length: count }, (_, at) => join(kit.folder.path, String(at).repeat(64)));
    for (const [at, path] of entries.entries()) {
      await allocate(path, 20 * MIB);
      utimesSync(path, at + 1, at + 1);
    }
    await allocate(join(kit.stateDir, 'other'), freeBytes() - freeMib * MIB);
    await run('sync', ['-f', root]);
    return entries;
  }

  /** Its ETag is weak, so it needs no room in the cache. */
  async function expectStaged(mib, headers = { 'content-length': mib * MIB }) {
    const body = Buffer.alloc(mib * MIB, randomBytes(1_009));
    kit.scripted.push((_request, response) => response.writeHead(200, { etag: 'W/"1"', ...headers }).end(body));
    expect(await kit.cache.evictDuring(() => kit.stage('/large'))).toMatchObject({ sha256: digestOf(body) });
  }

  /** Runs a shell script as the program of an op. */
  async function expectRuns(script, { quotaMib = 1_000, reserveMib = 0 } = {}) {
    const sessionDir = join(kit.stateDir, 'session');
    mkdirSync(sessionDir);
    const bounds = { maxOutputBytes: 1_000 * MIB, sessionQuotaBytes: quotaMib * MIB, sessionMaxFiles: 10 };
    const resources = new ResourceWatch(resourceBounds());
    const services = { guardian, nextMarker, resources, priority: 'low', hold: new WorkHold(), ...bounds };
    const { signal } = new AbortController();
    const op = { ...bounds, sessionDir, services, signal, hostReserveBytes: reserveMib * MIB, cache: kit.cache };
    const request = { name: 'sh', program: '/bin/sh', argv: ['-c', script], environment: { PATH: '/usr/bin:/bin' } };
    const ended = kit.cache.evictDuring(() => runProgram(op as unknown as OpRun, request));
    expect(await ended).toMatchObject({ exitCode: 0 });
  }

  test("a program's largest file includes the space that another process has just evicted", async () => {
    for (const path of await fill(3, 20)) rmSync(path);
    await expectRuns('head -c 40M /dev/zero >output');
  });

  test('a stage gets the space of the oldest entries, and of no more than it needs', async () => {
    const entries = await fill(6, 45);
    await expectStaged(55);
    expect(kit.files()).toEqual(expect.arrayContaining(entries.slice(-2)));
  });

  test('a stage and a program get the space that another process has just evicted', async () => {
    const [first, ...others] = await fill(3, 10);
    rmSync(first);
    expect(await hostRoom(root, 0, kit.cache, 65 * MIB)).toBeGreaterThan(65 * MIB);
    rmSync(others[0]);
    await expectStaged(60);
  });

  test('a stage gets the space of entries that another job has open', async () => {
    for (const path of await fill(2, 10)) {
      const file = openSync(path, 'r');
      scope.defer('reader', () => closeSync(file));
    }
    await expectStaged(40);
  });

  test('a program writes more than was free, and the host never sees the disk full', async () => {
    await fill(4, 45);
    await kit.cache.evictDuring(async () => {
      const file = await open(join(kit.stateDir, 'output'), 'w');
      scope.defer('output', () => file.close());
      for (let mib = 0; mib < 90; mib += 1) {
        await file.writeFile(Buffer.alloc(MIB));
        expect(await hostRoom(root, 0, kit.cache)).toBeGreaterThan(0);
        await sleep(5);
      }
    });
  });

  test('a stage that fits is not refused for blocks that its own file holds', async () => {
    await fill(0, 100);
    await expectStaged(80);
  });

  test('a stage that cannot fit evicts nothing', async () => {
    await fill(2, 50);
    kit.scripted.push((_request, response) => response.writeHead(200, { 'content-length': 100 * MIB }).flushHeaders());
    await expect(kit.stage('/large')).rejects.toMatchObject({ code: 'disk_full' });
    expect(kit.files()).toHaveLength(2);
  });

  test('a pin needs no extra space and keeps its content, and an unpinned entry is evicted for its copy', async () => {
    const body = Buffer.alloc(20 * MIB + 1, randomBytes(1_009));
    const [whole, pinning] = [{ sha256: digestOf(body) }, { services: { canPin: () => true } }];
    kit.put('/a', body);
    const first = await kit.stage('/a', {}, pinning);
    await fill(0, 10);
    const hit = await kit.stage('/a', {}, pinning);
    expect([first, hit, kit.statuses()]).toMatchObject([whole, whole, [200, 304]]);
    expect(await hostRoom(root, 0, kit.cache)).toBeLessThan(body.length);
    const unpinning = kit.op(hit.dir, 'own', {}, { ops: { own: async () => ({}) } });
    await expect(unpinning).rejects.toMatchObject({ code: 'disk_full', retryable: true });
    expect(digestOf(readFileSync(hit.path))).toBe(whole.sha256);

    for (const { dir } of [first, hit]) await kit.op(dir, 'close', {});
    expect([await kit.stage('/a'), kit.statuses().slice(2)]).toMatchObject([whole, [304, 200]]);
  });

  if (type === 'xfs') {
    // The file stays open, and so keeps its preallocated blocks, until the session has been measured.
    const WRITE = 'exec >output; dd if=/dev/zero bs=1M count=70 status=none; sleep 1.5';
    test('preallocated blocks do not count against the quota', () => expectRuns(WRITE, { quotaMib: 80 }));
    test("preallocated blocks do not count against the host's reserve", () =>
      expectRuns(WRITE, { reserveMib: Math.floor(freeBytes() / MIB) - 80 }));
  }

  if (type === 'ext4') return;
  test('a hit shares the blocks of its entry, which it can neither alter nor inherit damage from', async () => {
    const body = randomBytes(10_000_001);
    const whole = { sha256: digestOf(body), names: ['in'] };
    kit.put('/a', body);
    await kit.stage('/a');
    await run('sync', ['-f', root]);

    const before = freeBytes();
    const hit = await kit.stage('/a');
    expect(hit).toMatchObject(whole);
    expect(before - freeBytes()).toBeLessThan(body.length / 10);

    writeFileSync(hit.path, 'altered', { flag: 'r+' });
    expect(await kit.stage('/a')).toMatchObject(whole);
    expect(kit.statuses()).toEqual([200, 304, 304]);

    const [entry] = kit.files();
    writeFileSync(entry, readFileSync(entry).fill(0, 4096, 8192));
    expect(await kit.stage('/a')).toMatchObject(whole);
    expect(kit.statuses().slice(3)).toEqual([304, 200]);
  });
});
