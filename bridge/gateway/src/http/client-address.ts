/**
 * Finds the client address of a request, for limits and the log. Behind a trusted proxy it uses the address that the
 * proxy reports. Otherwise all clients would share the proxy's address, and one could use up everyone's limit.
 */
import type { IncomingMessage } from 'node:http';
import { type AddressRange, holds, parseRange } from '@reelhost/daemon/net/address-range';

/** Returns the client address of a request. */
export type AddressOf = (request: IncomingMessage) => string;

/** Strips the prefix that a dual-stack socket adds to an IPv4 address. */
const plain = (address: string): string => address.replace(/^::ffff:(?=[\d.]+$)/, '');

/**
 * Returns a reader of client addresses that trusts the addresses and ranges in `proxies`. Each proxy appends the
 * address that it saw to `X-Forwarded-For`, so the reader starts at the end, and accepts an entry only if a trusted
 * proxy wrote it.
 * @throws {Error} if an entry of `proxies` is not an address or range
 */
export function addressReader(proxies: readonly string[]): AddressOf {
  const trusted = proxies.map((text): AddressRange => {
    const range = parseRange(text);
    if (range === undefined) throw new Error(`${text} is not an IP address or range, such as 10.0.0.5 or 10.0.0.0/8`);
    return range;
  });
  const isTrusted = (address: string): boolean => {
    const range = parseRange(address);
    return range !== undefined && trusted.some((one) => holds(one, range));
  };
  return ({ socket, headers }) => {
    let address = plain(socket.remoteAddress ?? '');
    const named = String(headers['x-forwarded-for'] ?? '').split(',');
    while (isTrusted(address)) {
      const next = plain(named.pop()?.trim() ?? '');
      if (parseRange(next) === undefined || next.includes('/')) break;
      address = next;
    }
    return address;
  };
}

/**
 * Returns the key under which limits count an address. An IPv6 /64 counts as one, because one customer gets all of it.
 */
export function ownerOf(address: string): string {
  return address.includes(':') ? String(parseRange(`${address.split('%', 1)[0]}/64`)?.first ?? address) : address;
}
