/**
 * Moves an execution's files between the store and their sources and destinations, each of which is a path, a stream or
 * an object of the store. A local file is replaced atomically.
 */

import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { throwIfCancelled } from '../gateway/gateway-api.js';
import { type Evictable, type FileStore, removeAll } from './file-store.js';
import { Leftovers, writeWhole } from './local-files.js';
import { type Content, type Digest, download, type Moved, readVersion, upload } from './transfer.js';

/** A file of this computer, bytes, a stream, or an object of the store. */
export type Source = string | Uint8Array | Readable | { readonly key: string };
/** A file of this computer, a stream, or an object of the store. */
export type Destination = string | Writable | { readonly key: string };

/** An object that a runner may fetch. The digest is known if this process has uploaded it. */
export interface Brought extends Partial<Digest> {
  readonly key: string;
}

/**
 * The store's folder for the logs of ops. It lies below an execution's folder, so that a bucket's policy needs no extra
 * rule for it. The work of each `stepId` removes its own log.
 */
export const OP_LOGS = 'op-logs/';

/** The files of one execution. `folder` is their prefix in the store, and ends with a slash. */
export class Places {
  readonly #keys: string[] = [];
  /** Objects of this execution that the store could not move into its folder. */
  readonly #unmoved: string[] = [];
  readonly #spools: string[] = [];
  readonly #leftovers = new Leftovers();

  constructor(
    readonly store: FileStore,
    private readonly folder: string,
    private readonly signal: AbortSignal | undefined,
  ) {}

  /** Makes a source readable any number of times. */
  async contentOf(source: string | Uint8Array | Readable): Promise<Content> {
    if (typeof source === 'string') return await fileAt(source);
    if (!(source instanceof Uint8Array)) return await this.#spool(source);
    const open = async function* (): AsyncGenerator<Uint8Array> {
      yield source;
    };
    return { bytes: source.length, open };
  }

  /** Returns a new key, whose object `clean` will remove. */
  newKey(): string {
    const key = `${this.folder}${randomUUID()}`;
    this.#keys.push(key);
    return key;
  }

  put(
    to: { readonly key: string; readonly evictable?: Evictable },
    content: Content,
    moved: Moved,
    mayWait?: (why: string) => boolean,
  ): Promise<Digest> {
    const url = (): Promise<string> => this.store.presign({ method: 'PUT', ...to, maxBytes: content.bytes });
    return upload(url, content, this.signal, moved, mayWait);
  }

  /** Fetches an object, verifies its digest, delivers it to `to`, and removes it from `key`. */
  async deliver(key: string, digest: Digest, to: Destination, moved: Moved): Promise<void> {
    const url = (): Promise<string> => this.store.presign({ method: 'GET', key });
    const bytes = download(url, digest, this.signal, moved);
    await this.removeLeftovers(to);
    if (typeof to === 'string') await writeWhole(to, bytes);
    else if (!('key' in to)) await writeStream(to, bytes);
    else {
      for await (const _ of bytes); // Only the digest matters.
      // If the move fails, `#move` checks whether the object arrived anyway. Make it compare the content too, because
      // the destination may hold an earlier object of the same size.
      return await this.#move(key, to.key, digest.bytes, () => this.holds(to, digest));
    }
    await this.store.remove([key]).catch(ignoreLastingRefusal);
  }

  /** Removes the partial files that killed downloads have left beside `to`, if it is a local path. */
  async removeLeftovers(to: Destination): Promise<void> {
    if (typeof to === 'string') await this.#leftovers.remove(to);
  }

  isMissing(key: string): Promise<boolean> {
    return readVersion(() => this.store.presign({ method: 'GET', key }), this.signal).then(
      () => false,
      isMissingObject,
    );
  }

  /** Whether the destination is known to have this content already. */
  async holds(to: Destination, digest: Digest): Promise<boolean> {
    if (typeof to !== 'string' && !('key' in to)) return false;
    try {
      if (typeof to === 'string') return await hasDigest(to, digest);
      for await (const _ of download(() => this.store.presign({ method: 'GET', key: to.key }), digest, this.signal));
      return true;
    } catch {
      return false;
    }
  }

  /**
   * Returns a string that changes with the object's content. For an unreadable object it returns a random string
   * instead of throwing, because the runner reports the error when it fetches the object.
   */
  versionOf(key: string): Promise<string> {
    return readVersion(() => this.store.presign({ method: 'GET', key }), this.signal).catch(() => randomUUID());
  }

  /** Moves an object into this execution's folder. @returns its new key, or `key` if the bucket cannot copy */
  async keep(key: string, bytes: number): Promise<string> {
    const kept = this.newKey();
    try {
      await this.#move(key, kept, bytes);
      return kept;
    } catch (error) {
      if (!isLastingRefusal(error)) throw error;
      this.#unmoved.push(key);
      return key;
    }
  }

  async #move(from: string, to: string, bytes: number, hasContent = async () => true): Promise<void> {
    try {
      await this.store.move(from, to);
    } catch (error) {
      // Check whether the object has arrived anyway. If the reply to a successful move was lost, the retry fails
      // because the source no longer exists.
      const [there] = await this.store.list(to);
      if (there?.key === to && there.bytes === bytes && (await hasContent())) return;
      throwIfCancelled(this.signal);
      throw error;
    }
  }

  /**
   * Removes what was uploaded for this execution, also by an earlier run of the program. The store's own expiry removes
   * whatever stays behind.
   */
  async clean(store: FileStore, isRestart = false): Promise<void> {
    if (this.#keys.length > 0 || isRestart) await removeAll(store, this.folder, `${this.folder}${OP_LOGS}`);
    if (this.#unmoved.length > 0) await store.remove(this.#unmoved).catch(() => undefined);
    await this.#removeSpools();
  }

  /** Like `clean`, but leaves what an earlier run has uploaded. */
  async cleanOwn(store: FileStore): Promise<void> {
    if (this.#keys.length > 0) await store.remove(this.#keys).catch(() => undefined);
    await this.#removeSpools();
  }

  async #removeSpools(): Promise<void> {
    for (const dir of this.#spools) await rm(dir, { recursive: true, force: true });
  }

  /** Copies a stream to a temporary file, because a store needs the size before an upload. */
  async #spool(stream: Readable): Promise<Content> {
    const dir = await mkdtemp(join(tmpdir(), 'reelhost-engine-'));
    this.#spools.push(dir);
    const path = join(dir, 'stream');
    await pipeline(stream, createWriteStream(path, { mode: 0o600 }), { ...(this.signal && { signal: this.signal }) });
    return await fileAt(path);
  }
}

async function fileAt(path: string): Promise<Content> {
  const { size } = await stat(path);
  // Read only up to the current size, so that bytes appended later are not sent.
  return { bytes: size, open: () => createReadStream(path, { start: 0, end: Math.max(0, size - 1) }) };
}

async function hasDigest(path: string, { bytes, sha256 }: Digest): Promise<boolean> {
  const found = await stat(path);
  if (!found.isFile() || found.size !== bytes) return false;
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest('hex') === sha256;
}

export function isMissingObject(error: unknown): boolean {
  return hasStatus(error, 404);
}

/** Whether the bucket has refused a call, and would refuse it again. A gateway answers 424, and `openBucket` sets `isLasting`. */
export function isLastingRefusal(error: unknown): boolean {
  return hasStatus(error, 424) || (error instanceof Error && 'isLasting' in error && error.isLasting === true);
}

/**
 * Rethrows any error except a bucket's permanent refusal. Use it after removing an object, which need not succeed
 * because the store's own expiry removes the object later.
 */
export function ignoreLastingRefusal(error: unknown): void {
  if (!isLastingRefusal(error)) throw error;
}

/** Reads the status without checking the class, because the gateway's store and a bucket throw different classes. */
function hasStatus(error: unknown, status: number): boolean {
  return error instanceof Error && 'status' in error && error.status === status;
}

/**
 * Writes a download to a stream. It awaits the first bytes before it starts the pipeline, which would destroy the
 * stream at an error. The stream must stay open if the object is missing, because the object is then published again.
 */
async function writeStream(to: Writable, bytes: AsyncGenerator<Uint8Array>): Promise<void> {
  // Ignore an error of the stream for now, because the pipeline reports it later.
  to.once('error', () => undefined);
  const first = bytes.next();
  await first.catch((error: unknown) => {
    if (isMissingObject(error)) throw error;
  });
  const all = async function* (): AsyncGenerator<Uint8Array> {
    const { done, value } = await first;
    if (done !== true) yield value;
    yield* bytes;
  };
  await pipeline(all(), to).finally(() => bytes.return(undefined));
}
