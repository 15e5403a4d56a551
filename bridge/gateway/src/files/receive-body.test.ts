/** Uploads to the built-in store while its disk fails or is slow, and while the gateway stops. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Scope, until } from '@reelhost/fixtures/harness';
import Sqlite from 'better-sqlite3';
import { afterEach, expect, it, vi } from 'vitest';
import { type LocalFilesOptions, openLocalFiles } from './index.js';

const MIB = 1024 ** 2;
const scope = new Scope();
const handle = await open(import.meta.filename);
const FILE: FileHandle = Object.getPrototypeOf(handle);
await handle.close();
const { sync, write } = FILE;

afterEach(() => {
  vi.restoreAllMocks();
  return scope.close();
});

async function startStore(options: Partial<LocalFilesOptions> = {}) {
  const stateDir = options.stateDir ?? (await scope.tempDir('files'));
  const server = createServer((request, response) => files.handle(request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const files = openLocalFiles({
    stateDir,
    publicUrl: () => `http://127.0.0.1:${port}`,
    spareDiskBytes: 0,
    ...options,
  });
  scope.defer('store', () => {
    files.close();
    server.close().closeAllConnections();
  });
  return {
    stateDir,
    files,
    blobs: (): string[] => readdirSync(join(stateDir, 'files', 'blobs')),
    get: async (key: string): Promise<string> => (await fetch(await files.presign({ method: 'GET', key }))).text(),
    put: async (key: string, body: string | Uint8Array<ArrayBuffer>): Promise<Response> =>
      fetch(await files.presign({ method: 'PUT', key }), { method: 'PUT', body }),
    /** Sends the first four of `bytes` bytes, in one packet with the head. */
    async begin(key: string, bytes: number): Promise<Socket> {
      const { pathname, search } = new URL(await files.presign({ method: 'PUT', key }));
      const socket = connect(port, '127.0.0.1').on('error', () => undefined);
      socket.write(`PUT ${pathname}${search} HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes}\r\n\r\nhalf`);
      return socket;
    },
  };
}

/** Runs `before` ahead of that call of a method of any file, counted from 1. */
function interceptCall(method: 'write' | 'sync', number: number, before: () => Promise<unknown>): void {
  let calls = 0;
  vi.spyOn(FILE, method).mockImplementation(async function (this: FileHandle, ...args: unknown[]) {
    calls += 1;
    if (calls === number) await before();
    return Reflect.apply({ write, sync }[method], this, args);
  });
}

const answerOn = (socket: Socket): Promise<string> =>
  new Promise((resolve) => socket.once('data', (data) => resolve(String(data))).once('close', () => resolve('closed')));

it.each([
  ['a write', 'write', 3, MIB, 'ENOSPC'],
  ['a flush on the way', 'sync', 1, 33 * MIB, 'EIO'],
  ['the last flush', 'sync', 1, MIB, 'ENOSPC'],
  ['the flush of the folder', 'sync', 2, MIB, 'EIO'],
] as const)('if %s fails, only that upload is refused', async (_what, method, number, bytes, code) => {
  const onDiskFailure = vi.fn();
  const { put, get, blobs } = await startStore({ onDiskFailure });
  await put('video', 'the old one');
  interceptCall(method, number, () => Promise.reject(Object.assign(new Error(`${code}: /a/path`), { code })));
  const refused = await put('video', Buffer.alloc(bytes));
  expect([refused.status, await refused.json()]).toEqual([
    502,
    { error: 'store_failed', message: `the file could not be stored or read (${code}); check the gateway's disk` },
  ]);
  expect([await get('video'), blobs().length]).toEqual(['the old one', 1]);
  await put('video', 'the new one');
  expect(await get('video')).toBe('the new one');
  expect(onDiskFailure.mock.calls).toEqual([[expect.objectContaining({ code })]]);
});

it('if the file cannot get its name in the index, only that upload is refused', async () => {
  const { put, get, blobs, stateDir } = await startStore();
  const index = new Sqlite(join(stateDir, 'files', 'files.sqlite'));
  index.exec("CREATE TRIGGER full BEFORE INSERT ON files WHEN NEW.key = 'a' BEGIN SELECT RAISE(FAIL, 'full'); END");
  index.close();
  expect([(await put('a', 'one')).status, blobs()]).toEqual([502, []]);
  await put('b', 'two');
  expect(await get('b')).toBe('two');
});

it.each([
  ['a write', 'write', 1],
  ['the flush of the file', 'sync', 1],
  ['the flush of the folder', 'sync', 2],
] as const)('%s may take longer than a client may be silent', async (_what, method, number) => {
  const { begin, files } = await startStore({ stalledAfterMs: 50 });
  // The disk goes on only when a silent client, which has come later, has been closed.
  interceptCall(method, number, async () => expect(await answerOn(await begin('silent', 100))).toBe('closed'));
  expect(await answerOn(await begin('video', 4))).toMatch(/^HTTP\/1.1 200/);
  expect(await files.list('')).toMatchObject([{ key: 'video', bytes: 4 }]);
});

it('a large upload is flushed on the way, and its writes go on meanwhile', async () => {
  const { put } = await startStore();
  const flushedAtMib: number[] = [];
  const mibOf = async (file: FileHandle): Promise<number> => Math.floor((await file.stat()).size / MIB);
  vi.spyOn(FILE, 'sync').mockImplementation(async function (this: FileHandle) {
    if (!(await this.stat()).isFile()) return;
    flushedAtMib.push(await mibOf(this));
    if (flushedAtMib.length === 1) await until(async () => (await mibOf(this)) >= 64, { timeoutMs: 60_000 });
  });
  expect((await put('video', Buffer.alloc(70 * MIB, randomBytes(1_000)))).status).toBe(200);
  expect(flushedAtMib).toHaveLength(3);
  expect(flushedAtMib[0]).toBeGreaterThanOrEqual(32);
});

it('a stop removes its unfinished uploads at once, and leaves those of a gateway that shares the folder', async () => {
  const first = await startStore();
  await first.put('whole', 'video');
  const running = await first.begin('running', 8);
  await until(() => first.blobs().length === 2, { what: 'the upload to begin' });
  const kept = first.blobs();
  const second = await startStore({ stateDir: first.stateDir });
  await second.begin('stopped', 100);
  await until(() => first.blobs().length === 3, { what: 'the second upload to begin' });
  second.files.close();
  expect(first.blobs()).toEqual(kept);
  running.write('rest');
  expect(await answerOn(running)).toMatch(/^HTTP\/1.1 200/);
  expect([await first.get('whole'), await first.get('running')]).toEqual(['video', 'halfrest']);
});
