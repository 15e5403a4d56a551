/**
 * Transfers one file between this process and the store. A broken download resumes where it stopped. A download holds
 * back its last bytes until the digest matches, so its reader never receives a complete file with wrong content.
 */

import { createHash } from 'node:crypto';
import { StallWatch } from '@reelhost/daemon/net/network-limits';
import { startsAt } from '@reelhost/media/internal';
import { FileDiffers, StoreFailed } from '../errors.js';
import { sleep, textOf, throwIfCancelled } from '../gateway/gateway-api.js';
import { StoreTries, startOf } from './store-tries.js';

/** Size and SHA-256 (lower-case hex) of a file. */
export interface Digest {
  readonly bytes: number;
  readonly sha256: string;
}

/** A file that can be read again from its beginning. */
export interface Content {
  readonly bytes: number;
  readonly open: () => AsyncIterable<Uint8Array>;
}

/** Receives the transferred and the total number of bytes. After a broken connection the count may start over. */
export interface Moved {
  (done: number, total: number): void;
  /** Receives what an upload is waiting for, once it has stalled for a while. */
  readonly stalled?: (why: string) => void;
  /** Receives the reason why the previous try failed, when an upload starts over from its first byte. */
  readonly restarted?: (why: string) => void;
}

const SPACE_RETRY_MS = 1_000;
const STALLED_AFTER_MS = 20_000;

/**
 * Uploads a file. `url` is called for each try. If the store is full but expects to have space soon, `mayWait` receives
 * its message and decides whether to retry.
 * @throws StoreFailed, with a `cause` if the file could not be read, and Cancelled
 */
export async function upload(
  url: () => Promise<string>,
  content: Content,
  signal: AbortSignal | undefined,
  moved?: Moved,
  mayWait?: (why: string) => boolean,
): Promise<Digest> {
  const tries = new StoreTries(signal);
  const stalls = new StallWatch();
  let restartReason: string | undefined;
  for (;;) {
    const stalled = new AbortController();
    const hash = createHash('sha256');
    const target = await url();
    if (restartReason !== undefined) moved?.restarted?.(restartReason);
    restartReason = undefined;
    let done = 0;
    let isReading = false;
    const stall = setTimeout(() => {
      // Show only the origin, because the rest of the URL is a secret.
      const store = `the store at ${new URL(target).origin} to ${done < content.bytes ? 'take more' : 'reply'}`;
      const waited = `the upload has waited ${STALLED_AFTER_MS / 1_000} s for ${isReading ? 'its source' : store}`;
      moved?.stalled?.(`${waited}, after ${done} of ${content.bytes} bytes`);
    }, STALLED_AFTER_MS);
    let readError: unknown;
    const read = async function* (): AsyncGenerator<Uint8Array> {
      try {
        yield* content.open();
      } catch (error) {
        readError = error;
        throw error;
      }
    };
    const hashed = async function* (): AsyncGenerator<Uint8Array> {
      isReading = true;
      for await (const chunk of read()) {
        isReading = false;
        stall.refresh();
        hash.update(chunk);
        done += chunk.length;
        moved?.(done, content.bytes);
        yield* stalls.pieces(chunk, (error) => stalled.abort(error));
        isReading = true;
      }
      isReading = false;
    };
    const body = hashed();
    const answer = await tries
      .request(target, {
        signal: stalled.signal,
        method: 'PUT',
        ...(content.bytes === 0
          ? { body: '' }
          : {
              body: ReadableStream.from(body),
              headers: { 'content-length': String(content.bytes) },
              duplex: 'half',
            }),
      })
      .finally(() => clearTimeout(stall));
    try {
      if (answer instanceof Response && answer.ok) {
        // Discard the body, because only the status matters and the body may never end.
        await answer.body?.cancel().catch(() => undefined);
        return { bytes: content.bytes, sha256: hash.digest('hex') };
      }
      const why = await tries.again(answer);
      if (done > 0) restartReason = why;
    } catch (error) {
      if (error instanceof StoreFailed && readError !== undefined) error.cause = readError;
      const expectsSpace = answer instanceof Response && answer.status === 507 && answer.headers.has('retry-after');
      if (!expectsSpace || mayWait?.((error as Error).message) !== true) throw error;
      tries.reset();
      await sleep(SPACE_RETRY_MS, signal);
    } finally {
      // Close the file, which `fetch` leaves open after an early response.
      await body.return(undefined);
    }
  }
}

/** Downloads an object, and verifies its size and digest. @throws StoreFailed, FileDiffers, Cancelled */
export async function* download(
  url: () => Promise<string>,
  expected: Digest,
  signal: AbortSignal | undefined,
  moved?: Moved,
): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  let done = 0;
  let held: Uint8Array | undefined;
  // An empty file is fetched too, because the runner's claim that it is empty must be verified.
  let isSeen = false;
  const isMissing = (): boolean => done < expected.bytes || (done === 0 && !isSeen);
  const tries = new StoreTries(signal);
  let asksForRest = true;
  while (isMissing()) {
    const from: number = asksForRest ? done : 0;
    const answer = await tries.request(await url(), from === 0 ? {} : { headers: { range: `bytes=${from}-` } });
    let problem: Response | Error =
      answer instanceof Response && answer.ok ? new Error('the connection broke') : answer;
    if (answer instanceof Response && answer.ok && answer.body !== null) {
      asksForRest = from === 0 || startsAt(answer.headers.get('content-range'), from);
      // A request for the whole object brings the bytes again that were already received.
      let known = done - from;
      const reader = answer.body.getReader();
      try {
        // This body may start anywhere, so request the whole object at once, which costs no try.
        if (!asksForRest) continue;
        for (;;) {
          const { value, done: isEnd } = await reader.read();
          isSeen ||= isEnd;
          if (isEnd) break;
          const chunk = value.subarray(Math.min(known, value.length));
          known -= value.length - chunk.length;
          if (chunk.length === 0) continue;
          done += chunk.length;
          if (done > expected.bytes) break;
          moved?.(done, expected.bytes);
          hash.update(chunk);
          if (held !== undefined) yield held;
          held = chunk;
          tries.reset();
        }
      } catch (error) {
        throwIfCancelled(signal);
        problem = error as Error;
      } finally {
        await reader.cancel().catch(() => undefined);
      }
    }
    if (isMissing()) await tries.again(problem);
  }
  if (done !== expected.bytes || hash.digest('hex') !== expected.sha256) {
    throw new FileDiffers('the stored object differs from what the runner says it uploaded');
  }
  if (held !== undefined) yield held;
}

/** Downloads a small object as text, without checking a digest. @throws StoreFailed, Cancelled */
export function readSmall(url: () => Promise<string>, signal: AbortSignal | undefined): Promise<string> {
  return readWith(url, signal, textOf);
}

/** Like `readSmall`, but returns undefined at the first 404 or 403, which a store sends for an absent object. */
export function readIfPresent(
  url: () => Promise<string>,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  const read = async (answer: Response): Promise<string | undefined> =>
    answer.ok ? await textOf(answer) : void (await startOf(answer));
  return readWith(url, signal, read, [403, 404]);
}

/** Downloads an object with retries. `read` receives a response that is successful or has a status in `alsoRead`. */
async function readWith<Text extends string | undefined>(
  url: () => Promise<string>,
  signal: AbortSignal | undefined,
  read: (answer: Response) => Promise<Text>,
  alsoRead: readonly number[] = [],
): Promise<Text> {
  const tries = new StoreTries(signal);
  for (;;) {
    const answer = await tries.request(await url());
    if (answer instanceof Response && (answer.ok || alsoRead.includes(answer.status))) {
      const text = await read(answer).catch((error: unknown) => error as Error);
      if (typeof text !== 'object') return text;
      await tries.again(text);
    } else await tries.again(answer);
  }
}

/** Uploads a small object from memory. @throws StoreFailed, Cancelled */
export function writeSmall(
  url: () => Promise<string>,
  content: Uint8Array,
  signal: AbortSignal | undefined,
): Promise<Digest> {
  const open = async function* (): AsyncGenerator<Uint8Array> {
    yield content;
  };
  return upload(url, { bytes: content.length, open }, signal);
}

/** A string that changes with an object's content: its strong ETag, or else its SHA-256. @throws StoreFailed, Cancelled */
export function readVersion(url: () => Promise<string>, signal: AbortSignal | undefined): Promise<string> {
  return readWith(url, signal, async ({ headers, body }) => {
    const etag = headers.get('etag');
    if (etag !== null && !etag.startsWith('W/')) {
      await body?.cancel();
      return etag;
    }
    const hash = createHash('sha256');
    for await (const chunk of body ?? []) hash.update(chunk);
    return hash.digest('hex');
  });
}
