/** A binary heap. The rank of an item must not change while it is inside. */
export class Heap<Item> {
  /** `items` must be sorted or empty. */
  constructor(
    private readonly isBefore: (a: Item, b: Item) => boolean,
    readonly items: Item[] = [],
  ) {}

  push(item: Item): void {
    const { items } = this;
    let at = items.length;
    for (let above = (at - 1) >> 1; at > 0 && this.isBefore(item, items[above] as Item); above = (at - 1) >> 1) {
      items[at] = items[above] as Item;
      at = above;
    }
    items[at] = item;
  }

  /** Removes an item, after a linear search. Returns whether it was inside. */
  remove(item: Item): boolean {
    const { items } = this;
    let at = items.indexOf(item);
    if (at < 0) return false;
    // Shift the item's ancestors down, which keeps their order and leaves the root for `pop` to remove.
    for (; at > 0; at = (at - 1) >> 1) items[at] = items[(at - 1) >> 1] as Item;
    this.pop();
    return true;
  }

  /** Removes and returns the first item. */
  pop(): Item | undefined {
    const { items } = this;
    const first = items[0];
    const last = items.pop() as Item;
    if (items.length === 0) return first;
    let at = 0;
    for (let below = 1; below < items.length; below = 2 * at + 1) {
      if (below + 1 < items.length && this.isBefore(items[below + 1] as Item, items[below] as Item)) below++;
      if (!this.isBefore(items[below] as Item, last)) break;
      items[at] = items[below] as Item;
      at = below;
    }
    items[at] = last;
    return first;
  }
}
