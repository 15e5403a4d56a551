/**
 * Calls the gateway's API for engines (`/internal/v1`). A call that got no answer is repeated, because every call is
 * idempotent: jobs by their key, ops by their opId.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { backoffMs } from '@reelhost/daemon/backoff';
import { explainStoreAnswer } from '@reelhost/media';
import { Cancelled, GatewayAway, NotDeployed, Refused } from '../errors.js';
import { send } from '../net/trust.js';

/** A JSON object. */
export type Json = Readonly<Record<string, unknown>>;

/** What the gateway answered. */
export interface Answer {
  readonly status: number;
  readonly body: Json;
}

interface Reply extends Answer {
  /**
   * Whether the reply comes from the gateway itself, and not from a proxy. The gateway's replies are recognised by
   * their JSON object, which has an `error` field after a failure.
   */
  readonly isOwn: boolean;
}

/** How long to repeat a call, and what ends it early. */
export interface RetryOptions {
  /** Unix milliseconds. */
  readonly until: number;
  readonly signal?: AbortSignal | undefined;
}

/** Is notified of successful and failed requests, and stores across restarts whether the gateway has ever answered. */
export interface Contact {
  /** Whether the gateway has answered at this address before. If so, a failure means an outage, not a wrong address. */
  readonly isKnown: boolean;
  answered(): void;
  failed(why: string): void;
}

/** The key of a {@link Contact} in the options of an engine. */
export const CONTACT: unique symbol = Symbol('contact');

const RETRY = { firstMs: 200, maxMs: 5_000 };
/** How long to retry a gateway that has never answered, which suggests a wrong address rather than a restart. */
const FIRST_ANSWER_WITHIN_MS = 30_000;
/** A silence this long is reported to the `Contact`, because a request to a hung gateway takes minutes to fail. */
const SILENCE_MS = 10_000;
/** The requests that a healthy gateway may answer late. */
const MAY_TAKE_LONG = /^\/sessions\/|^\/files\/move|\?wait=/;
/**
 * The size limit of a response. It is far above the 4 MiB of an op's result, because a large fleet's list of runners
 * may be bigger.
 */
const MAX_ANSWER_BYTES = 64 * 1024 ** 2;
/** The statuses with which a proxy or gateway reports that it is unavailable, or has stalled. */
const AWAY = new Set([408, 500, 502, 503, 504]);
/** These statuses are not retried, because a proxy that finds a request too large will do so again. */
const TOO_LARGE = new Set([413, 414, 431]);
const NO_ROUTE = new Set([404, 405]);
/** The routes that every gateway has. */
const SPECIFIED = /^(?:POST \/jobs$|(?:GET|DELETE) \/jobs\/|POST \/sessions\/|GET \/runners)/;
const UNKNOWN_CA =
  /self.signed certificate|issuer certificate|verify the first certificate|certificate signature failure/;
const TRUST_ADVICE =
  'name a private CA, such as authority.pem, with --ca-file, as ca_file in the configuration, or for a program in NODE_EXTRA_CA_CERTS; if the gateway has a new CA, a sender must join again';

/** A client of one gateway's API. */
export class GatewayApi {
  readonly #base: string;
  readonly #token: string;
  readonly #contact: Contact | undefined;
  #hasAnswered = false;
  /** The gateway itself has answered, so the address is right. */
  #isConfirmed = false;
  /** When a call last found the gateway unavailable, in Unix milliseconds. */
  awayAt = 0;
  /** Why the latest try failed. Undefined after an answer. */
  outage: string | undefined;

  /** @throws TypeError if `gateway` is no http address */
  constructor(gateway: string, token: string, contact?: Contact) {
    const url = new URL(gateway);
    if (!/^https?:$/.test(url.protocol))
      throw new TypeError(`the gateway's address begins with http, not ${url.protocol}`);
    this.#base = `${url.origin}${url.pathname.replace(/\/$/, '')}/internal/v1`;
    this.#token = token;
    this.#contact = contact;
  }

  /**
   * Sends a request, and retries it while the gateway is unavailable. The returned answer may have an error status.
   * @throws GatewayAway, NotDeployed, Refused, Cancelled
   */
  async call(method: string, path: string, body: Json | undefined, retryOptions: RetryOptions): Promise<Answer> {
    const soon = Date.now() + FIRST_ANSWER_WITHIN_MS;
    let last = 'it does not answer';
    for (let tries = 0; ; tries += 1) {
      const answer = await this.#request(method, path, body, retryOptions.signal);
      if (!(answer instanceof Error)) {
        this.#hasAnswered = true;
        this.outage = undefined;
        const { error } = answer.body;
        if (error === 'internal_api_disabled') throw new NotDeployed(messageOf(answer));
        if (answer.status === 401) {
          const detail = String(error).startsWith('sender_') ? messageOf(answer) : undefined;
          const why = detail === undefined ? '' : `: ${detail}`;
          throw new Refused(`the gateway does not accept the token${why}`, { cause: answer.status, detail });
        }
        if (error === 'wrong_organisation') throw new Refused(messageOf(answer), { cause: answer.status });
        if (!AWAY.has(answer.status)) return answer;
        last = `${answer.status} ${messageOf(answer)}`;
      } else last = String((answer.cause as Error | undefined)?.message ?? answer.message);
      this.awayAt = Date.now();
      this.outage = last;
      if (!this.#hasAnswered && UNKNOWN_CA.test(last)) throw new GatewayAway(`${this.#base}: ${last}; ${TRUST_ADVICE}`);
      this.#contact?.failed(last);
      const rest =
        (this.#hasAnswered || this.#isConfirmed ? retryOptions.until : Math.min(retryOptions.until, soon)) - Date.now();
      if (rest <= 0) throw new GatewayAway(`the gateway at ${this.#base} is unavailable: ${last}`);
      await sleep(Math.min(backoffMs(RETRY, tries), rest), retryOptions.signal);
    }
  }

  /**
   * Makes one try. Once the gateway is known to be at this address, a reply from anything else, such as a proxy, counts
   * as an outage. The exceptions are a reply that the request is too large, and a 404 for an optional route.
   */
  async #request(method: string, path: string, body: Json | undefined, signal?: AbortSignal): Promise<Answer | Error> {
    let reply = await this.#try(method, path, body, signal);
    this.#isConfirmed ||= this.#contact?.isKnown === true;
    if (this.#isConfirmed && isPlainNoRoute(reply) && !SPECIFIED.test(`${method} ${path}`)) {
      // Probe a route that every gateway has, because a gateway without the optional route may send the same plain 404
      // as a proxy that is starting.
      const probe = await this.#try('GET', '/jobs/00000000-0000-0000-0000-000000000000', undefined, signal);
      const isUp = !(probe instanceof Error) && probe.isOwn;
      if (isUp) reply = await this.#try(method, path, body, signal);
      if (isUp && isPlainNoRoute(reply)) return reply;
    }
    if (reply instanceof Error) return reply;
    this.#isConfirmed ||= reply.isOwn;
    // Only a success proves contact, because any server at a mistyped address may send an error in JSON.
    if (reply.isOwn && reply.status < 300) this.#contact?.answered();
    if (reply.isOwn || !this.#isConfirmed || TOO_LARGE.has(reply.status) || AWAY.has(reply.status)) return reply;
    return new Error(`a reply with status ${reply.status} is not the gateway's own`);
  }

  async #try(method: string, path: string, body: Json | undefined, signal?: AbortSignal): Promise<Reply | Error> {
    const contact = MAY_TAKE_LONG.test(path) ? undefined : this.#contact;
    const silence = contact && setInterval(() => contact.failed('it does not answer'), SILENCE_MS);
    try {
      const response = await send(`${this.#base}${path}`, {
        method,
        headers: { authorization: `Bearer ${this.#token}`, 'content-type': 'application/json' },
        ...(body !== undefined && { body: JSON.stringify(body) }),
        ...(signal !== undefined && { signal }),
      });
      return replyOf(response.status, await textOf(response));
    } catch (error) {
      if ((signal?.reason as Error | undefined)?.name === 'TimeoutError') {
        this.outage = 'it does not answer';
        this.#contact?.failed(this.outage);
      }
      throwIfCancelled(signal);
      return error as Error;
    } finally {
      clearInterval(silence);
    }
  }
}

/** Reads the body of a response. @throws Error if it is larger than any valid one */
export async function textOf(response: Response): Promise<string> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const part of response.body ?? []) {
    bytes += part.length;
    if (bytes > MAX_ANSWER_BYTES) throw new Error(`the answer has more than ${MAX_ANSWER_BYTES} bytes`);
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}

/** Returns the gateway's own message, or else a sentence with the status. */
export function messageOf({ status, body }: Answer): string {
  return typeof body['message'] === 'string' ? body['message'] : `the gateway answered ${status}`;
}

/** @throws Cancelled */
export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  await pause(ms, undefined, signal === undefined ? {} : { signal }).catch(() => throwIfCancelled(signal));
}

/** @throws Cancelled with the signal's reason as its cause */
export function throwIfCancelled(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw new Cancelled('the work was cancelled', { cause: signal.reason });
}

function isPlainNoRoute(reply: Reply | Error): boolean {
  return !(reply instanceof Error) && !reply.isOwn && NO_ROUTE.has(reply.status);
}

function replyOf(status: number, text: string): Reply {
  try {
    const parsed: unknown = JSON.parse(text);
    if (typeof parsed === 'object' && parsed !== null)
      return { status, body: parsed as Json, isOwn: status < 300 || 'error' in parsed };
  } catch {
    // The body is not JSON, for example because a proxy has answered with a page.
  }
  const message = `the gateway answered ${status}${explainStoreAnswer(status, text, '')}`;
  return { status, body: { message }, isOwn: text === '' && (status === 202 || status === 204) };
}
