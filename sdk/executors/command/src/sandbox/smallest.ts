/** As many of `items` as fit into `room` bytes, the smallest first. */
export function smallestWithin<Item extends { readonly bytes: number }>(items: readonly Item[], room: number): Item[] {
  let sum = 0;
  return [...items]
    .sort((a, b) => a.bytes - b.bytes)
    .filter(({ bytes }) => {
      sum += bytes;
      return sum <= room;
    });
}
