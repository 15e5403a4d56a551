/**
 * Defines the store through which files travel between the engine client and a runner. Both use signed URLs, so neither
 * needs the store's credentials. By default the gateway provides the store.
 */
import { StoreFailed } from '../errors.js';
import { type GatewayApi, type Json, messageOf } from '../gateway/gateway-api.js';

/**
 * Marks a file that can be produced again. A full store may evict a `cache` file at any time, and a `transit` file once
 * it is left unread. A store may ignore this marker.
 */
export type Evictable = 'cache' | 'transit';

/**
 * The four methods that a store of your own needs. `openBucket` of `@reelhost/gateway/files` provides them for any S3
 * bucket.
 */
export interface FileStore {
  /** Makes a URL for one request. Runners must reach its address. */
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

/** The gateway's own store, or the bucket it was given. The files count as those of `orgId`. */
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

/** Removes all files below a prefix but not below `except`, if the store allows it. */
export async function removeAll(store: FileStore, prefix: string, except?: string): Promise<void> {
  await listAll(store, prefix)
    .then((keys) => store.remove(keys.filter((key) => except === undefined || !key.startsWith(except))))
    .catch(() => undefined);
}
