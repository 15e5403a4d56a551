/** Names and addresses that can only mean this computer. */
import { isIP } from 'node:net';

/** Whether a URL's hostname means this computer. An IPv6 address may be given with or without brackets. */
export function isLoopback(hostname: string): boolean {
  const host = hostname.replace(/^\[(.*)\]$/, '$1').toLowerCase();
  if (isIP(host) === 4) return host.startsWith('127.');
  return host === '::1' || host === 'localhost';
}
