/**
 * Signs and verifies job tokens, which are HS256 JWTs with {jobId, sessionId?, epoch, orgId, exp} (specification: Job
 * token). Only the gateways of one database have the key. A token is a secret: the gateway sends it in an assign, but
 * never writes it to the database or the log.
 */
import { createHmac, timingSafeEqual, webcrypto } from 'node:crypto';
import { compactVerify, decodeJwt, SignJWT } from 'jose';

/** Claims of a job token. `exp`: seconds since 1970. */
export interface TokenClaims {
  readonly jobId: string;
  readonly sessionId?: string;
  readonly epoch: number;
  readonly orgId: string;
  readonly exp: number;
}

/** The job and epoch that a token must match. `now` is the gateway's time in milliseconds. */
interface Wanted {
  readonly jobId: string;
  readonly epoch: number;
  readonly now: number;
}

const HEADER = { alg: 'HS256' };

/** Signs and checks tokens. */
export class JobTokens {
  readonly #secret: Buffer;
  /** The key is imported once, because jose would import raw bytes again for every token. */
  #key: Promise<webcrypto.CryptoKey> | undefined;

  constructor(secret: Uint8Array) {
    this.#secret = Buffer.from(secret);
  }

  async sign(claims: TokenClaims): Promise<string> {
    return await new SignJWT({ ...claims }).setProtectedHeader(HEADER).sign(await this.#importedKey());
  }

  /**
   * Returns why a token is not valid for this job and epoch now, or undefined if it is. The reason never quotes the
   * token.
   */
  async verify(token: string, wanted: Wanted): Promise<string | undefined> {
    try {
      await compactVerify(token, await this.#importedKey(), { algorithms: [HEADER.alg] });
    } catch {
      return 'the token is not valid';
    }
    return flawOfClaims(token, wanted);
  }

  /** Compares a token in constant time with one that this gateway has signed. This is cheaper than {@link verify}. */
  isSame(token: string, minted: string): boolean {
    const bytes = (text: string): Buffer => Buffer.from(text, 'utf16le');
    return token.length === minted.length && timingSafeEqual(bytes(token), bytes(minted));
  }

  /** The blocking form of {@link sign}, for a caller that must not yield to the event loop. */
  mint(claims: TokenClaims): string {
    const parts = [HEADER, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'));
    const text = parts.join('.');
    return `${text}.${createHmac('sha256', this.#secret).update(text).digest('base64url')}`;
  }

  #importedKey(): Promise<webcrypto.CryptoKey> {
    const algorithm = { name: 'HMAC', hash: 'SHA-256' };
    this.#key ??= webcrypto.subtle.importKey('raw', this.#secret, algorithm, false, ['sign', 'verify']);
    return this.#key;
  }
}

/**
 * Returns why a token is expired or is for another job or epoch, or undefined if it is valid. The caller must verify
 * the signature first, because this function does not validate the types of the claims.
 */
function flawOfClaims(token: string, { jobId, epoch, now }: Wanted): string | undefined {
  const claims = decodeJwt<TokenClaims>(token);
  if (claims.exp * 1000 <= now) return 'the token has expired';
  if (claims.jobId !== jobId) return 'the token is for another job';
  return claims.epoch === epoch ? undefined : 'the token is for another epoch';
}
