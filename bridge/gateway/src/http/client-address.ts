/**
 * Who sends a request, for limits and for the log. Behind a proxy everybody has the address of the proxy, and one of them
 * could use up the tries of all. A proxy that the operator trusts tells the real address.
 */
import type { IncomingMessage } from 'node:http';
import { type AddressRange, holds, parseRange } from '@reelhost/daemon/address-range';

/** Reads the address of a request's sender. */
export type AddressOf = (request: IncomingMessage) => string;

/** IPv4 in the form that a socket for both families gives it. */
const plain = (address: string): string => address.replace(/^::ffff:(?=[\d.]+$)/, '');

/**
 * `proxies`: addresses and ranges that are trusted. Each proxy adds the address that it has seen at the end of
 * `X-Forwarded-For`. So this reads from the end, and believes an entry only if a trusted proxy has written it.
 * @throws {Error} that names the text which is no address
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

/** One customer gets 2^64 addresses of IPv6. They count as one. */
export function ownerOf(address: string): string {
  return address.includes(':') ? String(parseRange(`${address.split('%', 1)[0]}/64`)?.first ?? address) : address;
}
