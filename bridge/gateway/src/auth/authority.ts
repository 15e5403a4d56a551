/**
 * A certificate authority of our own, for a gateway in a network without one. The invitations carry the fingerprint of its
 * key, so nobody copies a file.
 *
 * It writes the few DER structures of an X.509 v3 certificate itself (P-256, SHA-256), because Node can sign but cannot
 * issue certificates.
 */
import {
  createECDH,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { authorityFingerprint } from '@reelhost/daemon/pairing';
import { DAY_MS } from '../core/limits.js';

/** A certificate and its private key as PEM texts. */
export type Certificate = { readonly cert: string; readonly key: string };

/** An authority. Pass `caPem` to each client that should trust it. */
export type Authority = {
  readonly caPem: string;
  /** A server certificate for host names and IP addresses. By default it is valid as long as the authority. */
  issue(hosts: readonly string[], validity?: { readonly fromMs: number; readonly untilMs: number }): Certificate;
};

function der(tag: number, ...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  if (body.length < 0x80) return Buffer.concat([Buffer.from([tag, body.length]), body]);
  const length: number[] = [];
  for (let rest = body.length; rest > 0; rest = Math.floor(rest / 256)) length.unshift(rest % 256);
  return Buffer.concat([Buffer.from([tag, 0x80 | length.length, ...length]), body]);
}

const sequence = (...parts: Uint8Array[]): Buffer => der(0x30, ...parts);
const octets = (body: Uint8Array): Buffer => der(0x04, body);
const bits = (body: Uint8Array): Buffer => der(0x03, Buffer.from([0]), body);
const boolean = der(0x01, Buffer.from([0xff]));

function oid(text: string): Buffer {
  const [first = 0, second = 0, ...rest] = text.split('.').map(Number);
  const bytes = [first * 40 + second];
  for (const arc of rest) {
    const groups = [arc & 0x7f];
    for (let left = arc >> 7; left > 0; left >>= 7) groups.unshift((left & 0x7f) | 0x80);
    bytes.push(...groups);
  }
  return der(0x06, Buffer.from(bytes));
}

const ECDSA_SHA256 = sequence(oid('1.2.840.10045.4.3.2'));

function nameOf(commonName: string): Buffer {
  return sequence(der(0x31, sequence(oid('2.5.4.3'), der(0x0c, Buffer.from(commonName)))));
}

function time(ms: number): Buffer {
  const digits = new Date(ms).toISOString().replace(/[-:T]/g, '').slice(0, 14);
  return der(0x18, Buffer.from(`${digits}Z`));
}

function extension(id: string, isCritical: boolean, value: Uint8Array): Buffer {
  return sequence(oid(id), ...(isCritical ? [boolean] : []), octets(value));
}

function addressBytes(host: string): Buffer {
  if (isIP(host) === 4) return Buffer.from(host.split('.').map(Number));
  const [head = '', tail = ''] = host.split('::');
  const groups = (text: string): string[] => (text === '' ? [] : text.split(':'));
  const missing = 8 - groups(head).length - groups(tail).length;
  const all = [...groups(head), ...Array<string>(host.includes('::') ? missing : 0).fill('0'), ...groups(tail)];
  return Buffer.from(all.map((group) => group.padStart(4, '0')).join(''), 'hex');
}

function alternativeNames(hosts: readonly string[]): Buffer {
  const names = hosts.map((host) => (isIP(host) === 0 ? der(0x82, Buffer.from(host)) : der(0x87, addressBytes(host))));
  return extension('2.5.29.17', false, sequence(...names));
}

function pem(label: string, body: Uint8Array): string {
  const lines =
    Buffer.from(body)
      .toString('base64')
      .match(/.{1,64}/g) ?? [];
  return `-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`;
}

type Order = {
  issuer: string;
  subject: string;
  subjectKey: KeyObject;
  issuerKey: KeyObject;
  fromMs: number;
  untilMs: number;
  extensions: Buffer[];
};

function certificate(order: Order): string {
  const serial = der(0x02, Buffer.from([0x01, ...randomBytes(8)]));
  const body = sequence(
    der(0xa0, der(0x02, Buffer.from([2]))),
    serial,
    ECDSA_SHA256,
    nameOf(order.issuer),
    sequence(time(order.fromMs), time(order.untilMs)),
    nameOf(order.subject),
    order.subjectKey.export({ format: 'der', type: 'spki' }),
    der(0xa3, sequence(...order.extensions)),
  );
  return pem('CERTIFICATE', sequence(body, ECDSA_SHA256, bits(sign('sha256', body, order.issuerKey))));
}

/** The key that belongs to a secret of 32 bytes. It is always the same. */
export function authorityKey(secret: Uint8Array): KeyObject {
  const pair = createECDH('prime256v1');
  // The numbers of this curve end a little below 2^256.
  pair.setPrivateKey(Buffer.from([(secret[0] ?? 0) & 0x7f, ...secret.subarray(1)]));
  const [d, point] = [pair.getPrivateKey(), pair.getPublicKey()];
  const [x, y] = [point.subarray(1, 33), point.subarray(33)].map((part) => part.toString('base64url')) as [
    string,
    string,
  ];
  return createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d: d.toString('base64url'), x, y } });
}

/**
 * Creates an authority, valid from one day ago.
 * @param name its common name, which certificate errors show
 */
export function createAuthority(
  name: string,
  days: number,
  key: KeyObject = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey,
): Authority {
  const fromMs = Date.now() - DAY_MS;
  const untilMs = Date.now() + days * DAY_MS;
  const isAuthority = extension('2.5.29.19', true, sequence(boolean));
  return {
    caPem: certificate({
      issuer: name,
      subject: name,
      subjectKey: createPublicKey(key),
      issuerKey: key,
      fromMs,
      untilMs,
      extensions: [isAuthority],
    }),
    issue(hosts, validity = { fromMs, untilMs }) {
      const pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
      return {
        cert: certificate({
          issuer: name,
          subject: hosts[0] ?? 'localhost',
          subjectKey: pair.publicKey,
          issuerKey: key,
          ...validity,
          extensions: [alternativeNames(hosts)],
        }),
        key: String(pair.privateKey.export({ format: 'pem', type: 'pkcs8' })),
      };
    },
  };
}

/**
 * The fingerprint of the private authority at the end of a chain. Undefined if the chain has none, as with public
 * authorities.
 */
export function privateAuthorityIn(chain: string): string | undefined {
  const last = chain.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g)?.at(-1);
  const root = last === undefined ? undefined : new X509Certificate(last);
  return root?.checkIssued(root) ? authorityFingerprint(root) : undefined;
}
