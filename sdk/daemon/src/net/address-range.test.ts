import { describe, expect, it } from 'vitest';
import { holds, parseRange } from './address-range.js';

describe('an address range', () => {
  it.each<[string, string, boolean]>([
    ['10.0.0.0/8', '10.255.0.1', true],
    ['10.0.0.0/8', '11.0.0.0', false],
    ['10.1.2.3/8', '10.0.0.0', true],
    ['0.0.0.0/0', '203.0.113.9', true],
    ['192.0.2.1', '192.0.2.1', true],
    ['192.0.2.1', '192.0.2.0/31', false],
    ['fc00::/7', 'fd12:3456::1', true],
    ['fc00::/7', 'fe00::1', false],
    ['::1', '0:0:0:0:0:0:0:1', true],
    ['::/0', '10.0.0.1', false],
    ['10.0.0.0/8', '::ffff:10.0.0.1', false],
    ['::ffff:0:0/96', '::ffff:10.0.0.1', true],
    ['64:ff9b::a00:1', '64:ff9b::10.0.0.1', true],
    ['fe80::/10', 'fe80::1%eth0', true],
  ])('%s holds %s: %s', (range, address, expected) => {
    const [outer, inner] = [parseRange(range), parseRange(address)];
    expect(outer && inner && holds(outer, inner)).toBe(expected);
  });

  it.each([
    ['', 'a.b.c.d', '10.0.0', '10.0.0.256', '10.0.0.0/33', '10.0.0.0/', '10.0.0.0/8/8', '10.0.0.0/-1', '0x7f.0.0.1'],
    ['1:2:3', '::1::', ':::', '1:2:3:4:5:6:7:8:9', '::/129', '::g', '::12345', '1::2:3:4:5:6:7:8', '::10.0.0.256'],
    ['1:'.repeat(100_000), ':'.repeat(100_000), '1.'.repeat(100_000)],
  ])('is never read from other text (%#)', (...texts) => {
    for (const text of texts) expect(parseRange(text), text.slice(0, 40)).toBeUndefined();
  });
});
