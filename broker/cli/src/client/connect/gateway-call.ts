/**
 * One HTTP request to a gateway, for `join`, `leave` and `doctor`. It takes the same way as the bridge: the same proxy and the
 * same authorities.
 */
import { X509Certificate } from 'node:crypto';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { type DetailedPeerCertificate, TLSSocket } from 'node:tls';
import { trusting } from '@reelhost/daemon/extra-ca';
import { type CheckResult, fail } from '@reelhost/daemon/host-check';
import { USER_AGENT } from '@reelhost/daemon/internal';
import { DIAL_OPTIONS } from '@reelhost/daemon/internal/network-limits';
import { proxyFor, verifiedAs } from '@reelhost/daemon/proxy-choice';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { CommandError, ExitCode } from '../../exit-codes.js';

const ANSWER_WITHIN_MS = 20_000;
const MAX_ANSWER_CHARS = 65_536;
/** Longer chains are nonsense. */
const MOST_CERTIFICATES = 10;

/** What came back. */
export interface Reply {
  readonly status: number;
  /** Parsed JSON, or undefined if it was none. */
  readonly said: unknown;
  /** The address at the other end: that of the gateway, or of the proxy. */
  readonly address: string;
  readonly date: string | undefined;
  /** Where a redirect points. It is not followed. */
  readonly location: string | undefined;
  readonly isProxied: boolean;
  readonly certificates: readonly X509Certificate[];
}

/** How far the other end is trusted. */
export interface Trust {
  /** A further authority, PEM. */
  readonly ca?: string | undefined;
  /** Accepts any certificate. Send nothing then. */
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

/** @throws CommandError gatewayUnreachable, with the cure */
export async function callGateway(url: URL, method: string, trust: Trust, body?: object): Promise<Reply> {
  try {
    return await requestGateway(url, { method, trust, body, withinMs: ANSWER_WITHIN_MS });
  } catch (cause) {
    const { message, fix } = connectionFailure(url, cause as Error);
    const again = 'Then run the same command again: an invitation can be tried until it expires';
    throw new CommandError(ExitCode.gatewayUnreachable, `${message}: ${fix}. ${again}.`, { cause });
  }
}

/** The host of an http or https URL without brackets, and the proxy that leads there. */
export function routeTo(url: URL): { host: string; proxy: string | undefined } {
  const host = url.hostname.replace(/^\[|\]$/g, '');
  return { host, proxy: url.protocol === 'http:' ? undefined : proxyFor(host, Number(url.port || 443), process.env) };
}

/** Rejects with an error for {@link connectionFailure}. */
export function requestGateway(url: URL, { method, trust, body, headers, withinMs }: Call): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const { host, proxy } = routeTo(url);
    // Also ends an answer that comes in drops, and the wait for a silent proxy.
    const shared = {
      ...DIAL_OPTIONS,
      signal: AbortSignal.timeout(withinMs),
      headers: USER_AGENT,
      ...trusting(trust.ca),
    };
    shared.signal.addEventListener('abort', () => reject(new Error('no answer')));
    const options: RequestOptions = {
      ...shared,
      method,
      headers: { ...USER_AGENT, 'content-type': 'application/json', ...headers },
      ...(proxy === undefined ? { agent: false } : { agent: new HttpsProxyAgent(proxy, shared), ...verifiedAs(host) }),
      ...(trust.anybody === true && { rejectUnauthorized: false }),
    };
    const call = (url.protocol === 'http:' ? httpRequest : httpsRequest)(url, options, (response) => {
      receive(response, proxy !== undefined).then(resolve, reject);
    });
    // The agent would present the proxy's refusal as the gateway's reply.
    call.once('proxyConnect', ({ statusCode }: { statusCode: number }) => {
      if (statusCode !== 200) reject(new Error(`the proxy refused with HTTP ${statusCode}`));
    });
    call.on('error', reject).end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/** Why a gateway cannot be reached, and the cure. */
export function connectionFailure(url: URL, error: NodeJS.ErrnoException): CheckResult {
  const { code = '' } = error;
  if (/CERT|SIGNATURE|SELF_SIGNED|ALTNAME|ERR_TLS/.test(code)) {
    return fail(
      'tls',
      `the certificate of ${url.host} is not trusted (${code})`,
      'for a private CA, pass its certificate with --ca-file (ca_file in the configuration); otherwise check the clock',
    );
  }
  return fail(
    'gateway',
    `${url.host} cannot be reached (${code === '' ? error.message : code})`,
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
    // Somebody else answers there, such as a proxy.
  }
  const { date, location } = response.headers;
  return { status, said, address, date, location, isProxied, certificates };
}

/** The certificates that the other end sent, from its own to that of its authority, which names itself. */
function chainOf(first: DetailedPeerCertificate): X509Certificate[] {
  const chain: X509Certificate[] = [];
  let next: DetailedPeerCertificate | undefined = first;
  while (next?.raw !== undefined && chain.length < MOST_CERTIFICATES) {
    chain.push(new X509Certificate(next.raw));
    next = next.issuerCertificate === next ? undefined : next.issuerCertificate;
  }
  return chain;
}
