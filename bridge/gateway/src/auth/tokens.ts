/**
 * Job tokens: HS256 JWTs with {jobId, sessionId?, epoch, orgId, exp} (Job token). Their key never leaves the gateways of
 * one database. A token is a secret: the gateway sends it in an assign and compares it later, but never writes it down.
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

/** What a token must speak for. `now` is the gateway's clock, in milliseconds. */
interface Wanted {
  readonly jobId: string;
  readonly epoch: number;
  readonly now: number;
}

/** No `typ`: in a rolling upgrade, 0.1.0 accepts only this header. */
const HEADER = { alg: 'HS256' };
const NOT_VALID = 'the token is not valid';

/** Signs and checks tokens. */
export class JobTokens {
  readonly #secret: Buffer;
  /** Given bytes, jose would import them again for every token. */
  #key: Promise<webcrypto.CryptoKey> | undefined;

  constructor(secret: Uint8Array) {
    this.#secret = Buffer.from(secret);
  }

  async sign(claims: TokenClaims): Promise<string> {
    return await new SignJWT({ ...claims }).setProtectedHeader(HEADER).sign(await this.#importedKey());
  }

  /** Why a token does not speak for this job and epoch now, or undefined if it does. Holds nothing of the token. */
  async verify(token: string, wanted: Wanted): Promise<string | undefined> {
    try {
      await compactVerify(token, await this.#importedKey(), { algorithms: [HEADER.alg] });
    } catch {
      return NOT_VALID;
    }
    return flawOfClaims(token, wanted);
  }

  /** Whether a token is one that this gateway has minted and kept. Cheaper than a whole check. */
  isSame(token: string, minted: string): boolean {
    const bytes = (text: string): Buffer => Buffer.from(text, 'utf16le');
    return token.length === minted.length && timingSafeEqual(bytes(token), bytes(minted));
  }

  /** @deprecated The blocking form of {@link sign}. */
  mint(claims: TokenClaims): string {
    const parts = [HEADER, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'));
    return this.#withSignature(parts.join('.'));
  }

  /** @deprecated The blocking form of {@link verify}. */
  flaw(token: string, wanted: Wanted): string | undefined {
    const isSigned = this.isSame(token, this.#withSignature(token.split('.', 2).join('.')));
    return isSigned ? flawOfClaims(token, wanted) : NOT_VALID;
  }

  #importedKey(): Promise<webcrypto.CryptoKey> {
    const algorithm = { name: 'HMAC', hash: 'SHA-256' };
    this.#key ??= webcrypto.subtle.importKey('raw', this.#secret, algorithm, false, ['sign', 'verify']);
    return this.#key;
  }

  #withSignature(text: string): string {
    return `${text}.${createHmac('sha256', this.#secret).update(text).digest('base64url')}`;
  }
}

/** Only for a token whose signature holds, which this class has therefore written. */
function flawOfClaims(token: string, { jobId, epoch, now }: Wanted): string | undefined {
  const claims = decodeJwt<TokenClaims>(token);
  if (claims.exp * 1000 <= now) return 'the token has expired';
  if (claims.jobId !== jobId) return 'the token is for another job';
  return claims.epoch === epoch ? undefined : 'the token is for another epoch';
}
