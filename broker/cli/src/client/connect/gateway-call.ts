/**
 * Sends one HTTP request to a gateway, for `join`, `leave` and `doctor`. The request uses the same proxy and the same
 * certificate authorities as the bridge.
 */
import { X509Certificate } from 'node:crypto';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { type DetailedPeerCertificate, TLSSocket } from 'node:tls';
import { type CheckResult, fail } from '@reelhost/daemon/host/host-check';
import { trusting } from '@reelhost/daemon/net/extra-ca';
import { DIAL_OPTIONS } from '@reelhost/daemon/net/network-limits';
import { routeTo } from '@reelhost/daemon/net/proxy-choice';
import { TunnelAgent, TunnelRefused } from '@reelhost/daemon/net/tunnel';
import { USER_AGENT } from '@reelhost/daemon/user-agent';
import { CommandError, ExitCode } from '../../exit-codes.js';

const ANSWER_WITHIN_MS = 20_000;
const MAX_ANSWER_CHARS = 65_536;
/** No real certificate chain is longer than this. */
const MAX_CERTIFICATES = 10;

/** The HTTP response, with facts about its connection. */
export interface Reply {
  readonly status: number;
  /** The parsed body, or undefined if the body is not JSON. */
  readonly said: unknown;
  /** The address at the other end: that of the gateway, or of the proxy. */
  readonly address: string;
  readonly date: string | undefined;
  /** The target of a redirect. Redirects are not followed. */
  readonly location: string | undefined;
  readonly isProxied: boolean;
  readonly certificates: readonly X509Certificate[];
}

/** Which server certificates are accepted. */
export interface Trust {
  /** An additional certificate authority, in PEM format. */
  readonly ca?: string | undefined;
  /** Accepts any certificate. Such a request must carry no data, because the server is not verified. */
  readonly anybody?: boolean;
}

/** One request. `body` is sent as JSON. */
interface Call {
  readonly method: string;
  readonly trust: Trust;
  readonly body?: object | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly withinMs: number;
}

/** Sends a request with the default timeout. @throws CommandError gatewayUnreachable, with a hint */
export async function callGateway(url: URL, method: string, trust: Trust, body?: object): Promise<Reply> {
  try {
    return await requestGateway(url, { method, trust, body, withinMs: ANSWER_WITHIN_MS });
  } catch (cause) {
    const { message, fix } = connectionFailure(url, cause as Error);
    const again = 'Then run the same command again: an invitation can be tried until it expires';
    throw new CommandError(ExitCode.gatewayUnreachable, `${message}: ${fix}. ${again}.`, { cause });
  }
}

/** Sends a request. If it rejects, {@link connectionFailure} can explain the error. */
export function requestGateway(url: URL, { method, trust, body, headers, withinMs }: Call): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const { proxy } = routeTo(url, process.env);
    // The timeout signal covers the whole request, including a slow response and the wait for a silent proxy.
    const signal = AbortSignal.timeout(withinMs);
    signal.addEventListener('abort', () => reject(new Error('no answer')));
    const tls = { ...DIAL_OPTIONS, ...trusting(trust.ca) };
    const options: RequestOptions = {
      ...tls,
      signal,
      method,
      headers: { ...USER_AGENT, 'content-type': 'application/json', ...headers },
      agent: proxy !== undefined && new TunnelAgent(proxy, tls, { userAgent: USER_AGENT['user-agent'], signal }),
      ...(trust.anybody === true && { rejectUnauthorized: false }),
    };
    const call = (url.protocol === 'http:' ? httpRequest : httpsRequest)(url, options, (response) => {
      receive(response, proxy !== undefined).then(resolve, reject);
    });
    call.on('error', reject).end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/** Explains why a gateway cannot be reached, and what to do about it. */
export function connectionFailure(url: URL, error: NodeJS.ErrnoException): CheckResult {
  const { code = '' } = error;
  if (/CERT|SIGNATURE|SELF_SIGNED|ALTNAME|ERR_TLS/.test(code)) {
    return fail(
      'tls',
      `the certificate of ${url.host} is not trusted (${code})`,
      'for a private CA, pass its certificate with --ca-file (ca_file in the configuration); otherwise check the clock',
    );
  }
  const reason = error instanceof TunnelRefused ? `the proxy refused with HTTP ${error.status}` : code || error.message;
  return fail(
    'gateway',
    `${url.host} cannot be reached (${reason})`,
    'check firewall, proxy (HTTPS_PROXY) and address',
  );
}

async function receive(response: IncomingMessage, isProxied: boolean): Promise<Reply> {
  const { socket, statusCode: status = 0 } = response;
  const address = socket.remoteAddress ?? '';
  const certificates = socket instanceof TLSSocket ? chainOf(socket.getPeerCertificate(true)) : [];
  let text = '';
  for await (const chunk of response.setEncoding('utf8') as AsyncIterable<string>) {
    text += chunk;
    if (text.length > MAX_ANSWER_CHARS) throw new Error('the answer is too large');
  }
  let said: unknown;
  try {
    said = JSON.parse(text);
  } catch {
    // The body is not JSON, as when a proxy answers in the gateway's place.
  }
  const { date, location } = response.headers;
  return { status, said, address, date, location, isProxied, certificates };
}

/** Lists the server's certificate chain, from its own certificate to the root, which is its own issuer. */
function chainOf(first: DetailedPeerCertificate): X509Certificate[] {
  const chain: X509Certificate[] = [];
  let next: DetailedPeerCertificate | undefined = first;
  while (next?.raw !== undefined && chain.length < MAX_CERTIFICATES) {
    chain.push(new X509Certificate(next.raw));
    next = next.issuerCertificate === next ? undefined : next.issuerCertificate;
  }
  return chain;
}
