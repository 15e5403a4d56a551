/**
 * Checks the credential in a runner's `hello` (specification: Connection handshake and authentication). The order of
 * the checks matters: first that the device is known and not revoked, then its clock, then its signature. The nonce is
 * marked as used only after a valid signature, so an unauthenticated client cannot use up the nonces of others. The
 * exact reason for a refusal goes to the log; the runner gets only the close code.
 */
import { createPublicKey, verify } from 'node:crypto';
import { Point } from '@noble/ed25519';
import { type Auth, CLOSE_CODES, HELLO_SKEW_SEC, helloSignatureText } from '@reelhost/reelbolt-protocol';
import type { RunnerIdentity } from '../core/routing.js';
import type { LinkTable } from '../store/links.js';
import type { PoolCredentials } from './pool-credentials.js';
import { isSameSecret } from './same-secret.js';

export { isSameSecret };

/** The result for a credential. `why` is for the gateway's own log. */
export type Verdict =
  | { readonly ok: true; readonly identity: RunnerIdentity }
  | { readonly ok: false; readonly code: 4401 | 4403; readonly why: string };

/** The inputs of {@link checkCredential}. `host` is the hostname that the runner dialled. */
export interface Dialled {
  readonly now: number;
  readonly host: string;
  /** Names under which runners may dial this gateway. */
  readonly publicHosts: ReadonlySet<string>;
  readonly pool: PoolCredentials;
}

type Devices = Pick<LinkTable, 'device' | 'useNonce'>;

/** The DER bytes of an Ed25519 SubjectPublicKeyInfo before the key itself. */
const SPKI_HEAD = Buffer.from('302a300506032b6570032100', 'hex');

/** Checks `hello.auth`. @throws {DatabaseAway} */
export async function checkCredential(auth: Auth, links: Devices, dialled: Dialled): Promise<Verdict> {
  return auth.kind === 'pool' ? checkPool(auth, dialled) : await checkDevice(auth, links, dialled);
}

function refused(why: string): Verdict {
  return { ok: false, code: CLOSE_CODES.unauthenticated, why };
}

function checkPool(auth: Auth & { kind: 'pool' }, { pool }: Dialled): Verdict {
  if (pool.isEmpty) return refused('this gateway has no pool credential');
  if (!pool.has(auth.credential)) return refused('wrong pool credential');
  const { workerName } = auth;
  return { ok: true, identity: { key: `pool:${workerName}`, runnerId: workerName, kind: 'CloudPool', orgId: null } };
}

async function checkDevice(auth: Auth & { kind: 'device' }, links: Devices, dialled: Dialled): Promise<Verdict> {
  const { deviceId, ts, nonce, sig } = auth;
  const { now, host, publicHosts } = dialled;
  const device = await links.device(deviceId);
  if (device === undefined) return refused('unknown device');
  if (device.revokedAt !== null) return refused('revoked device');
  const skewMs = Math.abs(now - Date.parse(ts));
  if (!(skewMs <= HELLO_SKEW_SEC * 1000)) return refused('the clock of the device is off by more than 120 s');
  if (!publicHosts.has(host)) {
    return refused(`dialled as ${host}, which is not a hostname of this gateway; add it with --public-host`);
  }
  if (!isSigned(helloSignatureText(deviceId, ts, nonce, host), sig, device.publicKey)) {
    return refused('wrong signature');
  }
  if (!(await links.useNonce(deviceId, nonce, now))) return refused('the nonce was used before');
  const { orgId } = device;
  if (device.disabledAt !== null) {
    return { ok: false, code: CLOSE_CODES.forbidden, why: 'the organisation is disabled' };
  }
  return { ok: true, identity: { key: `device:${deviceId}`, runnerId: deviceId, kind: 'Desktop', orgId } };
}

/** Checks an Ed25519 signature. `sig` is base64url, and `publicKey` has the form that {@link publicKeyOf} returns. */
export function isSigned(text: string, sig: string, publicKey: string): boolean {
  try {
    const raw = Buffer.from(publicKey, 'base64url');
    // Validate the key at every use, because an earlier release may have stored a weak key.
    if (!isSoundKey(raw)) return false;
    const key = Buffer.concat([SPKI_HEAD, raw]);
    const spki = createPublicKey({ key, format: 'der', type: 'spki' });
    return verify(null, Buffer.from(text), spki, Buffer.from(sig, 'base64url'));
  } catch {
    return false;
  }
}

/**
 * Normalizes a public key to base64url of its 32 bytes. Takes that form, or a PEM.
 * @throws {Error} that names the accepted forms
 */
export function publicKeyOf(text: string): string {
  const pem = /-----BEGIN PUBLIC KEY-----([\s\S]+?)-----END PUBLIC KEY-----/.exec(text);
  const bytes = Buffer.from((pem?.[1] ?? text).trim(), pem === null ? 'base64url' : 'base64');
  const isWrapped = bytes.subarray(0, SPKI_HEAD.length).equals(SPKI_HEAD);
  const raw = isWrapped ? bytes.subarray(SPKI_HEAD.length) : bytes;
  if (raw.length !== 32) {
    throw new Error(
      'publicKey must be an Ed25519 key: 32 bytes as base64url, or a PEM "PUBLIC KEY" as printed by `reelhost device init`',
    );
  }
  if (!isSoundKey(raw))
    throw new Error('publicKey is not a usable Ed25519 key; create one with `reelhost device init`');
  return raw.toString('base64url');
}

/**
 * Returns false for an invalid Ed25519 key, and for a key of small order. node:crypto accepts a key of small order,
 * although one fixed signature is then valid for any text.
 */
function isSoundKey(raw: Uint8Array): boolean {
  try {
    return !Point.fromBytes(raw).isSmallOrder();
  } catch {
    return false;
  }
}
