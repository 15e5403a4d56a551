import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { RangedStore, Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { newFile } from '../session/folder-files.js';
import { download } from './download.js';
import { systemClock } from './exchange.js';
import { createTransport } from './transport.js';

const scope = new Scope();
afterEach(() => scope.close());

const MIB = 1 << 20;
const OBJECT = randomBytes(8 * MIB);
/** A split has six ranges and one unread response. */
const SPLIT_CONNECTIONS = 7;
const EXPIRED = '<Error><Code>AccessDenied</Code><Message>Request has expired</Message></Error>';

/** Starts a download, and waits until it is split. It stays so slow that it ends only after `hurry`. */
async function splitDownload() {
  const store = await RangedStore.start(scope, OBJECT);
  const transport = scope.use(createTransport({ variables: {}, allowStores: [parseStoreEntry('http://127.0.0.1:*')] }));
  const dir = await scope.tempDir('splits');
  const get = async (name: string, from = store): Promise<void> => {
    const { sha256 } = await download(transport, {
      url: `http://127.0.0.1:${from.port}/${name}`,
      target: { create: () => newFile(join(dir, name)) },
      maxBytes: 1e9,
      signal: new AbortController().signal,
      clock: { ...systemClock, sleep: (ms, signal) => systemClock.sleep(Math.min(ms, 200), signal) },
    });
    expect(sha256).toBe(createHash('sha256').update(OBJECT).digest('hex'));
    expect(readFileSync(join(dir, name)).equals(OBJECT)).toBe(true);
  };
  let isHurried = false;
  store.bytesPerSec = ({ response }) => (isHurried || response.req.url !== '/split' ? 1e12 : MIB / 8);
  const split = get('split');
  const connections = () => store.open.filter(({ response }) => response.req.url === '/split').length;
  await until(() => connections() === SPLIT_CONNECTIONS, { what: 'the split' });
  const hurry = (): Promise<void> => {
    isHurried = true;
    return split;
  };
  return { store, get, hurry, ranges: () => store.gets.filter(({ kind }) => kind === 'range').length, connections };
}

it.each([403, 429, 503])('a split gives way to downloads that the store refuses with %i', async (status) => {
  const { store, get, hurry, connections } = await splitDownload();
  let refusals = 0;
  store.intercept = ({ response }) => {
    if (response.req.url === '/split' || connections() <= 2) return false;
    refusals += 1;
    response.writeHead(status).end();
    return true;
  };
  await Promise.all([get('second'), get('third')]);
  expect(refusals).toBeGreaterThan(0);
  expect(connections()).toBe(1);
  await hurry();
});

it('a split goes on beside an expired URL and a refusal by another store, which both fail at once', async () => {
  const { store, get, hurry, ranges } = await splitDownload();
  const other = await RangedStore.start(scope, OBJECT);
  other.intercept = ({ response }) => Boolean(response.writeHead(403).end());
  store.intercept = ({ response }) => response.req.url !== '/split' && Boolean(response.writeHead(403).end(EXPIRED));
  await expect(get('second', other)).rejects.toThrow('refused the URL');
  await expect(get('third')).rejects.toMatchObject({ detail: 'url_expired' });
  expect(other.gets).toHaveLength(1);
  expect(store.gets.filter(({ response }) => response.req.url === '/third')).toHaveLength(1);
  const before = ranges();
  await hurry();
  expect(ranges()).toBeGreaterThan(before + SPLIT_CONNECTIONS);
});
