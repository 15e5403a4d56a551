/** Returns as many of `items` as fit into `capacity` bytes, the smallest first. */
export function smallestWithin<Item extends { readonly bytes: number }>(
  items: readonly Item[],
  capacity: number,
): Item[] {
  let sum = 0;
  return [...items]
    .sort((a, b) => a.bytes - b.bytes)
    .filter(({ bytes }) => {
      sum += bytes;
      return sum <= capacity;
    });
}
