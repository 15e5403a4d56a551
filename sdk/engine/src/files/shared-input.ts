/**
 * Uploads an input once for several pieces of work. As with an `Input`, the store may refuse or evict the copy that is
 * uploaded ahead of time. The first piece of work that needs the input then uploads it again, while the others wait.
 * The creator of a `SharedInput` must call `remove` when all the work has ended.
 */
import { randomUUID } from 'node:crypto';
import { ResultsDiffer, StoreFailed } from '../errors.js';
import { throwIfCancelled } from '../gateway/gateway-api.js';
import type { Evictable, FileStore } from './file-store.js';
import type { Content, Digest, Moved } from './transfer.js';
import { upload } from './transfer.js';

/** The piece of work that an upload belongs to. If it is cancelled, the next piece of work starts the upload over. */
export interface Uploader {
  readonly store: FileStore;
  readonly signal: AbortSignal | undefined;
  readonly moved: Moved;
  /** Called at the start of an upload. Returns a function that decides whether to keep waiting if the store is full. */
  waitsForRoom(): (why: string) => boolean;
}

export class SharedInput {
  /**
   * The input's key in the store. It has the same form as the key of an execution's upload, so that a runner's source
   * cache identifies the object by its content and not by its URL.
   */
  readonly key = `projects/${randomUUID()}/sources/shared/${randomUUID()}`;
  #storedAs: Evictable | undefined;
  #digest: Digest | undefined;
  #turn: Promise<unknown> = Promise.resolve();
  readonly #fetching = new Set<Uploader>();

  /** If reading `content` fails, the upload is not retried, and the work receives the original error. */
  constructor(private readonly content: Content) {}

  /** The number of bytes that still have to be uploaded. */
  get missingBytes(): number {
    return this.#storedAs === undefined ? this.content.bytes : 0;
  }

  /** Uploads the input before a runner needs it, unless the store already has it or has no space to spare. */
  cache(by: Uploader): Promise<void> {
    return this.#inTurn(by, async () => {
      try {
        if (this.#storedAs === undefined) await this.#upload('cache', by);
      } catch (error) {
        if (!(error instanceof StoreFailed) || error.status !== 507) throw error;
      }
    });
  }

  /** Ensures that the store has the input. @throws StoreFailed, ResultsDiffer if the content has changed */
  provide(by: Uploader): Promise<Partial<Digest> & { readonly key: string }> {
    return this.#inTurn(by, async () => {
      // If the listing fails, assume that the input is still stored, because a bucket's credentials may not allow
      // listing, and buckets evict nothing.
      const isGone =
        this.#storedAs === undefined || (await by.store.list(this.key).catch(() => undefined))?.length === 0;
      if (isGone) await this.#upload('transit', by);
      this.#fetching.add(by);
      return { key: this.key, ...this.#digest };
    });
  }

  /**
   * Called once a runner has the input. If the store had no space to cache the input, the stored copy is removed when
   * the last runner has finished fetching it.
   */
  async fetched(by: Uploader): Promise<void> {
    this.#fetching.delete(by);
    if (this.#storedAs !== 'transit') return;
    await this.#inTurn(by, async () => {
      if (this.#storedAs === 'transit' && this.#fetching.size === 0) await this.remove(by.store);
    });
  }

  /** Removes the stored copy, and never throws. The store's own expiry removes a copy that stays behind. */
  async remove(store: FileStore): Promise<void> {
    this.#storedAs = undefined;
    await store.remove([this.key]).catch(() => undefined);
  }

  async #inTurn<T>({ signal }: Uploader, work: () => Promise<T>): Promise<T> {
    const earlier = this.#turn;
    let wake = (): void => undefined;
    const ready = new Promise<void>((resolve) => {
      wake = resolve;
    });
    if (signal?.aborted) wake();
    signal?.addEventListener('abort', wake);
    const result = Promise.race([earlier, ready]).then(() => {
      signal?.removeEventListener('abort', wake);
      throwIfCancelled(signal);
      return work();
    });
    this.#turn = Promise.allSettled([earlier, result]).then(() => undefined);
    return await result;
  }

  async #upload(evictable: Evictable, by: Uploader): Promise<void> {
    const { key, content } = this;
    this.#storedAs = undefined;
    // Abort at a read error, because `upload` would mistake it for a broken connection and retry.
    const unreadable = new AbortController();
    const open = async function* (): AsyncGenerator<Uint8Array> {
      try {
        yield* content.open();
      } catch (error) {
        unreadable.abort(error);
        throw error;
      }
    };
    const url = (): Promise<string> => by.store.presign({ method: 'PUT', key, evictable, maxBytes: content.bytes });
    const signal = AbortSignal.any([unreadable.signal, ...(by.signal === undefined ? [] : [by.signal])]);
    const digest = await upload(url, { bytes: content.bytes, open }, signal, by.moved, by.waitsForRoom()).catch(
      (error: unknown) => Promise.reject(unreadable.signal.reason ?? error),
    );
    this.#digest ??= digest;
    if (digest.sha256 !== this.#digest.sha256) throw new ResultsDiffer('a shared input', this.#digest, digest);
    this.#storedAs = evictable;
  }
}
