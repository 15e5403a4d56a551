/**
 * Creates a private certificate authority, for a gateway in a network that has none. The invitations with which hosts
 * pair carry the fingerprint of the authority's key, so nobody has to copy a certificate file.
 */
import {
  createECDH,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import { authorityFingerprint } from '@reelhost/daemon/gateway/pairing';
import { DAY_MS } from '../core/limits.js';

/** A certificate and its private key as PEM texts. */
export type Certificate = { readonly cert: string; readonly key: string };

/** A certificate authority. Pass `caPem` to each client that should trust it. */
export type Authority = {
  readonly caPem: string;
  /** A server certificate for host names and IP addresses. By default it is valid as long as the authority. */
  issue(hosts: readonly string[], validity?: { readonly fromMs: number; readonly untilMs: number }): Certificate;
};

const ECDSA_SHA256 = new x509.AlgorithmIdentifier({ algorithm: '1.2.840.10045.4.3.2' });
const COMMON_NAME = '2.5.4.3';

/** Encodes a certificate's name. Hosts find the CA that they saved by this name, so the encoding must not change. */
function nameOf(commonName: string): x509.Name {
  const value = new x509.AttributeValue({ utf8String: commonName });
  const attribute = new x509.AttributeTypeAndValue({ type: COMMON_NAME, value });
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])]);
}

function extension(extnID: string, critical: boolean, value: object): x509.Extension {
  return new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
}

function alternativeNames(hosts: readonly string[]): x509.Extension {
  // Normalize IPv6 addresses, because the ASN.1 encoder accepts only hexadecimal groups, without a `%zone` suffix.
  const plain = (ip: string): string =>
    isIP(ip) === 4 ? ip : new URL(`http://[${ip.split('%')[0]}]`).hostname.slice(1, -1);
  const names = hosts.map(
    (host) => new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: plain(host) }),
  );
  return extension(x509.id_ce_subjectAltName, false, new x509.SubjectAlternativeName(names));
}

/**
 * Returns a key's identifier, which is the first 160 bits of its SHA-256. The formula must not change, because clients
 * compare the identifier with the one in the CA certificate that they have saved.
 */
function identifierOf(publicKey: KeyObject): Uint8Array {
  const spki = publicKey.export({ format: 'der', type: 'spki' });
  return Uint8Array.from(createHash('sha256').update(spki).digest().subarray(0, 20));
}

/**
 * Returns the subject and authority key identifiers, which strict clients such as Python 3.13 require. The issuer's
 * serial number is left out, because it changes at each start.
 */
function keyIdentifiers({ subjectKey, issuerKey }: Order): x509.Extension[] {
  const keyIdentifier = new x509.KeyIdentifier(identifierOf(createPublicKey(issuerKey)));
  return [
    extension(x509.id_ce_subjectKeyIdentifier, false, new x509.SubjectKeyIdentifier(identifierOf(subjectKey))),
    extension(x509.id_ce_authorityKeyIdentifier, false, new x509.AuthorityKeyIdentifier({ keyIdentifier })),
  ];
}

type Order = {
  issuer: string;
  subject: string;
  subjectKey: KeyObject;
  issuerKey: KeyObject;
  fromMs: number;
  untilMs: number;
  extensions: x509.Extension[];
};

function certificate(order: Order): string {
  const spki = order.subjectKey.export({ format: 'der', type: 'spki' });
  // RFC 5280 allows no fractions of a second.
  const time = (ms: number): Date => new Date(ms - (ms % 1_000));
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: Uint8Array.of(0x01, ...randomBytes(8)).buffer,
    signature: ECDSA_SHA256,
    issuer: nameOf(order.issuer),
    validity: new x509.Validity({ notBefore: time(order.fromMs), notAfter: time(order.untilMs) }),
    subject: nameOf(order.subject),
    subjectPublicKeyInfo: AsnConvert.parse(spki, x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions([...order.extensions, ...keyIdentifiers(order)]),
  });
  const der = (value: object): Buffer => Buffer.from(AsnConvert.serialize(value));
  const signatureValue = Uint8Array.from(sign('sha256', der(tbsCertificate), order.issuerKey)).buffer;
  const signed = new x509.Certificate({ tbsCertificate, signatureAlgorithm: ECDSA_SHA256, signatureValue });
  return new X509Certificate(der(signed)).toString();
}

/** Derives the authority's private key deterministically from a secret of 32 bytes. */
export function authorityKey(secret: Uint8Array): KeyObject {
  const pair = createECDH('prime256v1');
  // Clear the top bit, because a private key must be below the curve's order, which is slightly less than 2^256.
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
  const isAuthority = extension(x509.id_ce_basicConstraints, true, new x509.BasicConstraints({ cA: true }));
  const usage = extension(x509.id_ce_keyUsage, true, new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign));
  return {
    caPem: certificate({
      issuer: name,
      subject: name,
      subjectKey: createPublicKey(key),
      issuerKey: key,
      fromMs,
      untilMs,
      extensions: [isAuthority, usage],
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
