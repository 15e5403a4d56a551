/**
 * Downloads one object from a presigned GET URL into a file of the session.
 *
 * Order of events: request → status checked → declared length compared with the limits → body written under a temporary
 * name, hashed and counted → length and digest checked → renamed. So the target exists only when it is whole.
 *
 * After a broken connection the next try asks for the rest, if an ETag or the expected digest can show that both parts
 * belong to one object. If the response does not say that it starts there, the same try requests the whole object.
 *
 * With a cache the request is still sent. A cache entry is used only after the store has confirmed its ETag in the
 * response. If anything goes wrong with the entry, the next request downloads the object.
 *
 * A slow body may arrive on several connections (`split-body.ts`). A download takes at most 32 MiB of memory, whatever
 * the size of the object. This module does not flush the file; the calling op does.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { startsAt } from '@reelhost/media/internal';
import { TaskError } from '@reelhost/sdk';
import { forbidsKeeping, mayChangeUnseen } from '../cache/cache-rules.js';
import { CachedSource } from '../cache/cached-source.js';
import { MIN_PINNED_BYTES } from '../cache/entry-content.js';
import { NewEntry } from '../cache/new-entry.js';
import type { OtherDownload, SourceCache, SourceSlot } from '../cache/source-cache.js';
import type { IncomingFile, NewPin, TargetFile } from '../session/session-files.js';
import { answerTo, refusal, remark, systemClock, type TransferClock, withTries } from './exchange.js';
import { PartialFile } from './partial-file.js';
import { Splitter } from './split-body.js';
import { redactUrl, TransferError } from './transfer-error.js';
import { parseObjectUrl, type Transport } from './transport.js';

/**
 * Statuses that may mean only that the object store rejects If-None-Match, for example because that header was not
 * signed. The request is then repeated without it.
 */
const MAY_REFUSE_CONDITION: ReadonlySet<number | undefined> = new Set([400, 403, 412, 501]);
const ANSWERS_TO_RANGE: ReadonlySet<number> = new Set([200, 206, 416]);
/**
 * The maximum number of times to wait for another job's download of the same object. If none of those downloads leaves
 * a cache entry, this job downloads the object itself.
 */
const MAX_WAITS = 3;

export interface DownloadRequest {
  url: string;
  /** The file that receives the object. */
  target: Pick<TargetFile, 'create' | 'clone' | 'pin'>;
  /** The maximum size of the object. A larger one fails with `too_large`. */
  maxBytes: number;
  /** The space left in the session's quota. A larger object fails with `disk_full`. */
  roomBytes?: number;
  /** Returns the free space on the disk. It is called again while data arrives, because others use the same disk. */
  spareBytes?: (wantedBytes: number) => Promise<number>;
  /** The expected digest, in lower-case hex. The download fails if it differs. */
  sha256?: string;
  cache?: SourceCache | undefined;
  signal: AbortSignal;
  onBytes?: (done: number, total: number | undefined) => void;
  clock?: TransferClock;
}

/** The size and the digest of the transferred bytes. */
export interface TransferResult {
  bytes: number;
  sha256: string;
}

/** @throws TransferError; nothing is left on the disk then. */
export async function download(transport: Transport, request: DownloadRequest): Promise<TransferResult> {
  const url = parseObjectUrl(request.url);
  const clock = request.clock ?? systemClock;
  const running = new Download(transport, url, request, clock);
  try {
    return await withTries(
      url,
      request.signal,
      clock,
      () => running.attempt(),
      () => running.furthestBytes,
      transport.isOutage,
    );
  } finally {
    await running.close();
  }
}

/** One download across its tries. */
class Download {
  /** The largest offset that a resumed try has reached. */
  furthestBytes = 0;
  #file: PartialFile | undefined;
  #etag: string | undefined;
  /** The disk space that this download still needs. */
  readonly #claim = { bytes: 0 };
  readonly #slot: SourceSlot | undefined;
  readonly #splitter: Splitter;
  #entry: NewEntry | undefined;
  #mayUseEntry = true;
  #waits = 0;

  constructor(
    private readonly transport: Transport,
    private readonly url: URL,
    private readonly request: DownloadRequest,
    private readonly clock: TransferClock,
  ) {
    this.#slot = request.cache?.slot(url, request.sha256?.toLowerCase());
    this.#splitter = new Splitter(clock);
  }

  async attempt(): Promise<TransferResult> {
    for (;;) {
      const result = await this.#requestOnce();
      if (result !== undefined) return result;
    }
  }

  /** Makes one request. Returns undefined if another is needed, because neither the cache nor a range was of use. */
  async #requestOnce(): Promise<TransferResult | undefined> {
    const { signal, sha256 } = this.request;
    const etag = this.#etag;
    const kept = this.#file?.isUsable && this.#file.bytes > 0 && (etag ?? sha256) ? this.#file : undefined;
    const cached = kept === undefined && this.#mayUseEntry ? await this.#slot?.open() : undefined;
    const headers = kept
      ? { range: `bytes=${kept.bytes}-`, ...(etag !== undefined && { 'if-range': etag }) }
      : cached && { 'if-none-match': cached.facts.etag };
    let response: IncomingMessage;
    try {
      const sent = this.transport.request(this.url, { method: 'GET', signal, headers });
      const answered = answerTo(sent, signal);
      sent.end();
      response = await answered;
      const { statusCode: status, headers: said } = response;
      if (cached !== undefined && (status === 304 || MAY_REFUSE_CONDITION.has(status))) {
        await remark(response);
        const isConfirmed = status === 304 && cached.isConfirmedBy(said);
        this.#mayUseEntry = false;
        if (status === 304 && (!isConfirmed || forbidsKeeping(said))) cached.remove();
        return isConfirmed ? await this.#copy(cached, said) : undefined;
      }
      // Remove the cache entry, because the object has changed or is gone.
      if (status === 200 || status === 404 || status === 410) cached?.remove();
    } finally {
      await cached?.close();
    }
    const { statusCode: status = 0 } = response;
    if (!(kept ? ANSWERS_TO_RANGE.has(status) : status === 200)) throw await refusal(this.url, response, this.clock);
    try {
      if (kept === undefined) return await this.#begin(response);
      if (status !== 416 && startsAt(response.headers['content-range'], kept.bytes))
        return await this.#resume(kept, response);
      response.destroy();
      await this.close();
      return undefined;
    } catch (error) {
      response.destroy();
      throw error;
    }
  }

  async close(): Promise<void> {
    this.transport.incoming.delete(this.#claim);
    await this.#file?.close();
    this.#file = undefined;
    await this.#entry?.close();
    this.#entry = undefined;
  }

  async #begin(response: IncomingMessage): Promise<TransferResult | undefined> {
    const declared = declaredLength(response);
    await this.#admit(declared);
    const entry = await this.#slot?.begin(response.headers, declared, this.#mayUseEntry);
    if (entry instanceof CachedSource) {
      response.destroy();
      return this.#copy(entry, response.headers).finally(() => entry.close());
    }
    if (entry instanceof NewEntry) this.#entry = entry;
    else if (entry !== undefined && this.#mayUseEntry && this.#waits < MAX_WAITS) {
      response.destroy();
      return this.#follow(entry, response.headers, declared);
    }
    // Keep only a strong ETag for resuming, because a weak ETag does not promise equal bytes.
    this.#etag = response.headers.etag?.startsWith('"') ? response.headers.etag : undefined;
    const file = new PartialFile(await this.#create(declared), declared, this.request.signal, (bytes) =>
      this.#count(bytes, declared),
    );
    this.#file = file;
    await this.#append(file, response);
    return this.#finish(file, declared);
  }

  /**
   * Only a strong ETag that must change with the content allows a split. A digest would reveal a mixture of two
   * versions, but only by failing the op.
   */
  async #append(file: PartialFile, response: IncomingMessage): Promise<void> {
    const { transport, url } = this;
    const { bytes, totalBytes } = file;
    const etag = this.#etag;
    if (etag === undefined || totalBytes === undefined || mayChangeUnseen(etag, response.headers, 0))
      return file.append(response);
    const body = this.#splitter.bodyOf(response, bytes, { transport, url, etag, totalBytes });
    await file.append(body).finally(() => body.destroy());
  }

  /** Creates the session's file, whose writes also feed the new cache entry. */
  async #create(declared: number | undefined): Promise<IncomingFile> {
    const { target, cache } = this.request;
    const entry = this.#entry;
    const withEviction = <T>(write: () => Promise<T>): Promise<T> =>
      write().catch((error: unknown) => (cache?.evictAfter(error) ? write() : Promise.reject(error)));
    const pin = entry && (await this.#newPin(declared ?? 0));
    const place = pin && entry?.adopt(pin.path) ? pin : target;
    const file = await withEviction(() => place.create());
    const writev: IncomingFile['writev'] = async (pieces, at) =>
      (await Promise.all([withEviction(() => file.writev(pieces, at)), entry?.write(pieces, at)]))[0];
    return { writev, finish: () => file.finish(), close: () => file.close() };
  }

  /**
   * Prepares a pin for the object. Returns undefined if the object is too small or cannot be pinned, in which case the
   * session gets a copy.
   */
  async #newPin(bytes: number): Promise<NewPin | undefined> {
    return bytes < MIN_PINNED_BYTES ? undefined : this.request.target.pin?.().catch(() => undefined);
  }

  /**
   * Waits for another job's download of the same object, and then uses its cache entry. `headers` are from the object
   * store's 200 response to this job's own request, and must confirm the entry's ETag. Returns undefined if there is no
   * usable entry.
   */
  async #follow(
    other: OtherDownload,
    headers: IncomingHttpHeaders,
    declared: number | undefined,
  ): Promise<TransferResult | undefined> {
    const { signal, onBytes } = this.request;
    this.#waits += 1;
    await other.ended(signal, (bytes) => onBytes?.(Math.min(bytes, declared ?? bytes), declared));
    const cached = await this.#slot?.openConfirmed(headers);
    return cached && this.#copy(cached, headers).finally(() => cached.close());
  }

  /**
   * Copies or pins a cache entry into the session. Returns undefined after a failure, so that the object is downloaded
   * instead. An error that is not the entry's fault, such as a full disk, recurs in that download and is reported
   * there.
   */
  async #copy(cached: CachedSource, headers: IncomingHttpHeaders): Promise<TransferResult | undefined> {
    const { target, signal, cache } = this.request;
    const { bytes, sha256 } = cached.facts;
    await cached.touch();
    await this.close();
    checkSize(bytes, this.request);
    try {
      const check = this.#slot?.checkOf(cached, headers);
      const pin = await this.#newPin(bytes);
      const onChecked = async (done: number): Promise<void> => {
        signal.throwIfAborted();
        this.request.onBytes?.(done, bytes);
      };
      const pinned =
        pin !== undefined && cache !== undefined && (await cached.pinTo(pin, cache.verified, check, onChecked));
      if (!pinned) {
        await this.#admit(bytes).catch((error: unknown) => {
          // Ignore a full disk here, because the copy checks the space again. If that check fails too, the caller
          // closes the cache entry, which frees its space if it was evicted, and downloads the object instead.
          if (!(error instanceof TransferError && error.retryable)) throw error;
        });
        await cached.copyTo(target, check, (done) => {
          signal.throwIfAborted();
          return this.#count(done, bytes);
        });
      }
      cache?.options.log.info({ event: 'cache.hit', bytes, ...(pinned && { pinned }) });
      return { bytes, sha256 };
    } catch (error) {
      if (signal.aborted) throw error;
      cache?.noteFailure(error);
      if (!(error instanceof TransferError || error instanceof TaskError)) cached.remove();
      this.#mayUseEntry = false;
      return undefined;
    }
  }

  /**
   * Discards the partial file of an earlier try, checks that an object of `bytes` fits the limits and the disk, and
   * registers that size so that later downloads leave space for it.
   */
  async #admit(bytes: number | undefined): Promise<void> {
    await this.close();
    checkSize(bytes ?? 0, this.request);
    this.#claim.bytes = bytes ?? 0;
    this.transport.incoming.add(this.#claim);
    await unlessAborted(this.#checkDisk(), this.request.signal);
  }

  #count(bytes: number, totalBytes: number | undefined): Promise<void> {
    checkSize(bytes, this.request);
    this.#claim.bytes = Math.max(0, (totalBytes ?? 0) - bytes);
    this.request.onBytes?.(bytes, totalBytes);
    return this.#checkDisk();
  }

  async #resume(file: PartialFile, response: IncomingMessage): Promise<TransferResult> {
    const from = file.bytes;
    const { etag = this.#etag, 'content-range': range = '' } = response.headers;
    const [, total] = /^bytes \d{1,15}-\d{1,15}\/(\d{1,15})$/.exec(range)?.map(Number) ?? [];
    // Check that the rest belongs to the same object, because some stores ignore If-Range.
    const isSameObject = etag === (this.#etag ?? etag) && total === (file.totalBytes ?? total);
    if (total === undefined || !isSameObject) {
      await this.close();
      throw new TransferError('failed', `the store did not send the rest of ${redactUrl(this.url)}`, { again: true });
    }
    try {
      await this.#append(file, response);
    } finally {
      if (file.bytes > from) this.furthestBytes = Math.max(this.furthestBytes, file.bytes);
    }
    return this.#finish(file, total);
  }

  async #finish(file: PartialFile, totalBytes: number | undefined): Promise<TransferResult> {
    const where = redactUrl(this.url);
    if (totalBytes !== undefined && file.bytes !== totalBytes) {
      throw new TransferError('failed', `the body of ${where} was cut off`, { again: true });
    }
    const sha256 = await file.end();
    const { sha256: expected = sha256 } = this.request;
    if (expected.toLowerCase() !== sha256) {
      throw new TransferError('failed', `${where} has the digest ${sha256}, expected ${expected}`, {
        detail: 'digest',
      });
    }
    await file.keep();
    await this.#entry?.keep(sha256);
    return { bytes: file.bytes, sha256 };
  }

  /**
   * Checks that the disk has space for this download and for all running downloads that began earlier. Later ones are
   * not counted, so that if several large downloads compete, those that fit succeed.
   */
  async #checkDisk(): Promise<void> {
    let comingBytes = 0;
    for (const claim of this.transport.incoming) {
      comingBytes += claim.bytes;
      if (claim === this.#claim) break;
    }
    const { cache, spareBytes } = this.request;
    // With a cache, evict and check twice. The cache frees nothing for a download that seems too large even after
    // all evictions. `spareBytes` then waits until removed files show as free space, so the second pass may succeed.
    for (let pass = cache === undefined ? 1 : 0; pass < 2; pass += 1) {
      await cache?.makeRoom(comingBytes);
      if (((await spareBytes?.(comingBytes)) ?? Number.POSITIVE_INFINITY) >= comingBytes) return;
    }
    throw new TransferError('disk_full', 'the disk of this host has too little free space for the object', {
      retryable: true,
    });
  }
}

/**
 * Waits for `work`, but rejects as soon as `signal` aborts. The check for disk space may flush the file system, which
 * can take seconds, and a cancellation must not wait for that.
 */
function unlessAborted(work: Promise<void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

function declaredLength(response: IncomingMessage): number | undefined {
  const text = response.headers['content-length'];
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

function checkSize(bytes: number, { maxBytes, roomBytes: room = Number.POSITIVE_INFINITY }: DownloadRequest): void {
  if (bytes > maxBytes) throw new TransferError('too_large', `the object has more than the allowed ${maxBytes} bytes`);
  if (bytes > room)
    throw new TransferError(
      'disk_full',
      `the session's disk quota has only ${Math.max(0, room)} bytes left; raise --session-quota-bytes`,
    );
}
