/** The gateway's own authority. fixtures/e2e/fleet/joining.long.test.ts uses it with real connections. */
import { randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer } from 'node:tls';
import { authorityFingerprint, readInvitation } from '@reelhost/daemon/gateway/pairing';
import { expect, test } from 'vitest';
import { authorityKey, createAuthority, privateAuthorityIn } from './authority.js';

test('gateways with one secret have one authority, so a computer that trusts one trusts all', () => {
  const secret = randomBytes(32).fill(0xff, 0, 1);
  const [one, other, stranger] = [secret, secret, randomBytes(32)].map((each) =>
    createAuthority('test', 1, authorityKey(each)),
  ) as [ReturnType<typeof createAuthority>, ReturnType<typeof createAuthority>, ReturnType<typeof createAuthority>];
  const leaf = new X509Certificate(other.issue(['gateway.lan', '10.0.0.7']).cert);
  expect([one, other, stranger].map(({ caPem }) => leaf.verify(new X509Certificate(caPem).publicKey))).toEqual([
    true,
    true,
    false,
  ]);
  expect([leaf.checkHost('gateway.lan'), leaf.checkIP('10.0.0.7')]).toEqual(['gateway.lan', '10.0.0.7']);
  expect(privateAuthorityIn(one.caPem)).toBe(privateAuthorityIn(other.issue(['x']).cert + other.caPem));
  expect(privateAuthorityIn(one.caPem)).toBe(authorityFingerprint(new X509Certificate(one.caPem)));
  expect([privateAuthorityIn(one.issue(['x']).cert), privateAuthorityIn('')]).toEqual([undefined, undefined]);
});

test.each(['::1', 'fd00::7', 'fd00:1:2:3:4:5:6:7', '::ffff:10.0.0.7', '10.0.0.7'])(
  'a certificate names %s',
  (address) => {
    const validity = { fromMs: Date.UTC(2049, 0) + 123, untilMs: Date.UTC(2051, 0) + 123 };
    const leaf = new X509Certificate(createAuthority('test', 1).issue([address], validity).cert);
    expect([leaf.checkIP(address), leaf.validFrom, leaf.validTo]).toEqual([
      address,
      'Jan  1 00:00:00 2049 GMT',
      'Jan  1 00:00:00 2051 GMT',
    ]);
  },
);

test('after a restart of the gateway, computers still trust it by the certificate that they got before', async () => {
  const secret = randomBytes(32);
  const [before, after] = [
    createAuthority('test', 1, authorityKey(secret)),
    createAuthority('test', 1, authorityKey(secret)),
  ];
  const { cert, key } = after.issue(['localhost']);
  const server = createServer({ cert: cert + after.caPem, key }, (socket) => socket.end()).listen(0, '127.0.0.1');
  try {
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const client = connect({ port, host: '127.0.0.1', servername: 'localhost', ca: before.caPem });
    await once(client, 'secureConnect');
    expect(client.authorized).toBe(true);
    client.destroy();
  } finally {
    server.close();
  }
});

test.each([
  ['k7wm-2qxr', { code: 'K7WM2QXR', fingerprint: '' }],
  [' K7WM 2QXR ', { code: 'K7WM2QXR', fingerprint: '' }],
  ['K7WM-2QXR-F4DE-XQR3-9966-3BHC', { code: 'K7WM2QXR', fingerprint: 'F4DEXQR399663BHC' }],
  ['K7WM-2QX', undefined],
  ['K7WM-2QXR-F4DE', undefined],
  ['K7WM-2QX0', undefined],
])('%j is read as %j', (typed, read) => {
  expect(readInvitation(typed)).toEqual(read);
});
