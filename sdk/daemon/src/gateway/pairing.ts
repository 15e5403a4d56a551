/**
 * Defines invitations, and the request with which a computer joins a gateway. The gateway replies with the device's id.
 * The device's private key signs the request, and never leaves the device.
 */

import { createHash, type X509Certificate } from 'node:crypto';

/** 32 letters and digits without look-alikes: no 0 and O, no 1 and I. */
export const CODE_LETTERS = '23456789ABCDEFGHJKLMNPQRSTUVWXYZ';
/**
 * The number of characters in an invitation's code. A gateway with a private certificate authority appends
 * {@link authorityFingerprint} to the code.
 */
export const CODE_LENGTH = 8;
const FINGERPRINT_LENGTH = 16;

/** Maps each byte to one of {@link CODE_LETTERS}. 256 is a multiple of 32, so all letters are equally likely. */
export function lettersOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => CODE_LETTERS[byte % CODE_LETTERS.length]).join('');
}

/** Returns 80 bits of the hash of an authority's key, by which a computer recognises the gateway that invited it. */
export function authorityFingerprint({ publicKey }: X509Certificate): string {
  const key = publicKey.export({ format: 'der', type: 'spki' });
  return lettersOf(createHash('sha256').update(key).digest().subarray(0, FINGERPRINT_LENGTH));
}

/**
 * Splits a typed invitation into its code and its fingerprint, which is '' if there is none. Dashes, whitespace and
 * case are ignored. Returns undefined if the invitation is malformed.
 */
export function readInvitation(typed: string): { readonly code: string; readonly fingerprint: string } | undefined {
  const letters = typed.replace(/[\s-]/g, '').toUpperCase();
  const isWhole = [CODE_LENGTH, CODE_LENGTH + FINGERPRINT_LENGTH].includes(letters.length);
  if (!isWhole || ![...letters].every((letter) => CODE_LETTERS.includes(letter))) return undefined;
  return { code: letters.slice(0, CODE_LENGTH), fingerprint: letters.slice(CODE_LENGTH) };
}

/** The route for pairing. Anybody may POST there, so the invitation is the only credential. */
export const PAIR_PATH = '/v1/pair';

export interface PairRequest {
  /** The invitation as it was typed. */
  readonly code: string;
  /** Ed25519, 32 bytes as base64url. */
  readonly publicKey: string;
  /** A name for people, such as the hostname. */
  readonly name: string;
  /** The current time on the joining computer, RFC 3339. */
  readonly ts: string;
  /** Signature of {@link pairingText} as base64url. */
  readonly sig: string;
}

export interface PairAnswer {
  readonly deviceId: string;
  readonly orgId: string;
  /** The origin of the URLs in the gateway's file store. Null if the gateway has no store. */
  readonly filesAt: string | null;
}

/**
 * Returns the text that the device's key signs. It includes the hostname that the device dialled, so a malicious
 * gateway cannot replay the request at another gateway. The prefix `reelhost-pair-v1` keeps the signature from being
 * valid for a `hello` message.
 */
export function pairingText(code: string, ts: string, gatewayHost: string): string {
  return `reelhost-pair-v1|${code}|${ts}|${gatewayHost}`;
}
