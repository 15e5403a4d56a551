/**
 * Defines the store through which files travel between the engine client and a runner. Both use signed URLs, so neither
 * needs the store's credentials. By default the gateway provides the store.
 */
import { StoreFailed } from '../errors.js';
import { type GatewayApi, type Json, messageOf } from '../gateway/gateway-api.js';

/**
 * Marks a file that a full store may evict, because it can be uploaded again. A `cache` file is uploaded before it is
 * needed, and may be evicted at any time. A `transit` file is needed now, and may be evicted only after it has not been
 * used for a while. A store may ignore this marker.
 */
export type Evictable = 'cache' | 'transit';

/**
 * The four methods that a store of your own needs. `openBucket` of `@reelhost/gateway/files` provides them for any S3
 * bucket.
 */
export interface FileStore {
  /** Returns a signed URL for one upload or download. Runners must be able to reach its address. */
  presign(order: {
    readonly method: 'GET' | 'PUT';
    readonly key: string;
    readonly maxBytes?: number;
    readonly evictable?: Evictable;
  }): Promise<string>;
  /** Lists at most 1,000 files in the order of their keys, starting after the key `after`. */
  list(prefix: string, after?: string): Promise<readonly { readonly key: string; readonly bytes: number }[]>;
  move(from: string, to: string): Promise<void>;
  /** Removes files. A missing file is not an error. */
  remove(keys: readonly string[]): Promise<void>;
}

const ANSWER_WITHIN_MS = 60_000;
/** How many keys one request removes. The keys travel in the query, and proxies cut long queries. */
const KEYS_AT_ONCE = 20;

/** Returns a client for the gateway's file store, which may be a bucket. The files belong to `orgId`. */
export function gatewayFiles(
  api: GatewayApi,
  orgId?: string,
  withinMs: number = ANSWER_WITHIN_MS,
  signal?: AbortSignal,
): FileStore {
  const call = async (method: string, path: string, body?: Json): Promise<Json> => {
    const answer = await api.call(method, `/files${path}`, body, { until: Date.now() + withinMs, signal });
    const advice = answer.status === 404 && path === '/url' ? "; check the gateway's address" : '';
    if (answer.status !== 200)
      throw new StoreFailed(`the gateway's file store: ${messageOf(answer)}${advice}`, answer.status);
    return answer.body;
  };
  return {
    presign: async (order) =>
      String((await call('POST', '/url', { ...order, ...(orgId !== undefined && { orgId }) }))['url']),
    list: async (prefix, after = '') => {
      const { files } = await call('GET', `?${new URLSearchParams({ prefix, after })}`);
      return files as Awaited<ReturnType<FileStore['list']>>;
    },
    move: async (from, to) => void (await call('POST', '/move', { from, to })),
    remove: async (keys) => {
      for (let at = 0; at < keys.length; at += KEYS_AT_ONCE) {
        const some = keys.slice(at, at + KEYS_AT_ONCE).map((key): [string, string] => ['key', key]);
        await call('DELETE', `?${new URLSearchParams(some)}`);
      }
    },
  };
}

/** All files below a prefix. */
export async function listAll(store: FileStore, prefix: string): Promise<string[]> {
  const keys: string[] = [];
  for (;;) {
    const page = await store.list(prefix, keys.at(-1));
    if (page.length === 0) return keys;
    keys.push(...page.map(({ key }) => key));
  }
}

/** Removes all files below `prefix`, except those below `except`. It ignores any failure. */
export async function removeAll(store: FileStore, prefix: string, except?: string): Promise<void> {
  await listAll(store, prefix)
    .then((keys) => store.remove(keys.filter((key) => except === undefined || !key.startsWith(except))))
    .catch(() => undefined);
}
