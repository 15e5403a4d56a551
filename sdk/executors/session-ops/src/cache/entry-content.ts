/**
 * Keeps the content of a pinned entry in a file of its own, because a program must not see the entry's trailer. The
 * entry's name then holds only the trailer. The content file is never written again, and keeps its modification time.
 */
import { linkSync, renameSync, rmSync, type Stats } from 'node:fs';
import { SOURCE_CONTENT } from '@reelhost/daemon/internal';
import type { SourceFacts } from './entry-trailer.js';

/** A smaller source is copied instead of pinned, which is as fast, and verifies it at each use. */
export const MIN_PINNED_BYTES = 1024 ** 2;
const MAX_VERIFIED = 10_000;

export function contentPathOf(entryPath: string): string {
  return `${entryPath}${SOURCE_CONTENT}`;
}

/** Makes a pin's file the content of an entry, in one step. */
export function publishContent(pinPath: string, entryPath: string): void {
  const temporary = `${pinPath}.content`;
  linkSync(pinPath, temporary);
  renameSync(temporary, contentPathOf(entryPath));
  // The temporary name remains if both names were links to one file, because such a rename does nothing.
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
