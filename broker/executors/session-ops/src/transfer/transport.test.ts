/** The network rule where it counts: at real sockets. Resolver and dialer are the test's own. */

import type dns from 'node:dns';
import type { AddressInfo } from 'node:net';
import { createServer, isIP, type LookupFunction, type Server, Socket, type TcpNetConnectOpts } from 'node:net';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { refusingPort } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { download } from './download.js';
import type { TransferError } from './transfer-error.js';
import { createTransport, type TransportOptions } from './transport.js';

const refusing = await refusingPort();
let listener: Server;
let port: number;
let connections: string[];
/** What the resolver answers, by name. */
const names: Record<string, readonly string[]> = {
  'inside.example.com': ['127.0.0.1'],
  'mixed.example.com': ['8.8.8.8', '127.0.0.1'],
};
let asked: string[];

beforeAll(async () => {
  listener = createServer((socket) => {
    connections.push('connected');
    socket.on('error', () => undefined).destroy();
  });
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve));
  port = (listener.address() as AddressInfo).port;
});
afterAll(() => new Promise((resolve) => listener.close(resolve)));
beforeEach(() => {
  connections = [];
  asked = [];
  // Every dial ends at our listener, which counts it. So a broken rule fails the test, and nothing leaves this host.
  const { connect } = Socket.prototype;
  vi.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket, ...args: unknown[]) {
    const [wanted, connected] = args.flat() as [TcpNetConnectOpts, () => void];
    const toListener: LookupFunction = (name, options, done) =>
      (wanted.lookup ?? lookup)(name, options, (error) =>
        options.all ? done(error, [{ address: '127.0.0.1', family: 4 }]) : done(error, '127.0.0.1', 4),
      );
    const host = isIP(wanted.host ?? '') ? '127.0.0.1' : wanted.host;
    return Reflect.apply(connect, this, [{ ...wanted, host, port, lookup: toListener }, connected]);
  });
});
afterEach(() => vi.restoreAllMocks());

const lookup = ((name: string, _options: unknown, done: (error: Error | null, found: dns.LookupAddress[]) => void) => {
  asked.push(name);
  const found = (names[name] ?? []).map((address) => ({ address, family: 4 }));
  const unknown = Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' });
  setImmediate(() => done(found.length === 0 ? unknown : null, found));
}) as unknown as typeof dns.lookup;

async function fetchFrom(url: string, options: TransportOptions = {}): Promise<TransferError> {
  const transport = createTransport({ variables: {}, lookup, ...options });
  const clock = { now: () => 0, random: () => 0, sleep: () => Promise.reject(new Error('no second try')) };
  const target = { create: () => Promise.reject(new Error('nothing may be written')) };
  const signal = new AbortController().signal;
  const error = await download(transport, { url, target, maxBytes: 1, signal, clock }).then(
    () => undefined,
    (caught: TransferError) => caught,
  );
  transport.close();
  return error as TransferError;
}

it('the dialer of these tests leads an allowed address to the listener', async () => {
  await fetchFrom(`https://127.0.0.1:${refusing}/o`, { allowStores: [parseStoreEntry('127.0.0.1:*')] });
  expect(connections).toHaveLength(1);
});

it('gives the same error for every refused port and name, before it sends any packet', async () => {
  const urls = [
    `http://127.0.0.1:${port}/o`,
    `https://127.0.0.1:${port}/o`,
    'https://127.0.0.1:1/o',
    `http://localhost:${port}/o`,
    'https://192.168.1.1/o',
    `https://[::ffff:127.0.0.1]:${port}/o`,
    `https://inside.example.com:${port}/o`,
    `https://mixed.example.com:${port}/o`,
    'https://nobody.example.com/o',
    'http://store.example.com/o',
  ];
  const errors = [];
  for (const url of urls) errors.push(await fetchFrom(url));
  for (const [at, error] of errors.entries()) {
    const { code, detail, retryable, message } = error;
    expect([code, detail, retryable, message], urls[at]).toEqual([
      'failed',
      'address_not_allowed',
      false,
      errors[0]?.message,
    ]);
  }
  expect(connections).toEqual([]);
  expect(asked).toEqual(['inside.example.com', 'mixed.example.com', 'nobody.example.com']);
});

it('validates the address that is dialled: a name that leads elsewhere the second time is refused', async () => {
  const allowStores = [parseStoreEntry('127.0.0.1:*')];
  const url = `https://inside.example.com:${port}/o`;
  expect((await fetchFrom(url, { allowStores })).detail).toBeUndefined();
  expect(connections).toHaveLength(1);
  names['inside.example.com'] = ['127.0.0.2'];
  expect((await fetchFrom(url, { allowStores })).detail).toBe('address_not_allowed');
  expect(connections).toHaveLength(1);
});

it('asks a proxy for no private address and no local name, and tells the operator which store it was', async () => {
  const refused: string[] = [];
  const variables = { HTTPS_PROXY: `http://127.0.0.1:${port}` };
  const options = { variables, onRefused: (store: string) => void refused.push(store) };
  for (const host of ['10.0.0.1', '[fd00::1]:22', 'router.lan', 'x.localhost', 'wiki'])
    expect((await fetchFrom(`https://${host}/o`, options)).detail, host).toBe('address_not_allowed');
  expect(refused).toEqual(['10.0.0.1:443', '[fd00::1]:22', 'router.lan:443', 'x.localhost:443', 'wiki:443']);
  expect(connections).toEqual([]);
  // The operator's own proxy may be anywhere, and what else is asked of it is its to judge.
  expect((await fetchFrom('https://store.example.com/o', options)).detail).toBeUndefined();
  expect(
    (await fetchFrom('https://router.lan/o', { ...options, allowStores: [parseStoreEntry('router.lan')] })).detail,
  ).toBeUndefined();
  expect(connections).toHaveLength(2);
  expect(asked).toEqual([]);
});
