/**
 * Defines what the gateway needs from a file store: presigned URLs, and listing, moving and removing files. The
 * built-in store and S3-compatible buckets both implement it. File contents never pass through this interface.
 */

/** A completely stored object. `sha256` is null if the store does not know it, as with a bucket. */
export interface StoredFile {
  readonly key: string;
  readonly bytes: number;
  readonly sha256: string | null;
}

/**
 * Marks a file that the store may delete to free space, because its client can produce it again. A move removes the
 * mark, and a bucket ignores it.
 * - `cache`: a file that is uploaded before it is needed. Its upload evicts nothing, and other uploads may evict it.
 * - `transit`: a file that a reader is waiting for. If the store is full, the uploader is told to retry. The file may
 *   be evicted once it has been neither written nor read for a minute.
 */
export type Evictable = 'cache' | 'transit';

/** A request for a presigned URL. */
export interface UrlOrder {
  readonly method: 'GET' | 'PUT';
  readonly key: string;
  /** The maximum size of a PUT in bytes. A bucket cannot sign this limit, so the file's reader must check the size. */
  readonly maxBytes?: number;
  /** The organisation whose quota a PUT uses. The default is {@link ONLY_ORG}. */
  readonly orgId?: string;
  readonly evictable?: Evictable | undefined;
}

/** How full a store is. An organisation's `maxBytes` falls while others fill the store. */
export interface Usage {
  readonly bytes: number;
  readonly maxBytes: number;
  readonly organisations: readonly { readonly orgId: string; readonly bytes: number; readonly maxBytes: number }[];
}

/** Stores files under keys. Every call may fail with a {@link FileError}. */
export interface FileStore {
  /** Returns a presigned URL. Never log or store it, because anyone who has the URL can use it. */
  presign(order: UrlOrder): Promise<string>;
  /**
   * Lists at most 1,000 files whose keys begin with `prefix`, in ordinal order, starting after the key `after`. An
   * empty result means that there are no more files.
   */
  list(prefix: string, after?: string): Promise<readonly StoredFile[]>;
  /** Gives an object its final key. Whatever had that key is replaced. @throws FileError no_such_file */
  move(from: string, to: string): Promise<void>;
  /** Removes objects. Missing ones are no error. */
  remove(keys: readonly string[]): Promise<void>;
  /** Returns how full the store is. A bucket lacks this method, because it does not report its limits. */
  usage?(): Promise<Usage>;
}

/** How long a URL works (specification: Presigned URLs and object storage). */
export const URL_LIFE_SEC = { GET: 15 * 60, PUT: 30 * 60 } as const;

/** The organisation that applies if a client names none. */
export const ONLY_ORG = 'default';

/** The folder that holds all files of a sender. */
export function senderRoot(senderId: string): string {
  return `senders/${senderId}/`;
}

/**
 * Whether a key is in a `runner-staging/` folder, to which runners upload their results. The operator's is at the top
 * level, and a sender's is in its {@link senderRoot}.
 */
export function isStagingKey(key: string): boolean {
  return /^(?:senders\/[a-z2-9]{16}\/)?runner-staging\//.test(key);
}

/** The maximum number of files on one page of a listing. */
export const PAGE_FILES = 1_000;

/** An error of a file store. Its `code` determines the HTTP status of the response. */
export class FileError extends Error {
  override readonly name = 'FileError';
  readonly retryAfterSec: number | undefined;

  constructor(
    readonly code: keyof typeof STATUS,
    message: string,
    options?: ErrorOptions & { readonly retryAfterSec?: number },
  ) {
    super(message, options);
    this.retryAfterSec = options?.retryAfterSec;
  }

  get status(): number {
    return STATUS[this.code];
  }
}

const STATUS = {
  bad_request: 400,
  url_refused: 403,
  url_expired: 403,
  no_such_file: 404,
  length_required: 411,
  file_too_large: 413,
  range_not_satisfiable: 416,
  store_refused: 424,
  store_failed: 502,
  too_many_readers: 503,
  store_full: 507,
  org_store_full: 507,
} as const;

/**
 * Returns `key` if it is valid. A key has 1 to 1,024 bytes. It has no control character, no backslash, and no segment
 * that is empty, `.` or `..`, because proxies and URL parsers would change such a path.
 * @throws FileError bad_request
 */
export function checkKey(key: unknown): string {
  if (typeof key !== 'string' || !isKey(key)) {
    throw new FileError('bad_request', 'a key must be a relative path of 1 to 1,024 bytes, such as videos/holiday.mp4');
  }
  return key;
}

export function isKey(key: string): boolean {
  if (key.length > 1_024 || Buffer.byteLength(key) > 1_024 || /[\0-\x1f\x7f\\]|\p{Surrogate}/u.test(key)) return false;
  return key.split('/').every((segment) => !/^\.{0,2}$/.test(segment));
}

/**
 * Escapes a key for a URL's path exactly as SigV4 does for signing. Any other escaping would fail on the Garage object
 * store, which checks the signature against the path as it was sent.
 */
export function keyPath(key: string): string {
  const escaped = key.split('/').map(encodeURIComponent).join('/');
  return escaped.replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);
}
