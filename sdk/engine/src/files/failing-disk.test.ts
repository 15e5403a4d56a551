import { once } from 'node:events';
import { mkdirSync, readdirSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it, vi } from 'vitest';
import { Places } from './places.js';
import { writeSmall } from './transfer.js';

const UNOPENED_FD = 2 ** 31 - 1;
const scope = new Scope();
const handle = await open(import.meta.filename);
const FILE: FileHandle = Object.getPrototypeOf(handle);
await handle.close();

afterEach(() => {
  vi.restoreAllMocks();
  return scope.close();
});

const failure = (code: string): Error => Object.assign(new Error(code), { code });

it.each<[string, string, (path: string) => void]>([
  ['write', 'EBADF', () => vi.spyOn(FILE, 'fd', 'get').mockReturnValue(UNOPENED_FD)],
  ['flush', 'EIO', () => vi.spyOn(FILE, 'sync').mockRejectedValueOnce(failure('EIO'))],
  ['rename', 'EISDIR', (path) => mkdirSync(path)],
])(
  'a download whose %s fails says so, leaves no partial file, and keeps the object',
  async (_step, code, breakDisk) => {
    const content = Buffer.alloc(4 * 1024 ** 2, 'video');
    const server = createServer((request, response) =>
      request.resume().on('end', () => response.end(request.method === 'GET' ? content : '')),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    scope.defer('store', () => server.close().closeAllConnections());
    const presign = async (): Promise<string> => `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    const store = { presign, list: async () => [], move: vi.fn(), remove: vi.fn() };
    const digest = await writeSmall(presign, content, undefined);
    const folder = await scope.tempDir('disk');
    breakDisk(join(folder, 'out'));
    const delivery = new Places(store, '', undefined).deliver('key', digest, join(folder, 'out'), () => undefined);
    await expect(delivery).rejects.toMatchObject({ code });
    expect(readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isFile())).toEqual([]);
    expect(store.remove).not.toHaveBeenCalled();
  },
);
