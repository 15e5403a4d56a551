/** Sends the requests of one transfer, and decides whether and when to retry a failed one. */
import { TransferRetries } from '@reelhost/daemon/net/transfer-retries';
import { explainStoreAnswer, isTransientStoreAnswer } from '@reelhost/media';
import { isStoreAway, MAX_RETRY_AFTER_MS, parseRetryAfter } from '@reelhost/media/internal';
import { StoreFailed } from '../errors.js';
import { sleep, throwIfCancelled } from '../gateway/gateway-api.js';
import { knownStores, send } from '../net/trust.js';

const MAX_REFUSAL_BYTES = 8_192;
const REFUSAL_WITHIN_MS = 2_000;
/** Cloudflare reports an unreachable or slow server with 520 and above. */
const FIRST_PROXY_STATUS = 520;
/**
 * Cloudflare's status for a tunnel that is down. Its `Retry-After` is ignored, because it asks for 120 s even if the
 * tunnel is only reconnecting.
 */
const TUNNEL_DOWN = 530;
/** Matches an error body from the gateway's store or from S3, as opposed to a proxy's page. */
const STORE_ERROR = /"error"\s*:|<Code>/;

export class StoreTries {
  #retries: TransferRetries | undefined;
  #startedAt = 0;
  /** Whether an outage made the last request fail. */
  #isOutage = false;

  constructor(private readonly signal: AbortSignal | undefined) {}

  /** Sends one request, and returns a failure as a value. `init.signal` ends only this try. @throws Cancelled */
  async request(url: string, init: RequestInit & { duplex?: 'half' } = {}): Promise<Response | Error> {
    const signal =
      init.signal && this.signal ? AbortSignal.any([init.signal, this.signal]) : (init.signal ?? this.signal);
    this.#startedAt = performance.now();
    this.#isOutage = false;
    try {
      return await send(url, { ...init, redirect: 'error', ...(signal !== undefined && { signal }) });
    } catch (error) {
      throwIfCancelled(this.signal);
      this.#isOutage = URL.canParse(url) && knownStores.isOutage(new URL(url), error);
      return error as Error;
    }
  }

  /** Resets the retry limits after the transfer has made progress. */
  reset(): void {
    this.#retries = undefined;
  }

  /** Waits before the next try. @returns the problem in words @throws StoreFailed if there is no next try, Cancelled */
  async again(problem: Response | Error): Promise<string> {
    const pauseMs = this.#nextPause(problem);
    let why: string;
    if (problem instanceof Response) {
      const { status, url } = problem;
      const body = await startOf(problem);
      why = `the object store failed: it answered ${status}${explainStoreAnswer(status, body, new URL(url).search)}`;
      const isProxyPage = (status === 404 || status >= FIRST_PROXY_STATUS) && !STORE_ERROR.test(body);
      // Retry a 403 too, because the signed URL may have expired, and the next try gets a new one.
      if (pauseMs === undefined || !(status === 403 || isProxyPage || isTransientStoreAnswer(status, body)))
        throw new StoreFailed(why, status);
    } else {
      why = `the object store failed: ${problem.cause ?? problem.message}`;
      if (pauseMs === undefined) throw new StoreFailed(why);
    }
    await sleep(pauseMs, this.signal);
    return why;
  }

  #nextPause(problem: Response | Error): number | undefined {
    const tryMs = performance.now() - this.#startedAt;
    this.#retries ??= new TransferRetries();
    if (!(problem instanceof Response && isStoreAway(problem.status)))
      return this.#retries.pauseAfter({ kind: this.#isOutage ? 'outage' : 'transient', tryMs });
    const header = problem.status === TUNNEL_DOWN ? null : problem.headers.get('retry-after');
    const requestedMs = parseRetryAfter(header ?? undefined, Date.now());
    const retryAfterMs = requestedMs === undefined ? undefined : Math.min(requestedMs, MAX_RETRY_AFTER_MS);
    return this.#retries.pauseAfter({ kind: 'away', tryMs, retryAfterMs });
  }
}

/** Reads the beginning of a body, which may be endless, stalled or truncated. */
export async function startOf({ body }: Response): Promise<string> {
  let start = Buffer.alloc(0);
  const write = (part: Uint8Array): void => {
    start = Buffer.concat([start, part]);
    if (start.length >= MAX_REFUSAL_BYTES) throw new RangeError('the rest is not needed');
  };
  await body
    ?.pipeTo(new WritableStream({ write }), { signal: AbortSignal.timeout(REFUSAL_WITHIN_MS) })
    .catch(() => undefined);
  return start.toString();
}
