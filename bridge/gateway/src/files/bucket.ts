/**
 * Stores files in an S3-compatible bucket, with requests that aws4fetch signs. The signed URLs go to runners, so they
 * must be able to reach the endpoint.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { isTransientStoreAnswer } from '@reelhost/media';
import { isStoreAway } from '@reelhost/media/internal';
import { AwsV4Signer } from 'aws4fetch';
import { sendToStore } from '../outgoing.js';
import { type BucketCredentials, type BucketOptions, defaultRegion } from './bucket-options.js';
import { BucketRefused } from './bucket-refused.js';
import { checkKey, FileError, type FileStore, keyPath, type StoredFile, URL_LIFE_SEC } from './file-store.js';

export { type BucketOptions, bucketOptions } from './bucket-options.js';

const DEFAULT_TIMEOUT_MS = 30_000;
/**
 * Multiplies the request timeout for a copy. Copying 5 GiB takes minutes, and Amazon S3 may cancel a copy if the client
 * disconnects.
 */
const COPY_TIMEOUT_FACTOR = 20;
const RETRY_PAUSES_MS = [500, 2_000, 5_000];
/**
 * The number of deletes that run in parallel. An engine client deletes many objects at once when it removes its log of
 * ops, which has one object for each op.
 */
const DELETES_AT_ONCE = 20;
/**
 * The maximum number of empty pages in a row, so that a listing cannot go on for ever. The limit is high, because a
 * store may send an empty page for every 1,000 deleted objects.
 */
const MAX_EMPTY_PAGES = 1_000;
const MAX_MESSAGE_CHARS = 300;
const FIX_OF_EXPIRY = 'renew the credentials; with --bucket-credentials-file that needs no restart';
/**
 * Matches the transient errors of a service behind the store, such as `KMS.ThrottlingException`, which arrive with
 * status 400.
 */
const PASSING_SERVICE_CODE = /\.\w*(Throttling|LimitExceeded|Internal|Timeout|Unavailable)/;
/** Hints for configuration errors, by the store's error code. */
const FIX_BY_CODE = new Map([
  ['AuthorizationHeaderMalformed', "set AWS_REGION to the bucket's region"],
  ['PermanentRedirect', "use the endpoint of the bucket's region"],
  ['NoSuchBucket', 'create the bucket, or correct its name'],
  ['InvalidBucketName', "correct the bucket's name"],
  ['InvalidAccessKeyId', 'check AWS_ACCESS_KEY_ID; temporary credentials also need AWS_SESSION_TOKEN'],
  ['SignatureDoesNotMatch', 'check AWS_SECRET_ACCESS_KEY and AWS_REGION'],
  ['InvalidToken', 'check AWS_SESSION_TOKEN'],
  ['ExpiredToken', FIX_OF_EXPIRY],
  ['TokenRefreshRequired', FIX_OF_EXPIRY],
]);
/**
 * The hint for a 401 or 403 whose code is not in `FIX_BY_CODE`. Stores such as Garage and R2 report a wrong key with
 * codes of their own.
 */
const FIX_OF_DENIAL =
  'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and that the key may list, read and write the bucket';

/** The store refuses the bucket's name, region or credentials. */
export class BucketMisconfigured extends FileError {}

/**
 * The store, or a proxy in front of it, reports that it is unavailable. `isAway` tells an engine client to retry the
 * call.
 */
class BucketAway extends FileError {
  readonly isAway = true;
}

interface Reply {
  readonly status: number;
  readonly text: string;
  /** The store's error code, or empty. */
  readonly code: string;
}

function refusal(method: string, { status, text, code }: Reply): FileError {
  const message = plain(/<Message>([^<]*)</.exec(text)?.[1] ?? '').slice(0, MAX_MESSAGE_CHARS);
  const answer = code === '' ? status : `${status} ${code}`;
  const said = `the object store answered ${answer} to ${method}${message === '' ? '' : `: ${message}`}`;
  // A full quota gets 403, which otherwise means wrong or expired credentials. Ceph and versitygw have a code for it,
  // but Garage says so only in its message.
  const isFull = code === 'QuotaExceeded' || (code === 'AccessDenied' && message.includes('quota is reached'));
  if (isFull) return new BucketRefused(`${said} (raise the bucket's quota, or remove objects)`);
  const fix = FIX_BY_CODE.get(code) ?? (status === 401 || status === 403 ? FIX_OF_DENIAL : undefined);
  if (fix !== undefined) return new BucketMisconfigured('store_failed', `${said} (${fix})`);
  if (status === 404) return new FileError('no_such_file', 'the object store has no such object');
  const mayPass = isTransientStoreAnswer(status, text) || PASSING_SERVICE_CODE.test(code);
  // Treat a 400 as permanent only if it has an S3 error code. One without a code may come from a proxy, so it does not
  // show that the store would refuse the request.
  const isLasting = status === 501 || (status === 400 && code !== '' && !mayPass);
  if (isLasting) return new BucketRefused(said);
  return isStoreAway(status) ? new BucketAway('store_failed', said) : new FileError('store_failed', said);
}

/** Returns a file store for the bucket. Opening it sends no request. */
export function openBucket(options: BucketOptions): FileStore {
  const { region = defaultRegion(options.endpoint), timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  const root = `${options.endpoint.replace(/\/$/, '')}/${encodeURIComponent(options.bucket)}`;
  const urlOf = (key: string): string => `${root}/${keyPath(checkKey(key))}`;
  let credentials: BucketCredentials = options;

  const sign = (request: {
    method: string;
    url: string;
    headers?: Record<string, string>;
    signQuery?: true;
  }): ReturnType<AwsV4Signer['sign']> => {
    try {
      credentials = options.renew?.() ?? credentials;
    } catch {
      // The credentials file may be half written, so keep the last credentials. The store reports if they have expired.
    }
    return new AwsV4Signer({ ...credentials, ...request, region, service: 's3' }).sign();
  };

  const attempt = async (method: string, url: string, headers: Record<string, string>): Promise<Reply> => {
    const signed = await sign({ method, url, headers });
    const limit = { timeoutMs: timeoutMs * (method === 'PUT' ? COPY_TIMEOUT_FACTOR : 1) };
    try {
      const response = await sendToStore(signed.url, { method, headers: signed.headers, ...limit, redirect: 'manual' });
      const text = await response.text();
      // Look for an error in every response body, because S3 reports a late failure of a copy with status 200.
      const code = text.includes('<Error>') ? /<Code>([\w.]+)</.exec(text)?.[1] : undefined;
      return { status: response.status, text, code: code ?? '' };
    } catch (cause) {
      const { message } = ((cause as Error).cause ?? cause) as Error;
      throw new FileError('store_failed', `the object store at ${options.endpoint} does not answer: ${message}`, {
        cause,
      });
    }
  };

  const call = async (method: string, url: string, headers: Record<string, string> = {}): Promise<string> => {
    let reply = await attempt(method, url, headers);
    for (const pauseMs of RETRY_PAUSES_MS) {
      if (!isTransientStoreAnswer(reply.status, reply.text)) break;
      await pause(pauseMs * (1 + Math.random() / 2));
      reply = await attempt(method, url, headers);
    }
    if (reply.status < 300 && reply.code === '') return reply.text;
    const error = refusal(method, reply);
    if (method === 'DELETE' && error.code === 'no_such_file') return '';
    throw error;
  };

  const remove = async (keys: readonly string[]): Promise<void> => {
    for (let at = 0; at < keys.length; at += DELETES_AT_ONCE)
      await Promise.all(keys.slice(at, at + DELETES_AT_ONCE).map(async (key) => call('DELETE', urlOf(key))));
  };

  /**
   * Lists one page of files. It skips the empty pages that a store may send before the end, because clients take an
   * empty page for the end.
   */
  const list = async (prefix: string, after = ''): Promise<StoredFile[]> => {
    const query = new URLSearchParams({ 'list-type': '2', prefix });
    if (after !== '') query.set('start-after', after);
    for (let pages = 0; pages < MAX_EMPTY_PAGES; pages += 1) {
      const xml = await call('GET', `${root}?${query}`);
      const [files, token] = [listed(xml), continuationOf(xml)];
      if (files.length > 0 || token === undefined || token === query.get('continuation-token')) return files;
      query.set('continuation-token', token);
    }
    throw new FileError('store_failed', `the object store sent ${MAX_EMPTY_PAGES} empty pages of one listing`);
  };

  return {
    remove,
    list,
    presign: async ({ method, key }) => {
      const url = `${urlOf(key)}?X-Amz-Expires=${URL_LIFE_SEC[method]}`;
      return (await sign({ method, url, signQuery: true })).url.href;
    },
    move: async (from, to) => {
      const source = `/${encodeURIComponent(options.bucket)}/${keyPath(checkKey(from))}`;
      await call('PUT', urlOf(to), { 'x-amz-copy-source': source });
      if (from === to) return;
      await remove([from]).catch((error: unknown) => {
        // Ignore a refusal to delete the source. The copy has succeeded, and the bucket's expiry rule removes the
        // source later.
        if (!(error instanceof BucketRefused)) throw error;
      });
    },
  };
}

/** Reads the answer of ListObjectsV2. */
function listed(xml: string): StoredFile[] {
  return xml
    .split('<Contents>')
    .slice(1)
    .map((part) => ({
      key: plain(/<Key>([^<]*)</.exec(part)?.[1] ?? ''),
      bytes: Number(/<Size>(\d+)</.exec(part)?.[1]),
      sha256: null,
    }));
}

/** The token for the next page, if this one is truncated. */
function continuationOf(xml: string): string | undefined {
  const token = /<NextContinuationToken>([^<]+)</.exec(xml)?.[1];
  return token !== undefined && xml.includes('<IsTruncated>true<') ? plain(token) : undefined;
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

function plain(text: string): string {
  return text.replace(/&(?:#(\d{1,7})|#x([0-9a-f]{1,6})|(\w{2,4}));/gi, (all, decimal, hex, name) =>
    name === undefined
      ? String.fromCodePoint(decimal === undefined ? Number.parseInt(hex, 16) : Number(decimal))
      : (ENTITIES[name] ?? all),
  );
}
