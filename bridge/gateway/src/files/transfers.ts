/**
 * Serves the GET and PUT requests of signed URLs. Anybody may send such a request.
 *
 * For a PUT, the store verifies the signature, and checks the length against the URL's limit, the quota and the free
 * disk space. It then writes and hashes the blob, flushes the blob and its folder, adds the row to the index, and
 * responds. If the connection breaks, the blob is removed, so a partial upload never appears. A second PUT of a key
 * aborts the first one, so one URL cannot reserve space for more than one file.
 *
 * A file is always sent as a download of unknown type. Otherwise a runner could upload an HTML page whose script a
 * browser would run with the rights of the gateway's own pages.
 */
import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { open, rm, utimes } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { flushFolder } from '@reelhost/daemon/platform/flush';
import { fullDiskCode } from '@reelhost/protocol/internal';
import type { FileIndex } from './file-index.js';
import { FileError, isStagingKey, type Usage } from './file-store.js';
import { receiveBody } from './receive-body.js';
import { Room } from './room.js';
import { sendBody } from './send-body.js';
import { type Grant, grantOf } from './signed-url.js';

/** Limits of the built-in store. */
export interface TransferOptions {
  /** Unix milliseconds. */
  readonly now: () => number;
  /**
   * A file is removed this long after its upload or its last move. Default 7 days. Evictable files and those in
   * `runner-staging/` may be removed sooner.
   */
  readonly lifeSec: number;
  /** The maximum size of all files together. Default 100 GiB. An upload beyond it fails with `store_full`. */
  readonly maxTotalBytes: number;
  /**
   * The fraction, from 0 to 1, that one organisation may fill of the space that the other organisations do not use.
   * Default 0.8. An upload beyond it fails with `org_store_full`.
   */
  readonly orgShare: number;
  /** This much of the disk stays free. Default 1 GiB. */
  readonly spareDiskBytes: number;
  /** A connection that moves no byte for this long is closed. An upload's wait for the disk does not count. Default 60 s. */
  readonly stalledAfterMs: number;
  /** Receives the error behind each `store_failed`, of which the client learns only the code. */
  readonly onDiskFailure: (error: unknown) => void;
}

/**
 * The lifetime of a result that a runner has uploaded to `runner-staging/`. An engine client collects the result at
 * once, and no session lasts longer than this.
 */
const STAGED_LIFE_SEC = 4 * 3600;
/** The lifetime of an evictable file, which is long enough for an overnight queue. */
const EVICTABLE_LIFE_SEC = 24 * 3600;
/** The maximum number of simultaneous GETs of one URL. Each runner has its own URL, so none can block the others. */
const MAX_READERS = 64;
/**
 * How long the gateway keeps reading and discarding a refused upload before it closes the connection, so that the
 * client can read the error response.
 */
const LINGER_MS = 2_000;

/** One upload in progress. */
interface Upload {
  readonly org: string;
  readonly bytes: number;
  readonly request: IncomingMessage;
}

/** Serves the uploads and downloads of the built-in store. */
export class Transfers {
  readonly #uploads = new Map<string, Upload>();
  readonly #readers = new Map<string, number>();
  /** The key of each running GET. */
  readonly #reads = new Map<IncomingMessage, string>();
  readonly #room: Room;
  readonly #open = new Set<IncomingMessage>();
  /** The paths of this process's blobs that have no row in the index. */
  readonly #unlisted = new Set<string>();

  constructor(
    private readonly blobs: string,
    private readonly index: FileIndex,
    private readonly options: TransferOptions,
  ) {
    this.#room = new Room(blobs, index, options);
  }

  /** Answers a request for a file. Always returns true and never throws. */
  readonly handle = (request: IncomingMessage, response: ServerResponse): boolean => {
    this.#open.add(request);
    response.once('close', () => this.#open.delete(request));
    // Node closes the socket at the timeout, because the `timeout` event has no listener.
    request.socket.setTimeout(this.options.stalledAfterMs);
    request.on('error', () => undefined);
    response.on('error', () => undefined);
    this.#transfer(request, response).catch((error: unknown) => refuse(request, response, error, this.options));
    return true;
  };

  /** Breaks off all transfers, and removes the unfinished uploads at once, because the process may exit next. */
  close(): void {
    for (const request of this.#open) request.socket.destroy();
    for (const path of this.#unlisted) {
      try {
        rmSync(path, { force: true });
      } catch {
        // Ignore the error, so that a broken disk does not fail the shutdown. The periodic cleanup removes the blob
        // after the next start.
      }
    }
  }

  async #transfer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const grant = grantOf(this.index.secret, request.method ?? '', request.url ?? '', this.options.now());
    if (grant.method === 'PUT') await this.#receive(grant, request, response);
    else await this.#send(grant, request, response);
  }

  async #receive(grant: Grant, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { key } = grant;
    const bytes = lengthOf(request);
    if (bytes > grant.maxBytes) {
      throw new FileError('file_too_large', `this URL takes at most ${grant.maxBytes} bytes`);
    }
    const { now, lifeSec, stalledAfterMs } = this.options;
    const isStaged = isStagingKey(key);
    const life = Math.min(
      lifeSec,
      isStaged ? STAGED_LIFE_SEC : grant.evictable !== undefined ? EVICTABLE_LIFE_SEC : lifeSec,
    );
    // Limit the duration of an upload to `runner-staging/`. Otherwise a runner that sends a byte a minute would reserve
    // its file's space for ever.
    const late = isStaged ? setTimeout(() => request.socket.destroy(), life * 1_000) : undefined;
    const upload: Upload = { org: grant.orgId, bytes, request };
    this.#uploads.get(key)?.request.socket.destroy();
    this.#uploads.set(key, upload);
    const blob = randomUUID();
    const path = join(this.blobs, blob);
    this.#unlisted.add(path);
    try {
      this.#room.admit(grant, upload, this.#uploads.values(), (other) => [...this.#reads.values()].includes(other));
      // Disable the timeout while waiting for the disk. `receiveBody` enables it while waiting for the client.
      request.socket.setTimeout(0);
      const file = await open(path, 'wx', 0o600);
      const sha256 = await receiveBody(request, file, bytes, stalledAfterMs).finally(() => file.close());
      await flushFolder(this.blobs);
      // Discard this upload if a newer upload of the same key has begun meanwhile.
      if (this.#uploads.get(key) !== upload) throw new FileError('bad_request', 'a newer upload replaced this one');
      const old = this.index.put({ key, blob, bytes, sha256, org: grant.orgId }, now() + life * 1_000, grant.evictable);
      this.#unlisted.delete(path);
      if (old !== undefined) await this.#remove(join(this.blobs, old));
      request.socket.setTimeout(stalledAfterMs);
      response.writeHead(200, { etag: `"${sha256}"`, 'content-length': 0 }).end();
    } finally {
      clearTimeout(late);
      if (this.#uploads.get(key) === upload) this.#uploads.delete(key);
      if (this.#unlisted.has(path)) await this.#remove(path);
    }
  }

  /** Removes a blob. It never throws, so that it cannot hide the upload's outcome. The sweep removes any leftover. */
  async #remove(path: string): Promise<void> {
    this.#unlisted.add(path);
    await rm(path, { force: true }).catch(() => undefined);
    this.#unlisted.delete(path);
  }

  /** Returns how full the store is. Uploads in progress count with their full length. */
  async usage(): Promise<Usage> {
    return this.#room.usage(this.#uploads.values());
  }

  async #send({ key }: Grant, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const row = this.index.find(key);
    if (row === undefined) throw new FileError('no_such_file', 'there is no such file');
    // `no-cache` lets a runner keep the file, if it revalidates the file before each use.
    const validity = { etag: `"${row.sha256}"`, 'cache-control': 'private, no-cache' };
    if (namesEtag(request.headers['if-none-match'], validity.etag)) {
      await this.#markUsed(row.blob);
      response.writeHead(304, validity).end();
      return;
    }
    const url = request.url ?? '';
    const readers = this.#readers.get(url) ?? 0;
    if (readers >= MAX_READERS)
      throw new FileError('too_many_readers', `too many concurrent downloads of this URL (${readers})`);
    const isSameFile = (request.headers['if-range'] ?? validity.etag) === validity.etag;
    const range = isSameFile ? rangeOf(request.headers.range, row.bytes) : undefined;
    this.#readers.set(url, readers + 1);
    this.#reads.set(request, key);
    try {
      const { from, to } = range ?? { from: 0, to: row.bytes - 1 };
      // The file is opened before the answer begins, because it may be replaced at any moment.
      const file = await open(join(this.blobs, row.blob)).catch((cause: unknown) => {
        throw new FileError('no_such_file', 'the file was removed', { cause });
      });
      response.writeHead(range === undefined ? 200 : 206, {
        'content-type': 'application/octet-stream',
        'content-disposition': 'attachment',
        'content-security-policy': 'sandbox',
        'x-content-type-options': 'nosniff',
        'accept-ranges': 'bytes',
        ...validity,
        'content-length': to - from + 1,
        ...(range !== undefined && { 'content-range': `bytes ${from}-${to}/${row.bytes}` }),
      });
      await sendBody(file, from, to + 1, response).finally(() => file.close());
    } finally {
      const left = (this.#readers.get(url) ?? 1) - 1;
      if (left === 0) this.#readers.delete(url);
      else this.#readers.set(url, left);
      // Mark the file as used, which delays the eviction of a `transit` file. Do so even after a broken download,
      // because the reader will request the rest.
      await this.#markUsed(row.blob);
      this.#reads.delete(request);
    }
  }

  async #markUsed(blob: string): Promise<void> {
    const nowSec = this.options.now() / 1_000;
    await utimes(join(this.blobs, blob), nowSec, nowSec).catch(() => undefined);
  }
}

/**
 * Whether an If-None-Match header matches `etag`. The weak form (`W/`) matches too, because a proxy that compresses
 * responses may have marked the ETag as weak.
 */
function namesEtag(header: string | undefined, etag: string): boolean {
  return header?.split(',').some((each) => ['*', etag, `W/${etag}`].includes(each.trim())) === true;
}

function lengthOf({ headers }: IncomingMessage): number {
  if (!/^\d{1,15}$/.test(headers['content-length'] ?? '')) {
    throw new FileError('length_required', 'an upload needs a Content-Length');
  }
  return Number(headers['content-length']);
}

/** Reads `bytes=5-`, `bytes=5-9` or `bytes=-5`. Any other form means the whole file, as HTTP allows. */
function rangeOf(header: string | undefined, bytes: number): { from: number; to: number } | undefined {
  const match = /^bytes=(\d{0,15})-(\d{0,15})$/.exec(header ?? '');
  if (match === null || match[0] === 'bytes=-') return undefined;
  const [, first = '', last = ''] = match;
  const from = first === '' ? Math.max(0, bytes - Number(last)) : Number(first);
  const to = first === '' || last === '' ? bytes - 1 : Math.min(Number(last), bytes - 1);
  if (from > to) throw new FileError('range_not_satisfiable', `the file has ${bytes} bytes`);
  return { from, to };
}

/** Converts a disk error for the client. It names only the code, because the message contains the gateway's paths. */
function diskFailure(error: unknown): FileError {
  const code = fullDiskCode(error) ?? (error as NodeJS.ErrnoException | undefined)?.code;
  const advice = code === undefined ? '' : ` (${code}); check the gateway's disk`;
  return new FileError('store_failed', `the file could not be stored or read${advice}`);
}

/** Responds with the error. A refused upload is drained for a moment, so that its client can read the response. */
function refuse(request: IncomingMessage, response: ServerResponse, error: unknown, options: TransferOptions): void {
  if (response.headersSent || request.socket.destroyed) {
    request.socket.destroy();
    return;
  }
  if (!(error instanceof FileError)) options.onDiskFailure(error);
  const known = error instanceof FileError ? error : diskFailure(error);
  const text = JSON.stringify({ error: known.code, message: known.message });
  response.writeHead(known.status, {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(text),
    connection: 'close',
    ...(known.retryAfterSec !== undefined && { 'retry-after': String(known.retryAfterSec) }),
  });
  // Call `response.end` only after the request has been read, because Node then closes the socket. Closing a socket
  // with unread data sends a TCP reset, which may make the client lose the response.
  response.write(text);
  if (request.readableEnded) response.end();
  else request.once('end', () => response.end()).resume();
  const end = setTimeout(() => request.socket.destroy(), LINGER_MS);
  request.socket.once('close', () => clearTimeout(end));
}
