/**
 * Lets one listing of a large folder serve several jobs, so that the cost of all jobs does not grow with the square of
 * the folder's size. A small folder is listed for each job. The caller adds its own changes to a listing, and must
 * tolerate that other programs' latest changes are missing.
 */

const MAX_SMALL_ENTRIES = 1_000;
/** A listing serves for this many times as long as it took, which limits listing to about a tenth of the time. */
const LIFETIME_FACTOR = 10;
/** Limits the lifetime, because a listing may have been slow only while a share hung. */
const MAX_LIFETIME_MS = 60_000;

export class RecentListings<Listing> {
  readonly #listings = new Map<string, Listing>();

  get(key: string): Listing | undefined {
    return this.#listings.get(key);
  }

  values(): Iterable<Listing> {
    return this.#listings.values();
  }

  /** Keeps the listing for a while if it has many entries. `key` must have no listing. */
  offer(key: string, listing: Listing, cost: { readonly entries: number; readonly ms: number }): void {
    if (cost.entries <= MAX_SMALL_ENTRIES) return;
    this.#listings.set(key, listing);
    setTimeout(() => this.#listings.delete(key), Math.min(cost.ms * LIFETIME_FACTOR, MAX_LIFETIME_MS)).unref();
  }
}
