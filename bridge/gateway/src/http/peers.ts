/**
 * Calls the other gateways that share this one's database. Before a call sends the internal token, the other side must
 * prove that it is the expected gateway by signing a challenge with a key from the database, because another program
 * may have taken the port of a stopped gateway.
 */
import { createHmac, randomBytes } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import { isSameSecret } from '../auth/same-secret.js';
import { ReplicaAgent, send } from '../outgoing.js';
import type { Store } from '../store/store.js';
import { type HttpAnswer, json } from './http-answer.js';

/** The route at which a gateway proves its identity. It needs no token, and its query string is the challenge. */
export const PROOF_PATH = '/v1/proof';
const PROOF_HEADER = 'x-reelbolt-proof';

/** Another gateway, as the database knows it. */
export interface Peer {
  readonly instance: string;
  readonly address: string;
}

export class Peers {
  /** The instances that were logged as unreachable and have not been reached since. */
  readonly #unreachable = new Set<string>();
  readonly #agent: ReplicaAgent | undefined;

  constructor(
    private readonly store: Pick<Store, 'instance' | 'tokenKey'>,
    private readonly internalToken: string | undefined,
    private readonly log?: EventLog,
    ownCa?: string,
  ) {
    this.#agent = ownCa === undefined ? undefined : new ReplicaAgent(ownCa);
  }

  /** Answers a challenge with the proof of this gateway's identity. */
  async answer({ url = '' }: IncomingMessage, response: ServerResponse): Promise<HttpAnswer> {
    response.setHeader(PROOF_HEADER, this.#proof(this.store.instance, url.split('?', 2)[1] ?? ''));
    return json(200, {});
  }

  /** Calls the internal API of another gateway. @throws Error when it cannot be reached, or somebody else answers there */
  async call(
    { instance, address }: Peer,
    path: string,
    init: RequestInit & { signal: AbortSignal },
  ): Promise<Response> {
    try {
      await this.#demandProof({ instance, address }, init.signal);
      this.#unreachable.delete(instance);
    } catch (error) {
      if (!init.signal.aborted) this.#logOnce({ instance, address }, error as Error);
      throw error;
    }
    const headers = { ...init.headers, authorization: `Bearer ${this.internalToken ?? ''}` };
    return await send(`${address}/internal/v1${path}`, { ...init, headers, redirect: 'error' }, this.#agent);
  }

  async #demandProof({ instance, address }: Peer, signal: AbortSignal): Promise<void> {
    const question = randomBytes(16).toString('base64url');
    const init: RequestInit = { method: 'HEAD', redirect: 'error', signal };
    const said = await send(`${address}${PROOF_PATH}?${question}`, init, this.#agent);
    if (!isSameSecret(said.headers.get(PROOF_HEADER) ?? '', this.#proof(instance, question))) {
      throw new Error(`${address} is not the gateway ${instance}`);
    }
  }

  #logOnce(peer: Peer, error: Error): void {
    if (this.#unreachable.has(peer.instance)) return;
    this.#unreachable.add(peer.instance);
    // Log the error's cause, because the message of `fetch` itself is only "fetch failed".
    const { message } = error.cause instanceof Error ? error.cause : error;
    this.log?.('warn', 'replica.unreachable', { ...peer, reason: message });
  }

  /**
   * Signs a challenge. Job tokens are signed with the same key, so the prefix `gateway|` ensures that a proof is never
   * valid as a token's signature.
   */
  #proof(instance: string, question: string): string {
    return createHmac('sha256', this.store.tokenKey).update(`gateway|${instance}|${question}`).digest('base64url');
  }
}
