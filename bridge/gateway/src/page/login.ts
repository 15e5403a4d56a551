/**
 * Handles the dashboard's login. The dashboard token is exchanged for a cookie that lasts twelve hours. The token opens
 * only the dashboard, which can stop work but not submit any. Failed logins are not rate-limited, because anybody could
 * then lock out all others. Instead, the token must be too long to guess.
 */
import { randomBytes } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isSameSecret } from '../auth/same-secret.js';
import type { Context } from '../context.js';
import type { AddressOf } from '../http/client-address.js';
import { HttpError } from '../http/http-answer.js';

const SESSION_SEC = 12 * 3_600;
/** The minimum length of the dashboard token. A shorter one could be guessed. */
export const SHORTEST_TOKEN = 20;

/**
 * The prefix under which a login link's key is stored. These keys share a table with the keys of session cookies, and
 * the prefix stops a cookie's key from being used as a link.
 */
const LINK = 'link ';
const LINK_MS = 10 * 60_000;

/** Creates the key of a login link, which works once, at any gateway of the database. */
export async function linkKey({ store, clock }: Pick<Context, 'store' | 'clock'>): Promise<string> {
  const key = randomBytes(32).toString('base64url');
  await store.pageSessions.begin(LINK + key, clock.now() + LINK_MS, clock.now());
  return key;
}

export class Login {
  constructor(
    private readonly parts: Context & { readonly addressOf: AddressOf },
    private readonly token: string,
  ) {}

  /** Logs in with the dashboard token or a login link's key, and sets the session cookie. @throws {HttpError} 401 */
  async open(given: unknown, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { clock, log, store, addressOf } = this.parts;
    const now = clock.now();
    if (typeof given !== 'string' || !(await this.#opens(given.trim(), now))) {
      log('warn', 'page.login_refused', { address: addressOf(request) });
      throw new HttpError(401, 'wrong_token', 'wrong dashboard token');
    }
    const key = randomBytes(32).toString('base64url');
    await store.pageSessions.begin(key, now + SESSION_SEC * 1_000, now);
    setCookie(request, response, key, SESSION_SEC);
  }

  async #opens(given: string, now: number): Promise<boolean> {
    const { pageSessions } = this.parts.store;
    if (isSameSecret(given, this.token)) return true;
    // Delete a login link's key, so that it works only once. Check first that it exists, so that an unauthenticated
    // client cannot cause a database write.
    return (await pageSessions.isOpen(LINK + given, now)) && (await pageSessions.end(LINK + given, now));
  }

  async close(request: IncomingMessage, response: ServerResponse): Promise<void> {
    await this.parts.store.pageSessions.end(keyOf(request), this.parts.clock.now());
    setCookie(request, response, '', 0);
  }

  async isOpen(request: IncomingMessage): Promise<boolean> {
    const key = keyOf(request);
    return key !== '' && (await this.parts.store.pageSessions.isOpen(key, this.parts.clock.now()));
  }
}

/**
 * Refuses cross-site requests. A browser names the calling site in `Origin` for every request that can change
 * something.
 * @throws {HttpError} 403
 */
export function requireOwnSite({ headers }: IncomingMessage): void {
  const site = /^https?:\/\/(.+)$/.exec(headers.origin ?? '')?.[1];
  if (site === undefined || site !== headers.host) {
    throw new HttpError(
      403,
      'other_site',
      'the request comes from another site, or a proxy has changed its Host header (nginx: proxy_set_header Host $http_host)',
    );
  }
}

/**
 * Returns the session cookie's names for plain HTTP and for TLS. They include the port, because browsers share cookies
 * among all ports of a host. The prefix `__Host-` stops sibling domains and plain HTTP from setting the cookie, but
 * browsers accept it only with TLS.
 */
function cookieOf({ headers }: IncomingMessage): { readonly plain: string; readonly secure: string } {
  const plain = `reelhost_page${/:(\d+)$/.exec(headers.host ?? '')?.[0].replace(':', '_') ?? ''}`;
  return { plain, secure: `__Host-${plain}` };
}

function keyOf(request: IncomingMessage): string {
  const cookies = (request.headers.cookie ?? '').split(';').map((cookie) => cookie.trim().split(/=(.*)/s));
  const keyIn = (wanted: string): string | undefined => cookies.find(([name]) => name === wanted)?.[1];
  const { plain, secure } = cookieOf(request);
  return keyIn(secure) ?? keyIn(plain) ?? '';
}

/** Sets the session cookie. `Origin` shows whether the browser uses TLS, even behind a proxy. */
function setCookie(request: IncomingMessage, response: ServerResponse, key: string, seconds: number): void {
  const isSecure = request.headers.origin?.startsWith('https:') === true;
  const { plain, secure } = cookieOf(request);
  const rules = `Path=/; Max-Age=${seconds}; HttpOnly; SameSite=Strict${isSecure ? '; Secure' : ''}`;
  response.setHeader('Set-Cookie', `${isSecure ? secure : plain}=${key}; ${rules}`);
}
