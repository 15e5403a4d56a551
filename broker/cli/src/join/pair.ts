/**
 * Pairs this host with a gateway. The private key signs the request and is not sent. The gateway is not trusted, so its
 * answer is limited in size and validated.
 */
import { isIP } from 'node:net';
import { authorityFingerprint, PAIR_PATH, type PairRequest, pairingText } from '@reelhost/daemon/gateway/pairing';
import { mayAskProxy, mayConnect, ownNetworks } from '@reelhost/daemon/net/store-rule';
import { z } from 'zod';
import { callGateway } from '../client/connect/gateway-call.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type DevicePublicKey, signWithDeviceKey } from '../host/device-key.js';

const text = z.string().min(1).max(1_000);
const Answer = z.object({ deviceId: text, orgId: text, filesAt: text.nullable() });
const Refusal = z.object({ error: text, message: text });

/** The gateway's answer to a successful pairing. */
export interface Paired extends z.infer<typeof Answer> {
  /**
   * Whether the gateway serves files itself, at an address that executors refuse unless the configuration allows it.
   */
  readonly servesFiles: boolean;
}

/** The parts of the request. */
export interface PairOptions {
  readonly code: string;
  readonly name: string;
  readonly key: DevicePublicKey;
  /** An additional CA certificate to trust, in PEM format. */
  readonly ca: string | undefined;
}

/** @param gateway its http or https address @throws CommandError that says what to do */
export async function pair(gateway: URL, { code, name, key, ca }: PairOptions): Promise<Paired> {
  const host = gateway.hostname.replace(/^\[|\]$/g, '').toLowerCase();
  const ts = new Date().toISOString();
  const sig = signWithDeviceKey(key.file, pairingText(code, ts, host));
  const body: PairRequest = { code, publicKey: key.publicKey, name, ts, sig };
  const reply = await callGateway(new URL(PAIR_PATH, gateway), 'POST', { ca }, body);
  const answer = reply.status === 200 ? Answer.safeParse(reply.said).data : undefined;
  if (answer === undefined) throw refusal(gateway, reply.status, reply.said);
  const to = { host, port: Number(gateway.port || 443), isPlainHttp: gateway.protocol === 'http:' };
  const rule = { allowed: [], ownNetworks: ownNetworks() };
  // Behind a proxy, check the host name, because only the proxy knows the address that it resolves to.
  const address = reply.isProxied ? host : reply.address;
  const isOpen = isIP(address) === 0 ? mayAskProxy(to, rule) : mayConnect(address, to, rule);
  return { ...answer, servesFiles: answer.filesAt === gateway.origin && !to.isPlainHttp && !isOpen };
}

/** Builds the error for a reply that refuses the pairing. */
export function refusal({ host }: URL, status: number, said: unknown): CommandError {
  const { error, message } = Refusal.safeParse(said).data ?? {};
  if (message === undefined || error === 'not_found') {
    const advice =
      'compare the address with the line that "reelhost gateway invite" printed; for a ReelBolt platform, leave out the code';
    return new CommandError(ExitCode.notPaired, `${host} takes no invitations (HTTP ${status}): ${advice}`);
  }
  return new CommandError(ExitCode.notPaired, `${host} did not pair this host: ${message}`);
}

/**
 * Fetches a gateway's certificates, and returns the CA certificate with this fingerprint in PEM format. The request
 * carries no data, because the server is not verified yet.
 * @throws CommandError notPaired if no certificate has the fingerprint
 */
export async function findAuthority(gateway: URL, fingerprint: string): Promise<string> {
  const { certificates } = await callGateway(gateway, 'HEAD', { anybody: true });
  const found = certificates.find((each) => authorityFingerprint(each) === fingerprint);
  if (found !== undefined) return found.toString();
  const what = `${gateway.host} is not the gateway that invited you, or the connection is being intercepted`;
  const advice = 'compare the whole line with the one that "reelhost gateway invite" printed';
  throw new CommandError(ExitCode.notPaired, `${what}: ${advice}`);
}
