/**
 * Enforces the network rule of transfers: an object store must have a public address, unless the operator has named it
 * with `--allow-store`. An entry allows only what it names. Plain http needs an entry that begins with `http://`. The
 * key `allow_stores` of `up` takes the same entries.
 */
import { networkInterfaces } from 'node:os';
import { type AddressRange, holds, parseRange } from './address-range.js';

/** One `--allow-store`. */
export interface StoreEntry {
  /** A name as it stands in URLs, or a range of addresses. */
  readonly host: string | AddressRange;
  /** Undefined for any port. */
  readonly port: number | undefined;
  readonly allowsPlainHttp: boolean;
}

/** Reads one `--allow-store`. @throws Error with an example of a correct entry. */
export function parseStoreEntry(text: string): StoreEntry {
  const entry = text.toLowerCase();
  const allowsPlainHttp = entry.startsWith('http://');
  const hostAndPort = entry.slice(entry.startsWith('https://') ? 8 : allowsPlainHttp ? 7 : 0);
  // Treat text with several colons and no brackets as an IPv6 address without a port, because a port would be ambiguous
  // there.
  const isBare = hostAndPort.split(':').length > 2 && !hostAndPort.startsWith('[');
  const at = isBare ? -1 : hostAndPort.indexOf(':', hostAndPort.indexOf(']') + 1);
  const [name, port] =
    at < 0 ? [hostAndPort, allowsPlainHttp ? '80' : '443'] : [hostAndPort.slice(0, at), hostAndPort.slice(at + 1)];
  const host = parseRange(name.startsWith('[') && name.endsWith(']') ? name.slice(1, -1) : name);
  const isPort = port === '*' || (/^\d{1,5}$/.test(port) && Number(port) > 0 && Number(port) < 65_536);
  if (!isPort || (host === undefined && !isName(name))) throw new Error(`${ENTRY_FORM}, not "${text.slice(0, 200)}"`);
  return { host: host ?? withoutRootDot(name), port: port === '*' ? undefined : Number(port), allowsPlainHttp };
}

const ENTRY_FORM =
  'is a name, an address or a range, with :PORT unless it is 443 (:* for any), and http:// before it for plain http ' +
  '(minio.lan, 10.0.0.5:9000, 192.168.7.0/24, [fd00::5]:9000, http://127.0.0.1:*)';

/**
 * Whether the text is a host name. A name whose last label is a number is not, because a URL would read it as an
 * address.
 */
function isName(text: string): boolean {
  const labels = withoutRootDot(text).split('.');
  return (
    labels.every((label) => /^[a-z0-9_-]{1,63}$/.test(label)) && !/^(?:\d+|0x[0-9a-f]*)$/.test(labels.at(-1) ?? '')
  );
}

/** `minio.lan.` and `minio.lan` are the same name. */
function withoutRootDot(name: string): string {
  return name.endsWith('.') ? name.slice(0, -1) : name;
}

/** The host and port of an object URL; `host` has no brackets. */
export interface Destination {
  readonly host: string;
  readonly port: number;
  readonly isPlainHttp: boolean;
}

/**
 * What decides whether a transfer may connect to an address: the operator's `--allow-store` entries, and this
 * computer's own networks, which count as private even if their addresses are public.
 */
export interface StoreRule {
  readonly allowed: readonly StoreEntry[];
  readonly ownNetworks: readonly AddressRange[];
}

/** The ranges that are not public unicast addresses: all such ranges of IPv4, and those within {@link PUBLIC_IPV6}. */
const NOT_PUBLIC = [
  '0.0.0.0/8', // this network
  '10.0.0.0/8', // private
  '100.64.0.0/10', // shared by a provider's customers
  '127.0.0.0/8', // loopback
  '168.63.129.16', // Azure's service for its virtual machines
  '169.254.0.0/16', // link-local, cloud metadata
  '172.16.0.0/12', // private
  '192.0.0.0/24', // protocol assignments
  '192.0.2.0/24', // documentation
  '192.88.99.0/24', // 6to4 relays
  '192.168.0.0/16', // private
  '198.18.0.0/15', // benchmarks
  '198.51.100.0/24', // documentation
  '203.0.113.0/24', // documentation
  '224.0.0.0/3', // multicast, reserved, broadcast
  // Within 2000::/3, the public part of IPv6:
  '2001::/23', // protocol assignments: Teredo, benchmarks, ORCHID
  '2001:db8::/32', // documentation
  '2002::/16', // 6to4: carries an IPv4 address
  '3ffe::/16', // a test network of the past
  '3fff::/20', // documentation
].map(range);
/**
 * The public part of IPv6. The rest is private, local, multicast or carries an IPv4 address (mapped, compatible,
 * NAT64).
 */
const PUBLIC_IPV6 = range('2000::/3');

/** Names that only a local resolver knows. */
const LOCAL_NAME = /^[^.]*$|\.(?:localhost|local|lan|internal|home\.arpa|localdomain|home|corp|intranet|private)$/;

/**
 * Returns the networks of this computer's interfaces. {@link mayConnect} treats them as private, because machines on a
 * home network often have public IPv6 addresses.
 */
export function ownNetworks(): StoreRule['ownNetworks'] {
  return Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    .flatMap(({ cidr }) => parseRange(cidr ?? '') ?? []);
}

/**
 * Whether a transfer to `to` may connect to the IP `address`. Call it for each address that the host name resolves to.
 */
export function mayConnect(address: string, to: Destination, rule: StoreRule): boolean {
  const target = parseRange(address);
  if (target === undefined) return false;
  const entries = entriesFor(to, rule);
  if (entries.some(({ host }) => host === nameOf(to) || (typeof host !== 'string' && holds(host, target)))) return true;
  const isPublic =
    (target.family === 4 || holds(PUBLIC_IPV6, target)) && !NOT_PUBLIC.some((each) => holds(each, target));
  return !needsEntry(to) && isPublic && !rule.ownNetworks.some((network) => holds(network, target));
}

/**
 * Whether a name may be looked up at all. A local name that no entry could allow is never looked up, because the
 * response time would reveal whether it exists.
 */
export function mayLookUp(to: Destination, rule: StoreRule): boolean {
  return !needsEntry(to) || entriesFor(to, rule).some(({ host }) => typeof host !== 'string' || host === nameOf(to));
}

/** Whether a transfer may pass the host name of `to` to a proxy, which then resolves the name itself. */
export function mayAskProxy(to: Destination, rule: StoreRule): boolean {
  return !needsEntry(to) || entriesFor(to, rule).some(({ host }) => host === nameOf(to));
}

function entriesFor(to: Destination, { allowed }: StoreRule): readonly StoreEntry[] {
  return allowed.filter(
    ({ port, allowsPlainHttp }) => (port ?? to.port) === to.port && (allowsPlainHttp || !to.isPlainHttp),
  );
}

function needsEntry(to: Destination): boolean {
  return to.isPlainHttp || (parseRange(to.host) === undefined && LOCAL_NAME.test(nameOf(to)));
}

function nameOf({ host }: Destination): string {
  return withoutRootDot(host.toLowerCase());
}

function range(text: string): AddressRange {
  const parsed = parseRange(text);
  if (parsed === undefined) throw new Error(`${text} is not a valid range`);
  return parsed;
}
