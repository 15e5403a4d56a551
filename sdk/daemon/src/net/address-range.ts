/**
 * Parses IP addresses and ranges into numbers. IPv4 and IPv6 never match each other: `::ffff:10.0.0.5` is not
 * `10.0.0.5`. Malformed text gives undefined.
 */

import { isIP } from 'node:net';

/** A range in CIDR terms; a single address is a range with all bits fixed. */
export interface AddressRange {
  readonly family: number;
  readonly first: bigint;
  /** How many of the lower bits may vary. */
  readonly freeBits: bigint;
}

/** Reads `10.0.0.5`, `10.0.0.0/8`, `fd00::1` or `fd00::/8`. An IPv6 zone (`%eth0`) is ignored. */
export function parseRange(text: string): AddressRange | undefined {
  const [address = '', length, ...more] = text.split('/');
  const family = isIP(address);
  const bits = family === 4 ? 32 : 128;
  const fixed = length === undefined ? bits : /^\d{1,3}$/.test(length) ? Number(length) : -1;
  if (family === 0 || more.length > 0 || fixed < 0 || fixed > bits) return undefined;
  const value = family === 4 ? numberOf(address.split('.'), 256n) : ipv6(address);
  const freeBits = BigInt(bits - fixed);
  return { family, first: (value >> freeBits) << freeBits, freeBits };
}

/** Whether `range` holds every address of `inner`. */
export function holds(range: AddressRange, inner: AddressRange): boolean {
  const isSameStart = range.first >> range.freeBits === inner.first >> range.freeBits;
  return range.family === inner.family && range.freeBits >= inner.freeBits && isSameStart;
}

/** Converts an IPv6 address to a number. `URL` first normalises it to hexadecimal groups. */
function ipv6(text: string): bigint {
  const { hostname } = new URL(`http://[${text.split('%', 1)[0]}]`);
  const [head = [], tail = []] = hostname
    .slice(1, -1)
    .split('::')
    .map((half) => (half === '' ? [] : half.split(':').map((group) => `0x${group}`)));
  return numberOf([...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail], 65_536n);
}

function numberOf(digits: readonly string[], base: bigint): bigint {
  return digits.reduce((sum, digit) => sum * base + BigInt(digit), 0n);
}
