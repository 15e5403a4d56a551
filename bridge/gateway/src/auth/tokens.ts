/**
 * Job tokens: HS256 JWTs with {jobId, sessionId?, epoch, orgId, exp} (Job token). Their key never leaves the gateways of
 * one database. A token is a secret: the gateway sends it in an assign and compares it later, but never writes it down.
 */
import { timingSafeEqual } from 'node:crypto';
import { createSigner, createVerifier } from 'fast-jwt';

/** Claims of a job token. `exp`: seconds since 1970. */
export interface TokenClaims {
  readonly jobId: string;
  readonly sessionId?: string;
  readonly epoch: number;
  readonly orgId: string;
  readonly exp: number;
}

/** Signs and checks tokens. */
export class JobTokens {
  readonly #sign: (claims: TokenClaims) => string;
  readonly #verify: (token: string) => TokenClaims;

  constructor(secret: Uint8Array) {
    const key = Buffer.from(secret);
    // No `typ`: in a rolling upgrade, 0.1.0 accepts only the header {"alg":"HS256"}.
    const header: { alg: string; [name: string]: unknown } = { alg: 'HS256', typ: undefined };
    this.#sign = createSigner({ key, algorithm: 'HS256', header, noTimestamp: true });
    // Expiry follows the gateway's clock, not the system's.
    this.#verify = createVerifier({ key, algorithms: ['HS256'], ignoreExpiration: true });
  }

  mint(claims: TokenClaims): string {
    return this.#sign(claims);
  }

  /** Whether a token is one that this gateway has minted and kept. Cheaper than a whole check. */
  isSame(token: string, minted: string): boolean {
    const bytes = (text: string): Buffer => Buffer.from(text, 'utf16le');
    return token.length === minted.length && timingSafeEqual(bytes(token), bytes(minted));
  }

  /** Why a token does not speak for this job and epoch now, or undefined if it does. Holds nothing of the token. */
  flaw(token: string, { jobId, epoch, now }: { jobId: string; epoch: number; now: number }): string | undefined {
    try {
      const claims = this.#verify(token);
      if (claims.exp * 1000 <= now) return 'the token has expired';
      if (claims.jobId !== jobId) return 'the token is for another job';
      return claims.epoch === epoch ? undefined : 'the token is for another epoch';
    } catch {
      return 'the token is not valid';
    }
  }
}
