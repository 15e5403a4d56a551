/**
 * The host's cache of staged objects, as one op uses it. It knows no network: download.ts asks the store before each
 * use. No failure of the cache leaves this file; the object is then downloaded as if there were no cache.
 */
import { createHash } from 'node:crypto';
import { lstatSync, rmSync } from 'node:fs';
import type { IncomingHttpHeaders } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from '@reelhost/daemon';
import { type SourceCacheFolder, STALLED_SOURCE_MS, UNFINISHED_SOURCE } from '@reelhost/daemon/internal';
import { makePrivateFolder } from '@reelhost/daemon/private-folder';
import { keepableEtag, type SourceKey, sourceKey } from './cache-rules.js';
import { CachedSource } from './cached-source.js';
import { TRAILER_BYTES } from './entry-trailer.js';
import { NewEntry } from './new-entry.js';

export interface SourceCacheOptions {
  /** Undefined: the host's default. 0 keeps nothing. */
  readonly limitBytes: number | undefined;
  /** Free space below which jobs fail. */
  readonly reserveBytes: number;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

/** Another download of the same version of an object. */
export interface OtherDownload {
  /** Resolves when it has ended or stalled, or at the signal. */
  ended(signal: AbortSignal, onBytes: (bytes: number) => void): Promise<void>;
}

const FOLLOW_MS = 25;
/** The disk is looked at again before a program that writes this fast has used up the slack. */
const FASTEST_BYTES_PER_MS = 4e6;
const LOOK_MS = { least: 10, most: 500 };

export class SourceCache {
  constructor(
    readonly folder: SourceCacheFolder,
    readonly options: SourceCacheOptions,
  ) {}

  /** The place of an object. Undefined while the cache is off. */
  slot(url: URL, sha256: string | undefined): SourceSlot | undefined {
    const limitBytes = this.options.limitBytes ?? this.folder.defaultLimitBytes();
    return limitBytes === 0 ? undefined : new SourceSlot(this, limitBytes, sourceKey(url, sha256), sha256);
  }

  /** See {@link SourceCacheFolder.giveWay}. */
  giveWay(comingBytes = 0): number {
    return this.folder.giveWay(this.options.reserveBytes, comingBytes);
  }

  /** Gives way for as long as `work` runs. The broker does so too, but less often and only for its own reserve. */
  async givingWayTo<T>(work: () => Promise<T>): Promise<T> {
    let timer: NodeJS.Timeout | undefined;
    const look = (): void => {
      const laggingBytes = this.giveWay();
      const slackBytes = this.folder.slackBytes(this.options.reserveBytes);
      // Still below the mark: the cache is empty, or the file system has not yet counted what was evicted.
      const ms = slackBytes < 0 ? (laggingBytes > 0 ? LOOK_MS.least : LOOK_MS.most) : slackBytes / FASTEST_BYTES_PER_MS;
      timer = setTimeout(look, Math.min(LOOK_MS.most, Math.max(LOOK_MS.least, ms)));
    };
    look();
    try {
      return await work();
    } finally {
      clearTimeout(timer);
    }
  }

  /** Empties the cache if `error` is a full disk that `statfs` did not show, such as a user's quota. @returns whether that freed space */
  giveWayAfter(error: unknown): boolean {
    const { code, syscall } = error as NodeJS.ErrnoException;
    if (syscall === undefined || (code !== 'ENOSPC' && code !== 'EDQUOT')) return false;
    try {
      return this.folder.empty().bytes > 0;
    } catch {
      return false;
    }
  }

  /** Never logs a message: it could quote a URL. */
  noteFailure(error: unknown): void {
    const { code, name } = error as NodeJS.ErrnoException;
    this.options.log.warn({ event: 'cache.failed', reason: code ?? name });
  }
}

/** One object's place in the cache. */
export class SourceSlot {
  readonly #path: string;

  constructor(
    private readonly cache: SourceCache,
    private readonly limitBytes: number,
    private readonly key: SourceKey,
    private readonly sha256: string | undefined,
  ) {
    this.#path = join(cache.folder.path, key.name);
  }

  /** The entry, unless the op expects another digest. The caller closes it. */
  async open(): Promise<CachedSource | undefined> {
    try {
      const source = await CachedSource.open(this.#path);
      if (source.facts.sha256 === (this.sha256 ?? source.facts.sha256)) return source;
      await source.close();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      this.cache.noteFailure(error);
      this.#remove(this.#path);
    }
    return undefined;
  }

  /** Begins an entry for the body of a 200, if it may be kept and fits. Or finds that another download has begun it. */
  async begin(
    headers: IncomingHttpHeaders,
    declaredBytes: number | undefined,
  ): Promise<NewEntry | OtherDownload | undefined> {
    const etag = keepableEtag(headers);
    if (etag === undefined || (declaredBytes ?? 0) + TRAILER_BYTES > this.limitBytes) return undefined;
    const version = createHash('sha256').update(etag).digest('hex').slice(0, 16);
    const unfinishedPath = `${this.#path}.${version}${UNFINISHED_SOURCE}`;
    try {
      makePrivateFolder(this.cache.folder.path, { flush: false });
      if (progressOf(unfinishedPath) === 'stalled') this.#remove(unfinishedPath);
      return await NewEntry.begin({
        path: this.#path,
        unfinishedPath,
        etag,
        declaredBytes,
        etagMustFit: this.key.isByContent ? this.sha256 : undefined,
        admit: (bytes) => this.#admit(bytes, declaredBytes ?? 0),
        onFailure: (error) => this.cache.noteFailure(error),
      });
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      if (code === 'EEXIST' && syscall === 'open') {
        return { ended: (signal, onBytes) => follow(unfinishedPath, signal, onBytes) };
      }
      this.cache.noteFailure(error);
      return undefined;
    }
  }

  /** The disk must hold the session's file too. Nothing is evicted for an entry that could not stay. */
  #admit(bytes: number, comingBytes: number): boolean {
    const { folder, options } = this.cache;
    const fitsDisk = folder.slackBytes(options.reserveBytes) + folder.usage().bytes >= comingBytes * 2;
    return bytes <= this.limitBytes && fitsDisk && folder.trim(this.limitBytes);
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

/** The bytes that an unfinished entry has. A killed writer looks like one whose store has stalled. */
function progressOf(path: string): number | 'stalled' | 'gone' {
  try {
    const { mtimeMs, blocks } = lstatSync(path);
    return Math.abs(Date.now() - mtimeMs) > STALLED_SOURCE_MS ? 'stalled' : blocks * 512;
  } catch {
    return 'gone';
  }
}
