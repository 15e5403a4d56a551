/**
 * Brings one object from a presigned GET URL into a file of the session.
 *
 * Order of events: request → status judged → declared length compared with the limits → body written under a temporary
 * name, hashed and counted → length and digest checked → renamed. So the target exists only when it is whole.
 *
 * After a broken connection the next try asks for the rest, if an ETag or the expected digest can show that both parts
 * belong to one object.
 *
 * A transfer needs a few MiB of memory, whatever the size of the object. Nothing is flushed to the disk: a session does
 * not survive a crash of the host, and flushing halved the throughput.
 */
import type { IncomingMessage } from 'node:http';
import type { TargetFile } from '../session/session-files.js';
import { answerTo, refusal, systemClock, type TransferClock, withTries } from './exchange.js';
import { PartialFile } from './partial-file.js';
import { redactUrl, TransferError } from './transfer-error.js';
import { parseObjectUrl, type Transport } from './transport.js';

/** What to fetch and where to. */
export interface DownloadRequest {
  url: string;
  /** Where the object goes. */
  target: Pick<TargetFile, 'create'>;
  /** Largest object that is accepted; more is `too_large`. */
  maxBytes: number;
  /** What the session's quota leaves; more is `disk_full`. */
  roomBytes?: number;
  /** What the disk can take now. It is read again while data comes in, because others use the same disk. */
  spareBytes?: () => Promise<number>;
  /** Lower-case hex; another digest is an error. */
  sha256?: string;
  signal: AbortSignal;
  onBytes?: (done: number, total: number | undefined) => void;
  clock?: TransferClock;
}

/** What arrived. */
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
    );
  } finally {
    await running.close();
  }
}

/** One download across its tries. */
class Download {
  /** The most that a resumed try has reached. */
  furthestBytes = 0;
  #file: PartialFile | undefined;
  #etag: string | undefined;
  /** The disk space that this download still needs. */
  readonly #claim = { bytes: 0 };

  constructor(
    private readonly transport: Transport,
    private readonly url: URL,
    private readonly request: DownloadRequest,
    private readonly clock: TransferClock,
  ) {}

  async attempt(): Promise<TransferResult> {
    const { signal, sha256 } = this.request;
    const etag = this.#etag;
    const kept = this.#file?.isUsable && this.#file.bytes > 0 && (etag ?? sha256) ? this.#file : undefined;
    const headers = kept && { range: `bytes=${kept.bytes}-`, ...(etag !== undefined && { 'if-range': etag }) };
    const sent = this.transport.request(this.url, { method: 'GET', signal, headers });
    const answered = answerTo(sent, signal);
    sent.end();
    const response = await answered;
    const isRest = kept !== undefined && (response.statusCode === 206 || response.statusCode === 416);
    if (!isRest && response.statusCode !== 200) throw await refusal(this.url, response, this.clock);
    try {
      return await (isRest ? this.#resume(kept, response) : this.#begin(response));
    } catch (error) {
      response.destroy();
      throw error;
    }
  }

  async close(): Promise<void> {
    this.transport.incoming.delete(this.#claim);
    await this.#file?.close();
    this.#file = undefined;
  }

  async #begin(response: IncomingMessage): Promise<TransferResult> {
    await this.close();
    const { maxBytes, roomBytes = Number.POSITIVE_INFINITY, target, signal, onBytes } = this.request;
    const declared = declaredLength(response);
    if (declared !== undefined) checkSize(declared, maxBytes, roomBytes);
    this.#claim.bytes = declared ?? 0;
    this.transport.incoming.add(this.#claim);
    await this.#checkDisk();
    // A weak ETag does not promise equal bytes.
    this.#etag = response.headers.etag?.startsWith('"') ? response.headers.etag : undefined;
    const file = new PartialFile(await target.create(), declared, signal, (bytes) => {
      checkSize(bytes, maxBytes, roomBytes);
      this.#claim.bytes = Math.max(0, (declared ?? 0) - bytes);
      onBytes?.(bytes, declared);
      return this.#checkDisk();
    });
    this.#file = file;
    await file.append(response);
    return this.#finish(file, declared);
  }

  async #resume(file: PartialFile, response: IncomingMessage): Promise<TransferResult> {
    const { etag = this.#etag, 'content-range': range = '' } = response.headers;
    const [, from, total] = /^bytes (\d{1,15})-\d{1,15}\/(\d{1,15})$/.exec(range)?.map(Number) ?? [];
    // Some stores ignore If-Range.
    const isSameObject = etag === (this.#etag ?? etag) && total === (file.totalBytes ?? total);
    if (response.statusCode !== 206 || from !== file.bytes || !isSameObject) {
      await this.close();
      throw new TransferError('failed', `the store did not send the rest of ${redactUrl(this.url)}`, { again: true });
    }
    try {
      await file.append(response);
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
    return { bytes: file.bytes, sha256 };
  }

  /** Downloads that began earlier keep the space they need, so of several large ones those that fit succeed. */
  async #checkDisk(): Promise<void> {
    let spare = (await this.request.spareBytes?.()) ?? Number.POSITIVE_INFINITY;
    for (const claim of this.transport.incoming) {
      spare -= claim.bytes;
      if (claim === this.#claim) break;
    }
    if (spare >= 0) return;
    throw new TransferError('disk_full', 'the disk of this host has too little free space for the object', {
      retryable: true,
    });
  }
}

function declaredLength(response: IncomingMessage): number | undefined {
  const text = response.headers['content-length'];
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

function checkSize(bytes: number, maxBytes: number, room: number): void {
  if (bytes > maxBytes) throw new TransferError('too_large', `the object has more than the allowed ${maxBytes} bytes`);
  if (bytes > room)
    throw new TransferError(
      'disk_full',
      `the session's disk quota has only ${Math.max(0, room)} bytes left; raise --session-quota-bytes`,
    );
}
