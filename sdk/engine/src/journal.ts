/**
 * Remembers in the store what a workspace consists of, because the computer that holds it may be lost (The engine's
 * workspace journal). Each change has an entry `{seq}.json` and each written file its content `{seq}.bin`. The width of
 * the number is fixed, so a listing has the order of the changes.
 *
 * The journal outlives this process. The next one with the same execution reads it and continues.
 */
import { posix } from 'node:path';
import { type FileStore, listAll, removeAll } from './file-store.js';
import type { Json } from './gateway-api.js';
import { readSmall, upload } from './transfer.js';

/** One change of the workspace. */
interface Entry {
  readonly sequence: number;
  readonly path: string;
  readonly kind: 'write' | 'delete';
  readonly sha256?: string;
  readonly bytes?: number;
  /** Where the content is. A staged file stays where it was uploaded. */
  readonly blobKey?: string;
  readonly recordedAt: string;
}

/** A file that must be there again. */
export interface Written {
  readonly path: string;
  readonly sha256: string;
  readonly blobKey: string;
}

/** What all changes come to: the last write of each path, and the paths whose last change was a delete. */
export interface Folded {
  readonly written: readonly Written[];
  readonly deleted: readonly string[];
}

/** The journal of one execution. `prefix` ends with a slash. */
export class Journal {
  #entries: Promise<Entry[]> | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly store: FileStore,
    private readonly prefix: string,
    private readonly signal: AbortSignal | undefined,
  ) {}

  /** Records a file whose content is in the store. */
  staged(path: string, { sha256, bytes }: Json, blobKey: string): Promise<void> {
    return this.#add(path, async () => ({ kind: 'write', sha256: String(sha256), bytes: Number(bytes), blobKey }));
  }

  /** Records a file and keeps its content. */
  wrote(path: string, content: Uint8Array): Promise<void> {
    return this.#add(path, async (name) => {
      const blobKey = `${name}.bin`;
      return { kind: 'write', ...(await this.#put(blobKey, content)), blobKey };
    });
  }

  deleted(path: string): Promise<void> {
    return this.#add(path, async () => ({ kind: 'delete' }));
  }

  async fold(): Promise<Folded> {
    await this.#last;
    return fold(await this.#all());
  }

  /** The workspace does not outlive its execution, and neither does its journal. */
  async remove(store: FileStore): Promise<void> {
    if (this.#entries !== undefined) await removeAll(store, this.prefix);
  }

  /** One change after the other, in the order of the calls. */
  #add(
    path: string,
    change: (name: string) => Promise<Omit<Entry, 'sequence' | 'path' | 'recordedAt'>>,
  ): Promise<void> {
    const result = this.#last.then(async () => {
      const entries = await this.#all();
      const sequence = (entries.at(-1)?.sequence ?? -1) + 1;
      const name = `${this.prefix}${String(sequence).padStart(8, '0')}`;
      const recordedAt = new Date().toISOString();
      const entry = { sequence, path: posix.normalize(path), ...(await change(name)), recordedAt };
      await this.#put(`${name}.json`, Buffer.from(JSON.stringify(entry)));
      entries.push(entry);
    });
    this.#last = result.catch(() => undefined);
    return result;
  }

  #all(): Promise<Entry[]> {
    this.#entries ??= this.#load();
    return this.#entries;
  }

  async #load(): Promise<Entry[]> {
    const keys = (await listAll(this.store, this.prefix)).filter((key) => key.endsWith('.json'));
    const entries: Entry[] = [];
    for (const key of keys) {
      const text = await readSmall(() => this.store.presign({ method: 'GET', key }), this.signal);
      entries.push(JSON.parse(text) as Entry);
    }
    return entries;
  }

  #put(key: string, content: Uint8Array): ReturnType<typeof upload> {
    const url = (): Promise<string> => this.store.presign({ method: 'PUT', key, maxBytes: content.length });
    const open = async function* (): AsyncGenerator<Uint8Array> {
      yield content;
    };
    return upload(url, { bytes: content.length, open }, this.signal);
  }
}

/** A delete removes a path and everything beneath it. The last write of a path wins. */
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
