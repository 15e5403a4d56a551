/**
 * Decides which URLs name the same object, and which responses the source cache may keep. Neither decision gives a job
 * access to an object, because each job must still request it from the store with its own URL.
 *
 * An ETag usually identifies content only among the versions of one object. So two URLs share a cache entry only if
 * they differ in nothing but their signature, or if the ETag is unique across objects.
 */
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';

/** Parameters that sign a URL or limit its life: S3, Google Cloud Storage, CloudFront and our gateway. */
const SIGNING = /^(?:x-(?:amz|goog)-(?:date|expires|signature|security-token)|expires|signature|sig)$/i;
/** Azure's signing parameters. Their names are short, so they count only in a URL that has `sig` and `sv`. */
const AZURE_SIGNING = /^(?:st|se|skt|ske)$/;
const CREDENTIAL = /^x-(?:amz|goog)-credential$/i;
const ACCESS_KEY = /^(?:x-amz-credential|awsaccesskeyid)=/i;
const SESSION_TOKEN = /^x-amz-security-token=./i;
/** Matches the path of a source that our engine client has uploaded. The path differs for each execution. */
const ENGINE_UPLOAD = /\/projects\/[^/]{1,3000}\/sources\/[^/]{1,3000}\/[0-9a-f-]{36}$/;

const STRONG_ETAG = /^"[\x21\x23-\x7e]{1,200}"$/;
/** Matches an ETag that is a digest, S3's digest of a multipart upload, or a random value of the same length. */
const UNIQUE_ETAG = /^"[0-9a-f]{32,128}(?:-\d{1,5})?"$/i;
/**
 * Matches an ETag that looks like an MD5 or a SHA-256, in hex or base64. It may start with the algorithm's name, as the
 * ETags of container registries do.
 */
const DIGEST_ETAG = /^"(?:(?:md5|sha-?256)[:=-])?(?:([0-9a-f]{32}|[0-9a-f]{64})|([\w+/-]{22}==|[\w+/-]{43}=))"$/i;
/**
 * Matches nginx's ETag, which is the modification time in seconds and the size, in hex. Apache's similar ETag does not
 * match, because its second part is a time in microseconds, which has too many digits.
 */
const NGINX_ETAG = /^"([0-9a-f]{1,9})-[0-9a-f]{1,10}"$/;
/**
 * The earliest modification time that is trusted. Nix, npm and zip files give every version of a file the same fixed
 * time, which is before this date.
 */
const EARLIEST_REAL_MTIME_MS = Date.UTC(2001, 0, 1);

/** The cache's names for an object. Each is a SHA-256 in hex, so it reveals neither the URL's path nor its query. */
export interface SourceKey {
  readonly name: string;
  /**
   * A second name for the entry, which omits the access key, so that URLs with different temporary S3 credentials share
   * the entry. It is set only for such URLs, and used only if {@link isUniqueEtag} accepts the ETag.
   */
  readonly sharedName: string | undefined;
  /**
   * True if the URLs of several paths map to the same cache entry. The ETag must then be a content digest, which is
   * unique across resources.
   */
  readonly isByContent: boolean;
  /**
   * Identifies the objects whose ETags the store computes in the same way. Our engine client's uploads to one bucket
   * form one group, and any other object is a group of its own.
   */
  readonly group: string;
}

/** Returns the cache's names for the object at `url`. `sha256` is the digest that the op expects, in lower case. */
export function sourceKey(url: URL, sha256: string | undefined): SourceKey {
  const isAzure = url.searchParams.has('sig') && url.searchParams.has('sv');
  const isCloudFront = url.searchParams.has('Key-Pair-Id') && url.searchParams.has('Signature');
  // Compare the parameters as written, because decoding would make different bytes equal.
  const pairs = url.search.slice(1).split('&');
  const selectors = pairs.flatMap((pair) => {
    const [name = ''] = pair.split('=', 1);
    if (pair === '' || SIGNING.test(name)) return [];
    if ((isAzure && AZURE_SIGNING.test(name)) || (isCloudFront && name === 'Policy')) return [];
    // Keep a credential's access key, because on some stores the same bucket name means a different bucket for each
    // key. Drop the rest of the credential, because it changes daily.
    return CREDENTIAL.test(name) ? pair.split(/%2F|\//i, 1) : [pair];
  });
  const upload = sha256 === undefined ? null : ENGINE_UPLOAD.exec(url.pathname);
  const path = url.pathname.slice(0, upload?.index);
  const place = upload === null ? [path] : [path, sha256];
  const isTemporary = pairs.some((pair) => SESSION_TOKEN.test(pair));
  const shared = selectors.map((pair) => (ACCESS_KEY.test(pair) ? null : pair));
  return {
    name: nameOf([url.origin, place, selectors]),
    sharedName: isTemporary && shared.includes(null) ? nameOf([url.origin, place, shared]) : undefined,
    isByContent: upload !== null,
    group: nameOf([url.origin, path, shared]),
  };
}

function nameOf(parts: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex');
}

/** Whether no other content has this ETag, even in another tenant's bucket of the same name. */
export function isUniqueEtag(etag: string): boolean {
  return UNIQUE_ETAG.test(etag);
}

/** Returns the ETag under which the body of a 200 response may be cached, if any. */
export function keepableEtag(headers: IncomingHttpHeaders): string | undefined {
  const { etag = '', vary = '', 'content-encoding': encoding = 'identity' } = headers;
  // Require a Content-Length or chunked encoding, because otherwise a truncated body looks complete.
  const hasEnd = headers['content-length'] !== undefined || /chunked$/i.test(headers['transfer-encoding'] ?? '');
  const isPlain = encoding.toLowerCase() === 'identity' && !vary.includes('*');
  const isKeepable = STRONG_ETAG.test(etag) && hasEnd && isPlain && !forbidsKeeping(headers);
  return isKeepable && !mayChangeUnseen(etag, headers, 0) ? etag : undefined;
}

export function forbidsKeeping(headers: IncomingHttpHeaders): boolean {
  return /no-store/i.test(headers['cache-control'] ?? '');
}

/**
 * Whether the object may have changed without getting a new ETag. An ETag that is made from the modification time stays
 * the same if the object is written twice within one second. So it is trusted only if that time is plausible, and was
 * at least a second old on the store's clock when the body was sent (RFC 9110, 8.8.2.2).
 * @param ageMs how long before the response with `headers` the store sent the body
 */
export function mayChangeUnseen(etag: string, headers: IncomingHttpHeaders, ageMs: number): boolean {
  if (isUniqueEtag(etag)) return false;
  const writtenSec = Number.parseInt(NGINX_ETAG.exec(etag)?.[1] ?? '', 16);
  const sentMs = Date.parse(headers.date ?? '') - ageMs;
  return [writtenSec * 1_000, Date.parse(headers['last-modified'] ?? '')].some(
    (writtenMs) => !Number.isNaN(writtenMs) && !(writtenMs >= EARLIEST_REAL_MTIME_MS && sentMs >= writtenMs + 1_000),
  );
}

/**
 * Returns the digest that the ETag claims for the content, in lower case: an MD5, a SHA-256 or the first half of one.
 */
export function claimedDigest(etag: string, headers: IncomingHttpHeaders): string | undefined {
  // If an object is encrypted with a KMS key or a customer's key, S3's ETag looks like an MD5 but is none.
  const isEncrypted =
    String(headers['x-amz-server-side-encryption']).startsWith('aws:kms') ||
    headers['x-amz-server-side-encryption-customer-algorithm'] !== undefined;
  const [, hex, base64] = (isEncrypted ? null : DIGEST_ETAG.exec(etag)) ?? [];
  return base64 === undefined ? hex?.toLowerCase() : Buffer.from(base64, 'base64').toString('hex');
}

/**
 * Compares content with a {@link claimedDigest}. A digest of 32 hex digits is either an MD5 or the first half of a
 * SHA-256, so for such a digest it computes the content's MD5, unless `knownSha256` already matches.
 */
export class DigestCheck {
  readonly #md5;

  constructor(
    private readonly claimed: string,
    knownSha256: string | undefined,
  ) {
    this.#md5 = claimed.length === 32 && !knownSha256?.startsWith(claimed) ? createHash('md5') : undefined;
  }

  update(piece: Buffer): void {
    this.#md5?.update(piece);
  }

  /** Whether the content matches the claimed digest. Call it once, after the last `update`. */
  matches(sha256: string): boolean {
    return sha256.startsWith(this.claimed) || this.#md5?.digest('hex') === this.claimed;
  }
}
