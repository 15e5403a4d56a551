/**
 * Records a workspace's changes in the store, because the runner that holds it may be lost (see "The engine's workspace
 * journal" in the specification). Each change has an entry `{seq}.json`, and each written file has its content in
 * `{seq}.bin`. The number has a fixed width, so a listing is in the order of the changes.
 *
 * The entries of earlier runs are used only for a restarted program that continues its earlier run. One that runs from
 * its start makes its changes again, and may make different ones.
 */
import { posix } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { type FileStore, listAll, removeAll } from '../files/file-store.js';
import { type Digest, download, readSmall, writeSmall } from '../files/transfer.js';
import type { Json } from '../gateway/gateway-api.js';

/** One change of the workspace. */
export interface Entry {
  readonly sequence: number;
  readonly path: string;
  readonly kind: 'write' | 'delete';
  readonly sha256?: string;
  readonly bytes?: number;
  /** The key of the content in the store. For a staged file it is the key of the upload, which is not copied. */
  readonly blobKey?: string;
  readonly recordedAt: string;
}

/** A file that a restored workspace must contain. */
export interface Written {
  readonly path: string;
  readonly sha256: string;
  readonly blobKey: string;
}

/** The content of a written file, in the store. */
export interface StoredContent extends Digest {
  readonly blobKey: string;
}

/** The net effect of all changes: the last write of each path, and the paths whose last change was a delete. */
export interface Folded {
  readonly written: readonly Written[];
  readonly deleted: readonly string[];
}

/** The journal of one execution. `prefix` ends with a slash. */
export class Journal {
  readonly #entries: Entry[] = [];
  #earlierKeys: string[] | undefined;
  /** The adopted entries of earlier runs. It is undefined until they have been adopted or dropped. */
  #earlier: Entry[] | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly store: FileStore,
    private readonly prefix: string,
    private readonly signal: AbortSignal | undefined,
  ) {}

  async adoptEarlier(): Promise<void> {
    if (this.#earlier !== undefined) return;
    const entries: Entry[] = [];
    for (const key of (await this.#listEarlier()).filter((each) => each.endsWith('.json')))
      entries.push(JSON.parse(await readSmall(() => this.store.presign({ method: 'GET', key }), this.signal)) as Entry);
    this.#earlier = entries;
  }

  /** Removes the entries of earlier runs if the store allows it, so that no later run adopts them. @returns whether there were any */
  async dropEarlier(): Promise<boolean> {
    if (this.#earlier !== undefined) return false;
    const keys = await this.#listEarlier().catch(() => []);
    if (keys.length > 0) await this.store.remove(keys).catch(() => undefined);
    this.#earlier = [];
    return keys.length > 0;
  }

  /** Records a file whose content is in the store. */
  async staged(path: string, { sha256, bytes }: Json, blobKey: string): Promise<void> {
    await this.#add(path, async () => ({ kind: 'write', sha256: String(sha256), bytes: Number(bytes), blobKey }));
  }

  /** Records a file and keeps its content. */
  wrote(path: string, content: Uint8Array): Promise<StoredContent> {
    return this.#add(path, async (name) => {
      const blobKey = `${name}.bin`;
      return { kind: 'write', ...(await this.#put(blobKey, content)), blobKey };
    });
  }

  /** @throws StoreFailed, FileDiffers, Cancelled */
  read(content: StoredContent): Promise<Buffer> {
    return buffer(download(() => this.store.presign({ method: 'GET', key: content.blobKey }), content, this.signal));
  }

  async deleted(path: string): Promise<void> {
    await this.#add(path, async () => ({ kind: 'delete' }));
  }

  async fold(): Promise<Folded> {
    await this.#last;
    return fold([...(this.#earlier ?? []), ...this.#entries]);
  }

  /** Returns the net effect of the adopted entries of earlier runs, without this run's changes. */
  foldEarlier(): Folded {
    return fold(this.#earlier ?? []);
  }

  /** Removes the journal, which like its workspace does not outlive the execution. */
  async remove(store: FileStore): Promise<void> {
    await removeAll(store, this.prefix);
  }

  /** Appends an entry. Entries are stored one at a time, in the order of the calls. */
  #add<Change extends Omit<Entry, 'sequence' | 'path' | 'recordedAt'>>(
    path: string,
    change: (name: string) => Promise<Change>,
  ): Promise<Change> {
    const result = this.#last.then(async () => {
      const sequence = (await this.#firstFreeSequence()) + this.#entries.length;
      const name = `${this.prefix}${String(sequence).padStart(8, '0')}`;
      const recordedAt = new Date().toISOString();
      const entry = { sequence, path: posix.normalize(path), ...(await change(name)), recordedAt };
      await this.#put(`${name}.json`, Buffer.from(JSON.stringify(entry)));
      this.#entries.push(entry);
      return entry;
    });
    this.#last = result.catch(() => undefined);
    return result;
  }

  /**
   * Returns the first number after the entries of earlier runs. Their files must not be overwritten, because a
   * `hydrate` op of such a run may still be downloading them.
   */
  async #firstFreeSequence(): Promise<number> {
    const last = (await this.#listEarlier()).at(-1);
    return last === undefined ? 0 : Number.parseInt(last.slice(this.prefix.length), 10) + 1;
  }

  async #listEarlier(): Promise<string[]> {
    this.#earlierKeys ??= await listAll(this.store, this.prefix);
    return this.#earlierKeys;
  }

  #put(key: string, content: Uint8Array): Promise<Digest> {
    const url = (): Promise<string> => this.store.presign({ method: 'PUT', key, maxBytes: content.length });
    return writeSmall(url, content, this.signal);
  }
}

/**
 * Computes the net effect of the entries. A delete removes a path and everything beneath it, and the last write of a
 * path wins.
 */
export function fold(entries: readonly Pick<Entry, 'path' | 'kind' | 'sha256' | 'blobKey'>[]): Folded {
  const written = new Map<string, Written>();
  const deleted = new Set<string>();
  for (const { path, kind, sha256 = '', blobKey = '' } of entries) {
    if (kind === 'write') {
      written.set(path, { path, sha256, blobKey });
      deleted.delete(path);
      continue;
    }
    for (const known of written.keys()) if (known === path || known.startsWith(`${path}/`)) written.delete(known);
    deleted.add(path);
  }
  return { written: [...written.values()], deleted: [...deleted] };
}
