import { describe, expect, it } from 'vitest';
import { proxyFor } from './proxy-choice.js';

describe('the choice of a proxy', () => {
  const proxy = { HTTPS_PROXY: 'http://proxy.example.invalid:3128' };
  it.each<[string, Record<string, string>, string, number, string | undefined]>([
    ['none configured', {}, 'store.invalid', 443, undefined],
    ['upper case', proxy, 'store.invalid', 443, proxy.HTTPS_PROXY],
    [
      'lower case wins',
      { ...proxy, https_proxy: 'http://other.invalid:1' },
      'store.invalid',
      443,
      'http://other.invalid:1',
    ],
    ['without a scheme', { https_proxy: 'other.invalid:1' }, 'store.invalid', 443, 'http://other.invalid:1'],
    ['ALL_PROXY', { ALL_PROXY: 'http://all.invalid:1' }, 'store.invalid', 443, 'http://all.invalid:1'],
    ['excepted by name', { ...proxy, NO_PROXY: 'a.invalid, store.invalid' }, 'store.invalid', 443, undefined],
    ['excepted by domain', { ...proxy, NO_PROXY: '.store.invalid' }, 'eu.store.invalid', 443, undefined],
    ['no part of a name', { ...proxy, NO_PROXY: 'ore.invalid' }, 'store.invalid', 443, proxy.HTTPS_PROXY],
    ['excepted with port', { ...proxy, NO_PROXY: 'store.invalid:9000' }, 'store.invalid', 9000, undefined],
    ['another port', { ...proxy, NO_PROXY: 'store.invalid:9000' }, 'store.invalid', 443, proxy.HTTPS_PROXY],
    ['everything', { ...proxy, no_proxy: '*' }, 'store.invalid', 443, undefined],
    ['a network', { ...proxy, NO_PROXY: '10.0.0.0/8' }, '10.9.8.7', 443, undefined],
    ['an IPv6 network', { ...proxy, NO_PROXY: 'fd00::/8' }, 'fd12::1', 443, undefined],
    ['outside the network', { ...proxy, NO_PROXY: '10.0.0.0/8' }, '11.9.8.7', 443, proxy.HTTPS_PROXY],
  ])('%s', (_name, variables, host, port, expected) => {
    expect(proxyFor(host, port, variables)).toBe(expected);
  });
});
