import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import type { FileStore } from './file-store.js';
import { Leftovers, writeWhole } from './local-files.js';
import { Places } from './places.js';

const scope = new Scope();
afterEach(() => scope.close());

it.each([238, 239, 255])(
  'downloads to a name of %i bytes, and finds only its own unfinished download',
  async (bytes) => {
    const dir = await scope.tempDir('places');
    const nameOf = (letter: string): string => `${'é'.repeat(100)}${'x'.repeat(bytes - 205)}${letter}.mp4`;
    let partial = '';
    const server = createServer((_request, response) => {
      [partial = ''] = readdirSync(dir);
      response.setHeader('connection', 'close').end('video');
    });
    scope.defer('store', () => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    const store = { presign: async () => url, remove: async () => undefined } as unknown as FileStore;
    const digest = { bytes: 5, sha256: createHash('sha256').update('video').digest('hex') };
    await new Places(store, 'f/', undefined).deliver('key', digest, join(dir, nameOf('a')), () => undefined);
    expect(readFileSync(join(dir, nameOf('a')), 'utf8')).toBe('video');

    writeFileSync(join(dir, partial), 'of a killed download');
    await new Leftovers().remove(join(dir, nameOf('b')));
    expect(readdirSync(dir)).toHaveLength(2);
    await new Leftovers().remove(join(dir, nameOf('a')));
    expect(readdirSync(dir)).toEqual([nameOf('a')]);
  },
);

it('a download has the mode of the file that it replaces from its first byte, and follows a later chmod', async () => {
  const dir = await scope.tempDir('places');
  const path = join(dir, 'a.wav');
  const modes = () => readdirSync(dir).map((name) => statSync(join(dir, name)).mode & 0o7777);
  await writeWhole(path, Readable.from([Buffer.from('first')]));
  writeFileSync(join(dir, 'control'), '');
  expect(new Set(modes()).size).toBe(1);
  for (const name of readdirSync(dir)) chmodSync(join(dir, name), 0o640);
  const watched = async function* () {
    expect(modes()).toEqual([0o640, 0o640, 0o640]);
    chmodSync(path, 0o4600);
    yield Buffer.from('second');
  };
  await writeWhole(path, watched());
  expect([readFileSync(path, 'utf8'), statSync(path).mode & 0o7777]).toEqual(['second', 0o600]);
});

it('two downloads to one path both succeed, although the second removes the partial file of the first', async () => {
  const dir = await scope.tempDir('places');
  const path = join(dir, 'a.wav');
  const content = randomBytes(2_500_000);
  const overtaken = async function* () {
    yield content.subarray(0, 10);
    await new Leftovers().remove(path);
    expect(readdirSync(dir)).toEqual([]);
    await writeWhole(path, Readable.from([Buffer.from('second')]));
    yield content.subarray(10);
  };
  await writeWhole(path, overtaken());
  expect([readdirSync(dir), readFileSync(path).equals(content)]).toEqual([['a.wav'], true]);
});

it.each([
  ['video', 'delivered'],
  ['older', 'Error: the move failed'],
])('after the error of a move, a destination of the right size that holds "%s" gives "%s"', async (kept, outcome) => {
  const server = createServer(({ url }, response) => {
    response.setHeader('connection', 'close').end(url === '/kept' ? kept : 'video');
  });
  scope.defer('store', () => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const store: FileStore = {
    presign: async ({ key }) => `http://127.0.0.1:${(server.address() as AddressInfo).port}/${key}`,
    list: async () => [{ key: 'kept', bytes: 5 }],
    move: () => Promise.reject(new Error('the move failed')),
    remove: async () => undefined,
  };
  const digest = { bytes: 5, sha256: createHash('sha256').update('video').digest('hex') };
  const delivery = new Places(store, 'f/', undefined).deliver('staged', digest, { key: 'kept' }, () => undefined);
  expect(await delivery.then(() => 'delivered', String)).toBe(outcome);
});

it.each([
  [424, 'delivered'],
  [502, 'Error: not removed'],
])('a download whose object the store does not remove, with status %i, gives "%s"', async (status, outcome) => {
  const server = createServer((_request, response) => void response.setHeader('connection', 'close').end('video'));
  scope.defer('store', () => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const store = {
    presign: async () => `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    remove: () => Promise.reject(Object.assign(new Error('not removed'), { status })),
  } as unknown as FileStore;
  const digest = { bytes: 5, sha256: createHash('sha256').update('video').digest('hex') };
  const path = join(await scope.tempDir('places'), 'a.mp4');
  const delivery = new Places(store, 'f/', undefined).deliver('staged', digest, path, () => undefined);
  expect([await delivery.then(() => 'delivered', String), readFileSync(path, 'utf8')]).toEqual([outcome, 'video']);
});
