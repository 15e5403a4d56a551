import { describe, expect, it } from 'vitest';
import { parseRange } from './address-range.js';
import { type Destination, mayAskProxy, mayConnect, mayLookUp, parseStoreEntry, type StoreRule } from './store-rule.js';

const to = (url: string): Destination => {
  const { protocol, hostname, port } = new URL(url);
  const isPlainHttp = protocol === 'http:';
  return { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || (isPlainHttp ? 80 : 443)), isPlainHttp };
};
const rule = (...entries: string[]): StoreRule => ({ allowed: entries.map(parseStoreEntry), ownNetworks: [] });
const literal = (url: string, ...entries: string[]): boolean => mayConnect(to(url).host, to(url), rule(...entries));

describe('without an entry', () => {
  it.each([
    ...['0.0.0.0', '10.1.2.3', '100.64.0.1', '100.127.255.255', '127.0.0.1', '127.9.9.9', '168.63.129.16'],
    ...['169.254.169.254', '172.16.0.1', '172.31.255.255', '192.0.0.192', '192.0.2.1', '192.88.99.1', '192.168.0.1'],
    ...['198.18.0.1', '198.19.255.255', '198.51.100.7', '203.0.113.7', '224.0.0.1', '240.0.0.1', '255.255.255.255'],
    ...['127.1', '2130706433', '0x7f.1', '017700000001', '①②⑦.0.0.1', '0', '[::]', '[::1]', '[fe80::1]', '[fec0::1]'],
    ...[
      '[fd00:ec2::254]',
      '[fc00::1]',
      '[ff02::1]',
      '[::ffff:10.0.0.1]',
      '[::ffff:8.8.8.8]',
      '[::8.8.8.8]',
      '[100::1]',
    ],
    ...['[64:ff9b::8.8.8.8]', '[64:ff9b:1::10.0.0.1]', '[2002:a00:1::1]', '[2001::1]', '[2001:2::1]', '[2001:db8::1]'],
    ...['[3fff::1]', '[5f00::1]', '[::ffff:0:127.0.0.1]', '[4000::1]'],
  ])('the address %s is refused', (host) => {
    expect(literal(`https://${host}/o`)).toBe(false);
  });

  it.each([
    '8.8.8.8',
    '100.63.255.255',
    '100.128.0.0',
    '172.32.0.1',
    '192.0.1.1',
    '223.255.255.255',
    '[2606:4700::1111]',
    '[2a02:26f0::1]',
  ])('the public address %s is open, for https only', (host) => {
    expect(literal(`https://${host}:9000/o`)).toBe(true);
    expect(literal(`http://${host}/o`)).toBe(false);
  });

  it.each(['localhost', 'x.localhost', 'nas.local', 'router.lan', 'a.internal', 'b.home.arpa', 'wiki', 'ROUTER.LAN.'])(
    'the local name %s is neither looked up nor asked of a proxy',
    (name) => {
      expect(mayLookUp(to(`https://${name}/o`), rule())).toBe(false);
      expect(mayAskProxy(to(`https://${name}/o`), rule())).toBe(false);
    },
  );

  it('other names are checked by their addresses, or by the proxy', () => {
    const store = to('https://store.example.com/o');
    expect([mayLookUp(store, rule()), mayAskProxy(store, rule())]).toEqual([true, true]);
    expect([mayConnect('8.8.8.8', store, rule()), mayConnect('10.0.0.1', store, rule())]).toEqual([true, false]);
    const plain = to('http://store.example.com/o');
    expect([mayLookUp(plain, rule()), mayAskProxy(plain, rule())]).toEqual([false, false]);
  });

  it('a public address in a network of this computer is private', () => {
    const home = { allowed: [], ownNetworks: [parseRange('2a02:908:1:2::5/64')].flatMap((each) => each ?? []) };
    expect(mayConnect('2a02:908:1:2::1', to('https://nas.example.com'), home)).toBe(false);
    expect(mayConnect('2a02:908:1:3::1', to('https://nas.example.com'), home)).toBe(true);
  });
});

describe('an entry allows only what it names', () => {
  it.each<[string, string, boolean]>([
    ['10.0.0.5', 'https://10.0.0.5/o', true],
    ['10.0.0.5', 'https://10.0.0.5:9000/o', false],
    ['10.0.0.5', 'https://10.0.0.6/o', false],
    ['10.0.0.5', 'http://10.0.0.5:443/o', false],
    ['10.0.0.5', 'https://[::ffff:10.0.0.5]/o', false],
    ['10.0.0.5:9000', 'https://10.0.0.5:9000/o', true],
    ['https://10.0.0.5:9000', 'https://10.0.0.5:9000/o', true],
    ['10.0.0.5:*', 'https://10.0.0.5:1/o', true],
    ['192.168.7.0/24', 'https://192.168.7.9/o', true],
    ['192.168.7.0/24:9000', 'https://192.168.7.9:9000/o', true],
    ['192.168.7.0/24', 'https://192.168.8.9/o', false],
    ['fd00::/8', 'https://[fd12::1]/o', true],
    ['[fd00::5]:9000', 'https://[fd00::5]:9000/o', true],
    ['[fd00::/8]:*', 'https://[fd00::5]:9000/o', true],
    ['http://127.0.0.1:*', 'http://127.0.0.1:8080/o', true],
    ['http://127.0.0.1:*', 'https://127.0.0.1:8080/o', true],
    ['http://127.0.0.1:*', 'http://127.0.0.2:8080/o', false],
    ['http://127.0.0.1', 'http://127.0.0.1/o', true],
    ['http://127.0.0.1', 'http://127.0.0.1:8080/o', false],
  ])('%s and %s: %s', (entry, url, expected) => {
    expect(literal(url, entry)).toBe(expected);
  });

  it('a name allows whatever it resolves to, but no other name for the same address', () => {
    const named = rule('minio.lan:9000');
    for (const url of ['https://minio.lan:9000/o', 'https://MINIO.lan.:9000/o']) {
      expect([mayLookUp(to(url), named), mayAskProxy(to(url), named)]).toEqual([true, true]);
      expect(mayConnect('10.0.0.5', to(url), named)).toBe(true);
    }
    for (const url of ['https://minio.lan/o', 'https://other.lan:9000/o', 'https://a.minio.lan:9000/o'])
      expect(mayLookUp(to(url), named)).toBe(false);
    expect(literal('https://10.0.0.5:9000/o', 'minio.lan:9000')).toBe(false);
  });

  it('a range allows names that resolve into it, but not through a proxy', () => {
    const nas = to('https://nas.lan/o');
    const range = rule('192.168.7.0/24');
    expect([mayLookUp(nas, range), mayAskProxy(nas, range)]).toEqual([true, false]);
    expect([mayConnect('192.168.7.9', nas, range), mayConnect('192.168.8.9', nas, range)]).toEqual([true, false]);
  });
});
