/**
 * Uploads one input for runners to fetch. The input is uploaded ahead of time, but the gateway's store may refuse or
 * evict that copy, and the input is then uploaded when a runner needs it. Waiting work therefore never keeps other work
 * from using the store's space, and a batch of any size completes.
 */
import { ResultsDiffer, StoreFailed } from '../errors.js';
import type { Evictable, FileStore } from './file-store.js';
import type { Digest } from './transfer.js';

export class Input {
  #storedAs: Evictable | undefined;
  #digest: Digest | undefined;

  /** `put` uploads the input to `key`. */
  constructor(
    private readonly store: FileStore,
    private readonly key: string,
    private readonly label: string,
    private readonly put: (evictable: Evictable) => Promise<Digest>,
  ) {}

  /** Uploads the input before a runner needs it, if the store has space to spare. */
  async cache(): Promise<void> {
    try {
      await this.#upload('cache');
    } catch (error) {
      if (!(error instanceof StoreFailed) || error.status !== 507) throw error;
    }
  }

  /** Ensures that the store has the input. @throws StoreFailed, ResultsDiffer if the source has changed */
  async provide(): Promise<Partial<Digest> & { readonly key: string }> {
    // If the listing fails, assume that the input is still stored, because a bucket's credentials may not allow
    // listing, and buckets evict nothing.
    const isGone =
      this.#storedAs === undefined || (await this.store.list(this.key).catch(() => undefined))?.length === 0;
    if (isGone) await this.#upload('transit');
    return { key: this.key, ...this.#digest };
  }

  /** Called once a runner has the input. Removes the stored copy if the store had no space to cache it. */
  async fetched(): Promise<void> {
    if (this.#storedAs !== 'transit') return;
    this.#storedAs = undefined;
    await this.store.remove([this.key]).catch(() => undefined);
  }

  async #upload(evictable: Evictable): Promise<void> {
    const digest = await this.put(evictable);
    this.#digest ??= digest;
    if (digest.sha256 !== this.#digest.sha256) throw new ResultsDiffer(this.label, this.#digest, digest);
    this.#storedAs = evictable;
  }
}
