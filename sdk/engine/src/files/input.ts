/**
 * One input on its way to runners. The gateway's store may refuse or evict the early copy; the input is then uploaded when
 * a runner needs it. So no work holds room while it waits for more, and a batch of any size gets through.
 */
import { ResultsDiffer, StoreFailed } from '../errors.js';
import type { Evictable, FileStore } from './file-store.js';
import type { Digest } from './transfer.js';

export class Input {
  #storedAs: Evictable | undefined;
  #digest: Digest | undefined;

  /** `put` uploads it to `key`. */
  constructor(
    private readonly store: FileStore,
    private readonly key: string,
    private readonly label: string,
    private readonly put: (evictable: Evictable) => Promise<Digest>,
  ) {}

  /** Uploads it now, if the store has room to spare. */
  async cache(): Promise<void> {
    try {
      await this.#upload('cache');
    } catch (error) {
      if (!(error instanceof StoreFailed) || error.status !== 507) throw error;
    }
  }

  /** Makes sure that the store has it. @throws StoreFailed, ResultsDiffer if the source has changed */
  async provide(): Promise<Partial<Digest> & { readonly key: string }> {
    // A bucket's credentials may lack the right to list. Buckets evict nothing.
    const isGone =
      this.#storedAs === undefined || (await this.store.list(this.key).catch(() => undefined))?.length === 0;
    if (isGone) await this.#upload('transit');
    return { key: this.key, ...this.#digest };
  }

  /** A runner has it. A store that had no room for the early copy gets the room back. */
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
