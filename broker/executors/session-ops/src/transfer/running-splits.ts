/**
 * Lets split downloads give way to other transfers. A store may limit the connections of a host, and a split that uses
 * them up must not fail a transfer that would have found one.
 */

/** How long a split still counts after its end, because refusals that it has caused may be on their way. */
const AFTERMATH_MS = 2_000;

const splits = new Set<{ readonly origin: string; readonly giveWay: () => void }>();

/** Notes a split that has begun. The caller calls the returned function when the split ends. */
export function noteSplit({ origin }: URL, giveWay: () => void): () => void {
  const split = { origin, giveWay };
  splits.add(split);
  return () => void setTimeout(() => splits.delete(split), AFTERMATH_MS).unref();
}

/** Sends all split downloads from the store of `url` back to one connection. Returns whether there were any. */
export function endSplits(url: URL): boolean {
  const rivals = [...splits].filter(({ origin }) => origin === url.origin);
  for (const { giveWay } of rivals) giveWay();
  return rivals.length > 0;
}
