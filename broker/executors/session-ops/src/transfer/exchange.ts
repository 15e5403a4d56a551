/** Provides what downloads and uploads share: the retry loop, the wait for a response, and the reading of an error. */
import type { ClientRequest, IncomingMessage } from 'node:http';
import { TransferRetries } from '@reelhost/daemon/net/transfer-retries';
import { explainStoreAnswer } from '@reelhost/media';
import { isStoreAway, MAX_RETRY_AFTER_MS, parseRetryAfter } from '@reelhost/media/internal';
import { judgeAnswer } from '../core/retry-policy.js';
import { endSplits } from './running-splits.js';
import { asTransferError, redactUrl, TransferError } from './transfer-error.js';

/**
 * The maximum number of bytes to read from a response body that holds a message from the store, such as an error text,
 * rather than a file's content.
 */
const REMARK_BYTES = 8 * 1024;
const REMARK_MS = 1_000;
const MIN_SPACE_WAIT_MS = 1_000;
/** How long to wait for space in a full store: half the lifetime of a PUT URL. */
const MAX_SPACE_WAIT_MS = 15 * 60_000;
/** The maximum number of informational responses, such as 100 and 103, before the final one. */
const MAX_INTERIM_ANSWERS = 10;
/** The statuses with which stores and their proxies refuse a connection beyond their limit. */
const MAY_MEAN_TOO_MANY: ReadonlySet<number> = new Set([403, 429, 503]);

/** The clock and the random source, which tests replace so that they do not wait. */
export interface TransferClock {
  /** UTC milliseconds, for a Retry-After that is a date. */
  now(): number;
  /** Returns a random number in [0, 1). */
  random(): number;
  /** Rejects with the signal's reason when it is aborted. */
  sleep(ms: number, signal: AbortSignal): Promise<void>;
}

export const systemClock: TransferClock = {
  now: () => Date.now(),
  random: () => Math.random(),
  sleep: (ms, signal) =>
    new Promise((resolve, reject) => {
      const stop = (): void => {
        clearTimeout(timer);
        reject(new TransferError('aborted', 'the transfer was stopped'));
      };
      const timer = setTimeout(() => {
        signal.removeEventListener('abort', stop);
        resolve();
      }, ms);
      if (signal.aborted) stop();
      else signal.addEventListener('abort', stop, { once: true });
    }),
};

/** One try. `number` begins at 1. */
export type Attempt<T> = (number: number) => Promise<T>;

/**
 * Calls `attempt` until it succeeds or {@link TransferRetries} gives up. Its limits start over whenever `reached`, which
 * returns the transfer's byte offset, shows progress. If the store is full, it retries for up to `MAX_SPACE_WAIT_MS`,
 * however many tries that takes. If the store requests too long a pause, the transfer fails at once.
 * @throws TransferError of the last try.
 */
export async function withTries<T>(
  url: URL,
  signal: AbortSignal,
  clock: TransferClock,
  attempt: Attempt<T>,
  reached: () => number = () => 0,
  isOutage: (error: unknown) => boolean = () => false,
): Promise<T> {
  let retries = new TransferRetries();
  const spaceWaitEndsAt = clock.now() + MAX_SPACE_WAIT_MS;
  for (let number = 1; ; number += 1) {
    const before = reached();
    const startedAt = clock.now();
    try {
      return await attempt(number);
    } catch (caught) {
      const error = asTransferError(caught, url);
      if (signal.aborted) throw new TransferError('aborted', 'the transfer was stopped', { cause: error });
      const awaitsSpace = error.detail === 'store_full' && clock.now() < spaceWaitEndsAt;
      if (reached() > before || awaitsSpace) retries = new TransferRetries();
      const { isAway, again, retryAfterMs } = error;
      const kind = isOutage(error) || isOutage(error.cause) ? 'outage' : isAway ? 'away' : 'transient';
      const mayRetry = kind === 'outage' || (again && (retryAfterMs ?? 0) <= MAX_RETRY_AFTER_MS);
      const tryMs = clock.now() - startedAt;
      const delay = mayRetry ? retries.pauseAfter({ kind, tryMs, retryAfterMs }, clock.random()) : undefined;
      if (delay === undefined) throw number === 1 ? error : afterTries(error, number);
      await clock.sleep(delay, signal);
    }
  }
}

function afterTries(error: TransferError, tries: number): TransferError {
  return new TransferError(error.code, `${error.message}; given up after ${tries} tries`, {
    retryable: error.retryable,
    ...(error.detail === undefined ? {} : { detail: error.detail }),
    cause: error,
  });
}

/**
 * Waits for the response to a request. Rejects as soon as none can arrive any more, so that a store that violates HTTP
 * cannot make a transfer hang. It also watches `signal` itself, because Node reports no error when a request is aborted
 * before it has a connection.
 */
export function answerTo(sent: ClientRequest, signal: AbortSignal): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    let interim = 0;
    const breakOff = (why: string): void => {
      reject(new TransferError('failed', `the store ${why}`, { again: true }));
      sent.destroy();
    };
    sent.on('response', resolve);
    sent.on('error', reject);
    const stop = (): void => reject(new TransferError('aborted', 'the transfer was stopped'));
    if (signal.aborted) stop();
    signal.addEventListener('abort', stop, { once: true });
    sent.on('close', () => {
      signal.removeEventListener('abort', stop);
      breakOff('closed the connection without an answer');
    });
    sent.on('information', () => {
      interim += 1;
      if (interim > MAX_INTERIM_ANSWERS) breakOff('sent only informational (1xx) responses');
    });
    // After an upgrade, Node hands the socket over, and reports neither a response nor an error.
    sent.on('upgrade', (_answer, socket) => {
      socket.destroy();
      breakOff('tried to switch to another protocol');
    });
  });
}

/**
 * Builds the error for an unsuccessful response. At most 8 KiB of its body are read, for at most 1 s. If split
 * downloads may have caused the refusal, they give way, and the error asks for another try.
 */
export async function refusal(url: URL, response: IncomingMessage, clock: TransferClock): Promise<TransferError> {
  const status = response.statusCode ?? 0;
  const body = await remark(response);
  const meaning = judgeAnswer(status, body);
  const where = `${redactUrl(url)}${explainStoreAnswer(status, body, url.search)}`;
  const retryAfterMs = requestedPause(response, clock);
  const hasExpired = meaning.kind === 'refused' && meaning.detail === 'url_expired';
  const hadRivals = MAY_MEAN_TOO_MANY.has(status) && !hasExpired && endSplits(url);
  // A 507 with Retry-After means that the store expects to have space soon. Retry here and not on another host, which
  // would find the store just as full.
  if (status === 507 && retryAfterMs !== undefined && retryAfterMs >= MIN_SPACE_WAIT_MS) {
    return new TransferError('failed', `the store is full: ${where}`, {
      again: true,
      retryable: false,
      retryAfterMs,
      detail: 'store_full',
    });
  }
  switch (meaning.kind) {
    case 'done':
      return new TransferError('failed', `unexpected status ${status} from ${where}`);
    case 'again':
      return new TransferError('failed', `${meaning.reason}: ${where}`, {
        again: true,
        isAway: isStoreAway(status),
        retryable: true,
        ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
      });
    case 'refused':
      return new TransferError('failed', `${meaning.reason}: ${where}`, {
        again: hadRivals,
        retryable: meaning.retryable,
        ...(meaning.detail === undefined ? {} : { detail: meaning.detail }),
      });
  }
}

/**
 * Returns the `Retry-After` of a response, in ms. It ignores a value above `MAX_RETRY_AFTER_MS`, which would fail the
 * transfer, if the status comes from a proxy (502, 504, or 520 to 530). Cloudflare asks for 120 s even if the store is
 * back much sooner.
 */
function requestedPause({ statusCode = 0, headers }: IncomingMessage, clock: TransferClock): number | undefined {
  const requestedMs = parseRetryAfter(headers['retry-after'], clock.now());
  const isFromProxy = isStoreAway(statusCode) && statusCode !== 503;
  return isFromProxy && (requestedMs ?? 0) > MAX_RETRY_AFTER_MS ? undefined : requestedMs;
}

/**
 * Reads a response body that holds a message from the store, such as an error text, rather than a file's content. If
 * the body exceeds `REMARK_BYTES` or takes longer than `REMARK_MS`, returns its start and closes the connection.
 */
export async function remark(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  const timer = setTimeout(() => response.destroy(), REMARK_MS);
  try {
    for await (const chunk of response as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      length += chunk.length;
      if (length >= REMARK_BYTES) break;
    }
  } catch {
    // The store broke off. The part that arrived may still explain the error.
  } finally {
    clearTimeout(timer);
    if (!response.complete) response.destroy();
  }
  return Buffer.concat(chunks).toString('utf8', 0, REMARK_BYTES);
}
