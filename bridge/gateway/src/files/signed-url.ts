/**
 * Creates and verifies the presigned URLs of the built-in store. A URL grants one method on one key until it expires,
 * and limits the size of a PUT. Only the holder of the secret can create or change one.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { checkKey, type Evictable, FileError, keyPath, ONLY_ORG } from './file-store.js';

/** What a URL allows. `expires` is in unix seconds. */
export interface Grant {
  readonly method: string;
  readonly key: string;
  readonly expires: number;
  readonly maxBytes: number;
  /** The organisation whose quota a PUT uses. */
  readonly orgId: string;
  readonly evictable?: Evictable | undefined;
}

/** The path prefix of all files. */
export const FILES_PREFIX = '/files/';

/** Path and query for a grant. */
export function signedPath(secret: Buffer, grant: Grant): string {
  const org = grant.orgId === ONLY_ORG ? '' : `&org=${encodeURIComponent(grant.orgId)}`;
  const evictable = grant.evictable === undefined ? '' : `&evictable=${grant.evictable}`;
  const query = `expires=${grant.expires}&max=${grant.maxBytes}${org}${evictable}&sig=${signature(secret, grant)}`;
  return `${FILES_PREFIX}${keyPath(grant.key)}?${query}`;
}

/** Verifies an untrusted request target, and returns what it grants. @throws FileError url_refused, url_expired */
export function grantOf(secret: Buffer, method: string, target: string, nowMs: number): Grant {
  const at = target.indexOf('?');
  const query =
    /^expires=(\d{1,12})&max=(\d{1,16})(?:&org=([^&]{1,3000}))?(?:&evictable=(cache|transit))?&sig=([0-9a-f]{64})$/.exec(
      target.slice(at + 1),
    );
  const key = at < 0 ? undefined : keyOf(target.slice(FILES_PREFIX.length, at));
  if (query === null || key === undefined) throw refused();
  const [, expires, maxBytes, org, evictable, sig = ''] = query;
  const orgId = org === undefined ? ONLY_ORG : decoded(org);
  if (orgId === undefined) throw refused();
  const grant = {
    method,
    key,
    expires: Number(expires),
    maxBytes: Number(maxBytes),
    orgId,
    evictable: evictable as Evictable | undefined,
  };
  if (!timingSafeEqual(Buffer.from(signature(secret, grant)), Buffer.from(sig))) throw refused();
  if (nowMs > grant.expires * 1_000) throw new FileError('url_expired', 'the URL has expired: ask for a new one');
  return grant;
}

function refused(): FileError {
  return new FileError('url_refused', 'this URL does not allow this request');
}

function keyOf(path: string): string | undefined {
  try {
    return checkKey(decodeURIComponent(path));
  } catch {
    return undefined;
  }
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/**
 * Signs what a URL allows. The signed fields are separated by line breaks. A file's key cannot contain one, so it
 * cannot be confused with the optional organisation id after it.
 */
function signature(secret: Buffer, { method, key, expires, maxBytes, orgId, evictable }: Grant): string {
  const org = orgId === ONLY_ORG ? '' : `\n${orgId}`;
  return createHmac('sha256', secret)
    .update(`reelhost-file-v1\n${method}\n${expires}\n${maxBytes}${evictable ?? ''}\n${key}${org}`)
    .digest('hex');
}
