/**
 * Decides which URLs name the same object, and which answers may be kept. Neither grants anything: each use needs the
 * store's answer to the job's own request. But an ETag is unique only within one resource, so two URLs share an entry
 * only if they differ in nothing but their signature.
 */
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';

/** Parameters that sign a URL or limit its life: S3, Google Cloud Storage, CloudFront and our gateway. */
const SIGNING = /^(?:x-(?:amz|goog)-(?:date|expires|signature|security-token)|expires|signature|sig)$/i;
/** The same of Azure, whose short names count only together. */
const AZURE_SIGNING = /^(?:st|se|skt|ske)$/;
const CREDENTIAL = /^x-(?:amz|goog)-credential$/i;
/** Our engine client uploads a source under a new name for each execution. */
const ENGINE_UPLOAD = /\/projects\/[^/]{1,3000}\/sources\/[^/]{1,3000}\/[0-9a-f-]{36}$/;
const STRONG_ETAG = /^"[\x21\x23-\x7e]{1,200}"$/;

export interface SourceKey {
  /** 64 hex digits, from which neither path nor query can be read. */
  readonly name: string;
  /** Several paths share it. Then the ETag must be a digest of the content, which is unique across resources. */
  readonly isByContent: boolean;
}

/** `sha256` is the digest that the op expects, in lower case. */
export function sourceKey(url: URL, sha256: string | undefined): SourceKey {
  const isAzure = url.searchParams.has('sig') && url.searchParams.has('sv');
  // As written, because decoding would make different bytes equal.
  const selectors = url.search
    .slice(1)
    .split('&')
    .flatMap((pair) => {
      const [name = ''] = pair.split('=', 1);
      if (pair === '' || SIGNING.test(name) || (isAzure && AZURE_SIGNING.test(name))) return [];
      // Some stores resolve a bucket's name per access key. The rest of a credential changes daily.
      return CREDENTIAL.test(name) ? pair.split(/%2F|\//i, 1) : [pair];
    });
  const upload = sha256 === undefined ? null : ENGINE_UPLOAD.exec(url.pathname);
  const place = upload === null ? [url.pathname] : [url.pathname.slice(0, upload.index), sha256];
  const text = JSON.stringify([url.origin, place, selectors]);
  return { name: createHash('sha256').update(text).digest('hex'), isByContent: upload !== null };
}

/** The ETag under which the body of a 200 may be kept, if any. */
export function keepableEtag(headers: IncomingHttpHeaders): string | undefined {
  const { etag = '', vary = '', 'content-encoding': encoding = 'identity' } = headers;
  // Otherwise a cut body looks whole.
  const hasEnd = headers['content-length'] !== undefined || /chunked$/i.test(headers['transfer-encoding'] ?? '');
  const isPlain = encoding.toLowerCase() === 'identity' && !vary.includes('*');
  const isKeepable = STRONG_ETAG.test(etag) && hasEnd && isPlain && !forbidsKeeping(headers);
  return isKeepable && !mayChangeUnseen(etag, headers.date) ? etag : undefined;
}

export function forbidsKeeping(headers: IncomingHttpHeaders): boolean {
  return /no-store/i.test(headers['cache-control'] ?? '');
}

/** nginx's ETag is the second of the last write and the size. It misses another write in that second. */
function mayChangeUnseen(etag: string, date: string | undefined): boolean {
  const writtenAt = /^"([0-9a-f]{8})-[0-9a-f]{1,16}"$/.exec(etag)?.[1];
  return writtenAt !== undefined && Date.parse(date ?? '') === Number.parseInt(writtenAt, 16) * 1_000;
}
