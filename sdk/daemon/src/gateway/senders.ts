/**
 * Defines how a sender joins a gateway. The sender makes its own token and hands over only the hash, so a request whose
 * reply was lost can be repeated, and the gateway has no secret to keep.
 */
import { hash, randomBytes } from 'node:crypto';

/**
 * The route at which a sender joins. Anybody may POST here. The body `{code}` only returns the invitation's `senderId`,
 * and leaves the invitation valid. The body `{code, tokenHash}` redeems the invitation.
 */
export const SENDER_PAIR_PATH = '/v1/pair/sender';

const TOKEN_PREFIX = 'rh-sender.';
export const SENDER_ID = /^[a-z2-9]{16}$/;

export function newSenderToken(senderId: string): string {
  return `${TOKEN_PREFIX}${senderId}.${randomBytes(32).toString('base64url')}`;
}

/** The id that a sender's token claims, which may be malformed. Undefined for any other kind of token. */
export function senderIdOf(token: string): string | undefined {
  return token.startsWith(TOKEN_PREFIX) ? token.split('.', 2)[1] : undefined;
}

/** SHA-256 in lower-case hex. A token has 256 random bits, so it needs no salt and no slow hash. */
export function hashOfToken(token: string): string {
  return hash('sha256', token);
}
