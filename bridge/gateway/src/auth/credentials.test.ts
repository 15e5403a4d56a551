import { generateKeyPairSync, sign } from 'node:crypto';
import { expect, test } from 'vitest';
import { checkCredential, isSigned, publicKeyOf } from './credentials.js';

const IDENTITY = `01${'00'.repeat(31)}`;
/** R is the identity and S is 0. Under the identity key it satisfies the equation of RFC 8032 for every text. */
const FIXED_SIGNATURE = Buffer.from(IDENTITY + '00'.repeat(32), 'hex').toString('base64url');
const keyOf = (hex: string) => Buffer.from(hex, 'hex').toString('base64url');

test.each([
  ['the identity', IDENTITY],
  ['order 2', `ec${'ff'.repeat(30)}7f`],
  ['order 4', '00'.repeat(32)],
  ['order 4, negated', `${'00'.repeat(31)}80`],
  ['order 8', '26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05'],
  ['order 8, the other', 'c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a'],
  ['the identity as y = p + 1', `ee${'ff'.repeat(30)}7f`],
  ['the identity with a negative zero', `01${'00'.repeat(30)}80`],
])('a key of small order is not registered and verifies nothing: %s', (_name, hex) => {
  expect(() => publicKeyOf(keyOf(hex))).toThrow(/not a usable Ed25519 key/);
  for (let text = 0; text < 32; text += 1) expect(isSigned(String(text), FIXED_SIGNATURE, keyOf(hex))).toBe(false);
});

test('a hello is refused if an earlier release stored a key of small order for its device', async () => {
  const device = { publicKey: keyOf(IDENTITY), orgId: 'o', revokedAt: null, disabledAt: null };
  const links = { device: async () => device, useNonce: async () => true };
  const auth = { kind: 'device', deviceId: 'd', ts: new Date(0).toISOString(), nonce: 'n', sig: FIXED_SIGNATURE };
  const dialled = { now: 0, host: 'localhost', publicHosts: new Set(['localhost']) };
  expect(await checkCredential(auth, links, dialled)).toEqual({ ok: false, code: 4401, why: 'wrong signature' });
});

test('generated keys are accepted', () => {
  for (let count = 0; count < 20; count += 1) {
    const { privateKey } = generateKeyPairSync('ed25519');
    const key = publicKeyOf(String(privateKey.export({ format: 'jwk' }).x));
    expect(isSigned('text', sign(null, Buffer.from('text'), privateKey).toString('base64url'), key)).toBe(true);
  }
});
