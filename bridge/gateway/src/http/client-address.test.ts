import type { IncomingMessage } from 'node:http';
import { expect, test } from 'vitest';
import { addressReader } from './client-address.js';

const request = (remoteAddress: string, forwarded?: string): IncomingMessage =>
  ({ socket: { remoteAddress }, headers: { 'x-forwarded-for': forwarded } }) as unknown as IncomingMessage;

test.each([
  ['nobody is trusted', [], '10.0.0.5', '1.2.3.4', '10.0.0.5'],
  ['a trusted proxy names the sender', ['10.0.0.5'], '10.0.0.5', '1.2.3.4', '1.2.3.4'],
  ['a sender cannot choose its address', ['10.0.0.5'], '10.0.0.5', '6.6.6.6, 1.2.3.4', '1.2.3.4'],
  ['through two proxies', ['10.0.0.0/8'], '::ffff:10.0.0.5', '6.6.6.6, 1.2.3.4, 10.1.1.1', '1.2.3.4'],
  ['past the proxy', ['10.0.0.5'], '7.7.7.7', '1.2.3.4', '7.7.7.7'],
  ['the proxy says nothing', ['10.0.0.5'], '10.0.0.5', undefined, '10.0.0.5'],
  ['the proxy says nonsense', ['10.0.0.5'], '10.0.0.5', 'unknown', '10.0.0.5'],
  ['a range is no sender', ['0.0.0.0/0'], '10.0.0.5', '0.0.0.0/0', '10.0.0.5'],
  ['IPv6', ['fd00::/8'], 'fd00::1', '2001:db8::7', '2001:db8::7'],
])('%s', (_what, proxies, remote, forwarded, expected) => {
  expect(addressReader(proxies)(request(remote, forwarded))).toBe(expected);
});

test('refuses a trusted proxy that is not an IP address', () => {
  expect(() => addressReader(['proxy.lan'])).toThrow('proxy.lan');
});
