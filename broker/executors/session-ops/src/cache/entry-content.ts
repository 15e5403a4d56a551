/**
 * Keeps the content of a pinned entry in a file of its own, because a program must not see the entry's trailer. The
 * file under the entry's own name then holds only that trailer, which is its metadata. The content file is never
 * written again, and keeps its modification time.
 */
import { linkSync, renameSync, rmSync, type Stats } from 'node:fs';
import { SOURCE_CONTENT } from '@reelhost/daemon/cache/source-cache';
import type { SourceFacts } from './entry-trailer.js';

/**
 * A source below this size is copied instead of pinned. Copying is just as fast at that size, and verifies the source
 * at each use.
 */
export const MIN_PINNED_BYTES = 1024 ** 2;
const MAX_VERIFIED = 10_000;

export function contentPathOf(entryPath: string): string {
  return `${entryPath}${SOURCE_CONTENT}`;
}

/** Atomically makes the file at `pinPath` the content file of a cache entry. */
export function publishContent(pinPath: string, entryPath: string): void {
  const temporary = `${pinPath}.content`;
  linkSync(pinPath, temporary);
  renameSync(temporary, contentPathOf(entryPath));
  // Remove the temporary name, because the rename does nothing if both names are already links to one file.
  rmSync(temporary, { force: true });
}

/** Makes a hard link. Returns false if that fails, as it does across mounts or on a file system without hard links. */
export function tryLink(from: string, to: string): boolean {
  try {
    linkSync(from, to);
    return true;
  } catch {
    return false;
  }
}

/** The content files that this process has written or checked, and that have not been modified since. */
export class VerifiedContent {
  readonly #keys = new Set<string>();

  /** Records a verified file. `withEtag` says that it was also compared with the digest that its ETag claims. */
  add(stats: Stats, facts: SourceFacts, withEtag = false): void {
    if (this.#keys.size >= MAX_VERIFIED) this.#keys.clear();
    this.#keys.add(keyOf(stats, facts, withEtag));
  }

  has(stats: Stats, facts: SourceFacts, withEtag: boolean): boolean {
    return this.#keys.has(keyOf(stats, facts, withEtag));
  }
}

function keyOf({ ino, size, birthtimeMs, mtimeMs }: Stats, { sha256, etag }: SourceFacts, withEtag: boolean): string {
  return [ino, size, birthtimeMs, mtimeMs, sha256, withEtag && etag].join(' ');
}
