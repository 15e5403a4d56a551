/**
 * Provides the host's cache of staged objects to an op. It makes no requests, because download.ts asks the store before
 * each use. After a failure of the cache, the object is downloaded as if there were no cache.
 */
import { createHash, randomUUID } from 'node:crypto';
import { lstatSync, rmSync } from 'node:fs';
import type { IncomingHttpHeaders } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { aborted } from 'node:util';
import { type SourceCacheFolder, STALLED_SOURCE_MS, UNFINISHED_SOURCE } from '@reelhost/daemon/cache/source-cache';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { settleDisk } from '@reelhost/daemon/platform/disk-space';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { claimedDigest, DigestCheck, isUniqueEtag, keepableEtag, type SourceKey, sourceKey } from './cache-rules.js';
import { CachedSource } from './cached-source.js';
import { contentPathOf, VerifiedContent } from './entry-content.js';
import { TRAILER_BYTES } from './entry-trailer.js';
import { NewEntry, receivedBytes } from './new-entry.js';

export interface SourceCacheOptions {
  /** The cache's size limit. If undefined, the host's default applies, and 0 disables the cache. */
  readonly limitBytes: number | undefined;
  /** The free disk space, in bytes, below which jobs fail. */
  readonly reserveBytes: number;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

/** Another download of the same version of an object. */
export interface OtherDownload {
  /** Resolves when that download has ended or stalled, or when `signal` fires. */
  ended(signal: AbortSignal, onBytes: (bytes: number) => void): Promise<void>;
}

const FOLLOW_MS = 25;
/**
 * The fastest rate at which a program is assumed to write. `evictDuring` checks the disk again before a program at this
 * rate could use up the spare space. A faster program can still get ENOSPC. So can one that writes while every cache
 * entry is pinned, because the disk is then checked only at the longest interval.
 */
const FASTEST_BYTES_PER_MS = 4e6;
const POLL_MS = { minimum: 10, maximum: 500 };
const MAX_DOUBTED = 1_000;

export class SourceCache {
  /**
   * The buckets or objects (`SourceKey.group`) whose last download did not match the digest in its ETag. Their next
   * download might fail that check too.
   */
  readonly doubted = new Set<string>();
  readonly verified = new VerifiedContent();

  constructor(
    readonly folder: SourceCacheFolder,
    readonly options: SourceCacheOptions,
  ) {}

  /** Returns a handle for opening or creating an object's cache entry, or undefined while the cache is off. */
  slot(url: URL, sha256: string | undefined): SourceSlot | undefined {
    const limitBytes = this.options.limitBytes ?? this.folder.defaultLimitBytes();
    return limitBytes === 0 ? undefined : new SourceSlot(this, limitBytes, sourceKey(url, sha256), sha256);
  }

  /** See {@link SourceCacheFolder.makeRoom}. */
  makeRoom(comingBytes: number): Promise<void> {
    return this.folder.makeRoom(this.options.reserveBytes, comingBytes);
  }

  /**
   * If disk space is short, waits until the space of recently evicted entries shows as free, or until `signal` fires.
   */
  async settle(signal: AbortSignal): Promise<void> {
    if (this.folder.slackBytes(this.options.reserveBytes) >= 0) return;
    const settled = settleDisk(this.folder.path);
    await Promise.race([settled, aborted(signal, settled)]);
  }

  /**
   * Evicts entries as free space falls, while `work` runs. The broker evicts too, but it checks less often, and uses
   * its own threshold of free space.
   */
  async evictDuring<T>(work: () => Promise<T>): Promise<T> {
    let timer: NodeJS.Timeout | undefined;
    const poll = (): void => {
      const laggingBytes = this.folder.evictForSpace(this.options.reserveBytes);
      const slackBytes = this.folder.slackBytes(this.options.reserveBytes);
      // Poll at the longest interval if nothing more can be evicted. Require both the eviction and the measurement
      // after it to show a shortage, because free space may have changed in between.
      const isExhausted = this.folder.isExhausted && laggingBytes === 0 && slackBytes < 0;
      const ms = isExhausted ? POLL_MS.maximum : slackBytes / FASTEST_BYTES_PER_MS;
      timer = setTimeout(poll, Math.min(POLL_MS.maximum, Math.max(POLL_MS.minimum, ms)));
    };
    poll();
    try {
      return await work();
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Empties the cache if `error` is a system call's report of a full disk. This handles shortages that `statfs` does
   * not show, such as an exceeded user quota.
   * @returns whether that freed space
   */
  evictAfter(error: unknown): boolean {
    const { syscall } = error as NodeJS.ErrnoException;
    if (syscall === undefined || fullDiskCode(error) === undefined) return false;
    try {
      return this.folder.empty().bytes > 0;
    } catch {
      return false;
    }
  }

  /** Logs a failure without its message, which could quote a URL. */
  noteFailure(error: unknown): void {
    const { code, name } = error as NodeJS.ErrnoException;
    this.options.log.warn({ event: 'cache.failed', reason: code ?? name });
  }
}

/** A handle for opening or creating one object's cache entry, which may not exist yet. */
export class SourceSlot {
  constructor(
    private readonly cache: SourceCache,
    private readonly limitBytes: number,
    private readonly key: SourceKey,
    private readonly sha256: string | undefined,
  ) {}

  /** Opens the entry, unless the op expects another digest. The caller closes it. */
  async open(): Promise<CachedSource | undefined> {
    const { name, sharedName } = this.key;
    return (sharedName === undefined ? undefined : await this.#open(sharedName)) ?? this.#open(name);
  }

  /** Like `open`, but returns the entry only if the headers of the store's response confirm it. */
  async openConfirmed(headers: IncomingHttpHeaders): Promise<CachedSource | undefined> {
    const cached = await this.open();
    if (cached?.isConfirmedBy(headers)) return cached;
    await cached?.close();
    return undefined;
  }

  /**
   * Returns a check that compares the cached content with the digest in its ETag, which the caller must run when it
   * uses the entry. Returns undefined if the entry is already marked as validated, if the op names the SHA-256 that it
   * expects, or if the ETag contains no digest.
   */
  checkOf({ facts }: CachedSource, headers: IncomingHttpHeaders): DigestCheck | undefined {
    const claimed = facts.isValidated || this.sha256 !== undefined ? undefined : claimedDigest(facts.etag, headers);
    return claimed === undefined ? undefined : new DigestCheck(claimed, facts.sha256);
  }

  async #open(name: string): Promise<CachedSource | undefined> {
    const path = join(this.cache.folder.path, name);
    try {
      const source = await CachedSource.open(path);
      if (source.facts.sha256 === (this.sha256 ?? source.facts.sha256)) return source;
      await source.close();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      this.cache.noteFailure(error);
      for (const file of [path, contentPathOf(path)]) this.#remove(file);
    }
    return undefined;
  }

  /**
   * Begins a cache entry for the body of a 200 response, if the body may be cached and fits. If another download has
   * already begun that entry, it returns that download. With `mayUseEntry`, it returns the finished entry if another
   * download has just completed it, and the caller closes that entry.
   */
  async begin(
    headers: IncomingHttpHeaders,
    declaredBytes: number | undefined,
    mayUseEntry = false,
  ): Promise<NewEntry | OtherDownload | CachedSource | undefined> {
    const etag = keepableEtag(headers);
    if (etag === undefined || (declaredBytes ?? 0) + TRAILER_BYTES > this.limitBytes) return undefined;
    const { name, sharedName = name, isByContent, group } = this.key;
    // If the op names a SHA-256, that already detects damage in transit. The digest in the ETag is then checked only if
    // several paths share the cache entry.
    const claimed = isByContent || this.sha256 === undefined ? claimedDigest(etag, headers) : undefined;
    if (isByContent && (claimed === undefined || (claimed.length > 32 && claimed !== this.sha256))) return undefined;
    const isDoubted = claimed !== undefined && this.cache.doubted.has(group);
    // If the last download from this bucket or object did not match its ETag, give the unfinished file a random name,
    // so that no other job waits for an entry that may be discarded.
    const version = isDoubted ? randomUUID() : createHash('sha256').update(etag).digest('hex').slice(0, 16);
    const path = join(this.cache.folder.path, isUniqueEtag(etag) ? sharedName : name);
    const unfinishedPath = `${path}.${version}${UNFINISHED_SOURCE}`;
    try {
      makePrivateFolder(this.cache.folder.path, { flush: false });
      if (progressOf(unfinishedPath) === 'stalled') this.#remove(unfinishedPath);
      const entry = await NewEntry.begin({
        path,
        unfinishedPath,
        etag,
        declaredBytes,
        check: claimed === undefined ? undefined : new DigestCheck(claimed, this.sha256),
        isValidated: claimed === claimedDigest(etag, headers),
        isDoubted,
        verified: this.cache.verified,
        onChecked: (hasPassed) => this.#remember(hasPassed),
        admit: (bytes) => this.#admit(bytes, declaredBytes ?? 0, !isDoubted),
        onFailure: (error) => this.cache.noteFailure(error),
      });
      // Look for a finished entry after creating the unfinished file, because a download that held that file has
      // published its entry by then. Look before `reserve`, which could evict the entry.
      const finished = mayUseEntry ? await this.#openEqual(headers, declaredBytes) : undefined;
      await (finished === undefined ? entry.reserve() : entry.close());
      return finished ?? entry;
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      if (code === 'EEXIST' && syscall === 'open') {
        return { ended: (signal, onBytes) => follow(unfinishedPath, signal, onBytes) };
      }
      this.cache.noteFailure(error);
      return undefined;
    }
  }

  /**
   * Opens the entry if it can replace the body of a 200 response. It must have the response's declared length, because
   * a store may wrongly keep an ETag after a change. It must not need `checkOf`, because the job would have dropped a
   * good response if that check failed.
   */
  async #openEqual(headers: IncomingHttpHeaders, declaredBytes: number | undefined): Promise<CachedSource | undefined> {
    const cached = await this.openConfirmed(headers);
    if (cached === undefined) return undefined;
    if (cached.facts.bytes === declaredBytes && this.checkOf(cached, headers) === undefined) return cached;
    await cached.close();
    return undefined;
  }

  /**
   * Returns whether a new entry fits both the cache's size limit and the disk, which must also hold the session's copy.
   * With `mayEvict`, it evicts other entries to meet the limit, but only if the new entry will then fit.
   */
  #admit(bytes: number, comingBytes: number, mayEvict: boolean): boolean {
    const { folder, options } = this.cache;
    const missingBytes = comingBytes * 2 - folder.slackBytes(options.reserveBytes);
    const fitsDisk = missingBytes <= 0 || (mayEvict && folder.freeableBytes() >= missingBytes);
    const fitsLimit = bytes + (mayEvict ? 0 : folder.usage().bytes) <= this.limitBytes;
    if (!fitsLimit || !fitsDisk) return false;
    return mayEvict ? folder.admit(this.limitBytes, bytes) : folder.trim(this.limitBytes);
  }

  #remember(hasPassed: boolean): void {
    const { doubted } = this.cache;
    if (doubted.size >= MAX_DOUBTED) doubted.clear();
    if (hasPassed) doubted.delete(this.key.group);
    else doubted.add(this.key.group);
  }

  #remove(path: string): void {
    try {
      rmSync(path, { force: true, recursive: true });
    } catch (error) {
      this.cache.noteFailure(error);
    }
  }
}

async function follow(path: string, signal: AbortSignal, onBytes: (bytes: number) => void): Promise<void> {
  for (let found = progressOf(path); typeof found === 'number' && !signal.aborted; found = progressOf(path)) {
    onBytes(found);
    await sleep(FOLLOW_MS);
  }
}

/**
 * Returns how many bytes an unfinished entry has received, or `gone` if its file cannot be read. Returns `stalled` if
 * the file has not changed for STALLED_SOURCE_MS, which also happens if the downloading process was killed.
 */
function progressOf(path: string): number | 'stalled' | 'gone' {
  try {
    const { mtimeMs } = lstatSync(path);
    return Math.abs(Date.now() - mtimeMs) > STALLED_SOURCE_MS ? 'stalled' : receivedBytes(path);
  } catch {
    return 'gone';
  }
}
