/** Works on several files at once, because each single call to the file system waits for a thread to be scheduled. */

export const FILES_AT_ONCE = 64;

/** Like `Promise.all(items.map(work))`, but with few enough files open. */
export async function inBatches<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < items.length; at += FILES_AT_ONCE)
    results.push(...(await Promise.all(items.slice(at, at + FILES_AT_ONCE).map(work))));
  return results;
}
