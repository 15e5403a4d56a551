/**
 * Ignores the signatures in a third-party op's `url` and `putUrl`, so that a restarted program can sign them again. A
 * signature is ignored only where that cannot hide a changed input.
 */
import type { Places } from '../files/places.js';

/** The query parameters that change with each signature: those of a bucket, and of the gateway's store. */
const BUCKET_SIGNATURE = /^x-(?:amz|goog)-(?:date|expires|credential|security-token|signature)$/i;
const STORE_SIGNATURE = /^(?:expires|sig)$/;

/** Returns an op's arguments in the form in which they are compared with those of an earlier run. */
export async function withoutSignatures(places: Places, value: unknown, name = ''): Promise<unknown> {
  if (typeof value === 'string' && (name === 'url' || name === 'putUrl') && URL.canParse(value))
    return await identityOf(places, value, name === 'url');
  if (typeof value !== 'object' || value === null) return value;
  const entries: [string, unknown][] = [];
  for (const [key, each] of Object.entries(value)) entries.push([key, await withoutSignatures(places, each, key)]);
  return Array.isArray(value) ? entries.map(([, each]) => each) : Object.fromEntries(entries);
}

async function identityOf(places: Places, text: string, isInput: boolean): Promise<unknown> {
  const url = new URL(text);
  const key = await keyOf(places, url).catch(() => undefined);
  const query = [...url.searchParams].filter(
    ([name]) => !BUCKET_SIGNATURE.test(name) && !(key !== undefined && STORE_SIGNATURE.test(name)),
  );
  url.search = '';
  if (!isInput) return [url.href, query];
  // An input outside the store is compared by its full URL, because the client cannot check that its content is the
  // same.
  return key === undefined ? text : [url.href, query, await places.versionOf(key)];
}

/** Returns the key that a URL refers to, or undefined for a URL outside the store. */
async function keyOf({ store }: Places, { origin, pathname }: URL): Promise<string | undefined> {
  const sample = new URL(await store.presign({ method: 'GET', key: 'x' }));
  const root = sample.pathname.slice(0, -1);
  const isInside = origin === sample.origin && sample.pathname.endsWith('/x') && pathname.startsWith(root);
  return isInside ? decodeURIComponent(pathname.slice(root.length)) : undefined;
}
