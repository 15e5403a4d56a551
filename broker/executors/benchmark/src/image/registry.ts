/**
 * Downloads content by digest from the registries that the owner allows. A job's pull token is sent only to the job's
 * registry, not to other hosts that it redirects to. No error quotes a response, because a registry may echo the token.
 */

import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import type { BenchmarkImage } from '@reelhost/daemon/tasks/benchmark';
import { shellWord } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import { asTransferError } from '@reelhost/session-ops/transfer/transfer-error';
import { createTransport, type Transport } from '@reelhost/session-ops/transfer/transport';

const MAX_REDIRECTS = 5;
const LOOPBACK_NAMES = ['localhost', '127.0.0.1', '[::1]'];
const ACCEPT = [
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.docker.distribution.manifest.v2+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  '*/*',
].join(', ');
const REFUSALS: Readonly<Record<number, string>> = {
  401: 'the pull token is missing, wrong or expired; submit the job again',
  403: 'the pull token is not valid for this repository',
  404: 'it does not have the image; push it again',
};

export interface Repository {
  /**
   * Streams content, and checks its digest only after the last chunk.
   * @throws TaskError `pull_refused` for a status from 400 to 499, `pull_failed`, `not_allowed`
   */
  fetch(kind: 'manifests' | 'blobs', digest: string, maxBytes: number): AsyncIterable<Buffer>;
}

export class Registries {
  readonly #origins: readonly string[];
  readonly #transport: Transport;

  constructor(allowed: readonly URL[], ca: string | undefined) {
    // Allowing one loopback name allows them all, because a Bencher server on 127.0.0.1 gives `localhost` as its
    // registry's address by default.
    this.#origins = allowed.flatMap(({ origin, hostname }) =>
      LOOPBACK_NAMES.includes(hostname) ? LOOPBACK_NAMES.map((name) => origin.replace(hostname, name)) : origin,
    );
    this.#transport = createTransport({
      allowStores: this.#origins.map(parseStoreEntry),
      ...(ca !== undefined && { ca }),
    });
  }

  /** Returns a reader for the image's repository, without sending a request. @throws TaskError `not_allowed` */
  open({ registry, repository, token }: BenchmarkImage, signal: AbortSignal): Repository {
    const origin = this.allowedOrigin(new URL(registry));
    return {
      fetch: (kind, digest, maxBytes) => {
        const url = new URL(`/v2/${repository}/${kind}/${digest}`, origin);
        return verified(() => this.#get(url, token, signal), url, digest, maxBytes);
      },
    };
  }

  close(): void {
    this.#transport.close();
  }

  /** Returns the URL's origin if the owner has allowed it. @throws TaskError `not_allowed` */
  allowedOrigin({ origin }: URL): string {
    if (this.#origins.includes(origin)) return origin;
    throw new TaskError(
      'not_allowed',
      `the image is at ${origin}; the owner of this host can allow that with --allow-registry ${shellWord(origin)}`,
    );
  }

  async #get(first: URL, token: string | undefined, signal: AbortSignal): Promise<IncomingMessage> {
    for (let url = first, redirects = 0; ; redirects += 1) {
      const isHome = this.allowedOrigin(url) === first.origin;
      const headers = { accept: ACCEPT, ...(isHome && token !== undefined && { authorization: `Bearer ${token}` }) };
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        this.#transport.request(url, { headers, signal }).on('response', resolve).on('error', reject).end();
      });
      const status = response.statusCode ?? 0;
      if (status === 200) return response;
      response.destroy();
      const { location } = response.headers;
      if (status < 300 || status >= 400 || location === undefined || redirects === MAX_REDIRECTS) {
        const message = [`the registry ${url.host} answered ${status}`, REFUSALS[status] ?? []].flat().join(': ');
        const code = status >= 400 && status < 500 ? 'pull_refused' : 'pull_failed';
        throw new TaskError(code, message, { retryable: status >= 500 || status === 429 || status === 408 });
      }
      url = new URL(location, url);
    }
  }
}

async function* verified(
  get: () => Promise<IncomingMessage>,
  url: URL,
  digest: string,
  maxBytes: number,
): AsyncGenerator<Buffer> {
  const [algorithm = '', expected] = digest.split(':');
  const hash = createHash(algorithm);
  let bytes = 0;
  try {
    for await (const chunk of (await get()) as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > maxBytes)
        throw new TaskError('pull_failed', `the registry sent more than ${maxBytes} bytes for ${digest}`);
      hash.update(chunk);
      yield chunk;
    }
  } catch (cause) {
    if (cause instanceof TaskError) throw cause;
    const { message, again, detail } = asTransferError(cause, url);
    // The owner has allowed this origin, so `address_not_allowed` can only mean that its host name did not resolve.
    const reason = detail === 'address_not_allowed' ? `${url.hostname} was not found` : message;
    throw new TaskError('pull_failed', `the image could not be pulled: ${reason}`, { retryable: again, cause });
  }
  if (hash.digest('hex') !== expected)
    throw new TaskError('pull_failed', `what the registry sent does not match ${digest}`);
}
