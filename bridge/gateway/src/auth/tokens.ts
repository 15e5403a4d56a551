/**
 * Job tokens: HS256 JWTs with {jobId, sessionId?, epoch, orgId, exp} (Job token). Their key never leaves the gateways of
 * one database. A token is a secret: the gateway sends it in an assign and compares it later, but never writes it down.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { isJsonObject } from '@reelhost/reelbolt-protocol';

/** Claims of a job token. `exp`: seconds since 1970. */
export interface TokenClaims {
  readonly jobId: string;
  readonly sessionId?: string;
  readonly epoch: number;
  readonly orgId: string;
  readonly exp: number;
}

const HEAD = encoded({ alg: 'HS256' });

function encoded(value: unknown): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url');
}

/** Signs and checks tokens. */
export class JobTokens {
  constructor(private readonly key: Uint8Array) {}

  mint(claims: TokenClaims): string {
    const signed = `${HEAD}.${encoded(claims)}`;
    return `${signed}.${this.#signature(signed).toString('base64url')}`;
  }

  /** Whether a token is one that this gateway has minted and kept. That takes a tenth of the time of a whole check. */
  isSame(token: string, minted: string): boolean {
    const bytes = (text: string): Buffer => Buffer.from(text, 'utf16le');
    return token.length === minted.length && timingSafeEqual(bytes(token), bytes(minted));
  }

  /** Why a token does not speak for this job and epoch now, or undefined if it does. Holds nothing of the token. */
  flaw(token: string, { jobId, epoch, now }: { jobId: string; epoch: number; now: number }): string | undefined {
    const [head, body = '', signature = '', ...more] = token.split('.');
    const wanted = this.#signature(`${HEAD}.${body}`);
    const given = Buffer.from(signature, 'base64url');
    if (head !== HEAD || more.length > 0 || given.length !== wanted.length || !timingSafeEqual(given, wanted)) {
      return 'the token is not valid';
    }
    // Only this gateway can have signed the claims.
    const claims: unknown = JSON.parse(Buffer.from(body, 'base64url').toString());
    if (!isJsonObject(claims) || Number(claims['exp']) * 1000 <= now) return 'the token has expired';
    if (claims['jobId'] !== jobId) return 'the token is for another job';
    return claims['epoch'] === epoch ? undefined : 'the token is for another epoch';
  }

  #signature(text: string): Buffer {
    return createHmac('sha256', this.key).update(text).digest();
  }
}
