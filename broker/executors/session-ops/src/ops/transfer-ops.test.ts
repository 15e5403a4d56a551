import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { expect, it, onTestFinished, vi } from 'vitest';
import { folderFiles } from '../session/folder-files.js';
import { createTransport } from '../transfer/transport.js';
import type { OpRun, Services } from './op.js';
import { publish, stage } from './transfer-ops.js';

it('stage removes what a killed executor left of a download, so that it does not count against the quota', async () => {
  const sessionDir = await mkdtemp(join(tmpdir(), 'reelhost-stage-'));
  const store = createServer((_request, response) => response.end('object'));
  const transport = createTransport({ variables: {}, allowStores: [parseStoreEntry('http://127.0.0.1:*')] });
  try {
    await new Promise<void>((resolve) => store.listen(0, '127.0.0.1', resolve));
    await mkdir(join(sessionDir, 'in'));
    await writeFile(join(sessionDir, 'in', '.part-0123'), Buffer.alloc(1 << 20));
    const services = { transport, sessionQuotaBytes: 1 << 20, sessionMaxFiles: 100 } as unknown as Services;
    const bounds = { ...services, hostReserveBytes: 0 };
    const run: OpRun = {
      files: folderFiles(sessionDir, bounds),
      sessionDir,
      services,
      maxOutputBytes: Number.POSITIVE_INFINITY,
      hostReserveBytes: 0,
      signal: new AbortController().signal,
      timeLimitMs: 60_000,
      progress: () => undefined,
    };
    const url = `http://127.0.0.1:${(store.address() as AddressInfo).port}/o`;
    expect(await stage({ url, path: 'in/clip.mp4' }, run)).toMatchObject({ bytes: 6 });
    expect(await readdir(join(sessionDir, 'in'))).toEqual(['clip.mp4']);
  } finally {
    transport.close();
    store.close();
    await rm(sessionDir, { recursive: true });
  }
});

/** A session whose store answers with `answer`. */
async function sessionAt(answer: RequestListener): Promise<{ run: OpRun; url: string }> {
  const sessionDir = await mkdtemp(join(tmpdir(), 'reelhost-stage-'));
  const store = createServer(answer);
  const transport = createTransport({ variables: {}, allowStores: [parseStoreEntry('http://127.0.0.1:*')] });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    transport.close();
    store.close().closeAllConnections();
    await rm(sessionDir, { recursive: true });
  });
  await once(store.listen(0, '127.0.0.1'), 'listening');
  const limits = { sessionQuotaBytes: 1 << 30, sessionMaxFiles: 100, maxOutputBytes: 1 << 30, hostReserveBytes: 0 };
  const run: OpRun = {
    ...limits,
    files: folderFiles(sessionDir, limits),
    sessionDir,
    services: { transport, ...limits } as unknown as Services,
    signal: new AbortController().signal,
    timeLimitMs: 60_000,
    progress: vi.fn(),
    warn: vi.fn(),
  };
  return { run, url: `http://127.0.0.1:${(store.address() as AddressInfo).port}/o` };
}

it.each([
  ['writev', 'ENOSPC', 'disk_full'],
  ['finish', 'EIO', 'stage_failed'],
])('if the %s of a download fails with %s, only the op fails, and nothing is left', async (method, code, error) => {
  const content = Buffer.alloc(8 << 20);
  const { run, url } = await sessionAt((_request, response) => response.end(content));
  const target = await run.files.target('in');
  const fail = (): Promise<never> => Promise.reject(Object.assign(new Error(code), { code }));
  const create: typeof target.create = async () => ({ ...(await target.create()), [method]: fail });
  vi.spyOn(run.files, 'target').mockResolvedValueOnce({ ...target, create });
  await expect(stage({ url, path: 'in' }, run)).rejects.toMatchObject({ code: error });
  expect(await readdir(run.sessionDir)).toEqual([]);
  expect(await stage({ url, path: 'in' }, run)).toMatchObject({ bytes: content.length });
});

it('an upload that begins again is logged, and its percentage starts over', async () => {
  let nowMs = 0;
  // Every block of the file is then due for a report.
  vi.spyOn(performance, 'now').mockImplementation(() => {
    nowMs += 500;
    return nowMs;
  });
  const statuses = [520, 200];
  const { run, url } = await sessionAt((request, response) =>
    request.resume().on('end', () => response.writeHead(statuses.shift() ?? 500).end()),
  );
  await writeFile(join(run.sessionDir, 'out'), Buffer.alloc(8 << 20));
  await publish({ path: 'out', putUrl: `${url}?secret` }, run);
  expect(vi.mocked(run.warn)?.mock.calls).toEqual([[`the upload begins again: the store answered 520: ${url}`]]);
  const percents = vi.mocked(run.progress).mock.calls.map(([{ percent }]) => percent);
  const oneTry = percents.slice(0, percents.indexOf(0));
  expect([oneTry.length > 1, oneTry.at(-1)]).toEqual([true, 99]);
  expect(percents).toEqual([...oneTry, 0, ...oneTry]);
});
