/**
 * Calls the HTTP routes with which a device pairs with a ReelBolt platform (RFC 8628), checks its approval, and removes
 * itself. The values of an answer are checked here before they reach a terminal, a file or an argv, except for
 * `gatewayUrl`, which `trustOf` checks. No redirect is followed.
 */

import { createHash, randomBytes } from 'node:crypto';
import { PAIR_PATH } from '@reelhost/daemon/gateway/pairing';
import { shellWord } from '@reelhost/protocol/internal';
import { z } from 'zod';
import { connectionFailure, type Reply, requestGateway } from '../client/connect/gateway-call.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type DevicePublicKey, signWithDeviceKey } from '../host/device-key.js';
import { formatDuration } from '../terminal/amounts.js';
import { version } from '../version.js';

/** A platform's origin, and an additional CA certificate to trust, in PEM format. */
export interface Platform {
  readonly url: URL;
  readonly ca: string | undefined;
}

/** An open request to pair. `deviceCode` is a secret; `expiresAt` is in unix milliseconds. */
export const Grant = z.object({
  deviceCode: z.string(),
  userCode: z.string(),
  link: z.string(),
  expiresAt: z.number(),
  intervalMs: z.number(),
});
export type Grant = z.infer<typeof Grant>;

const Id = z.string().regex(/^\w[\w.:-]{0,199}$/);

/**
 * A platform's approval of a pairing request, which it delivers only once. `gatewayUrl` is not validated, and is empty
 * if the platform's operator has configured no gateway.
 */
export const Approval = z.object({
  deviceId: Id,
  organizationId: Id.catch('unknown'),
  gatewayUrl: z.string().catch(''),
});
export type Approval = z.infer<typeof Approval>;

/**
 * The result of asking the platform once whether the pairing request has been decided. `failed` means that the poll got
 * no usable answer, so the pairing request may still be pending.
 */
export type Polled =
  | { readonly kind: 'approved'; readonly approval: Approval }
  | { readonly kind: 'pending' }
  /** `why` is set for HTTP 429, a rate limit that does not reveal whether the pairing request has been decided. */
  | { readonly kind: 'slowDown'; readonly why?: string }
  | { readonly kind: 'denied' | 'expired' }
  | { readonly kind: 'failed' | 'refused'; readonly why: string };

/** What became of a device that asked for its removal. */
export type Removal = 'removed' | 'already_removed' | 'not_supported';

const ANSWER_WITHIN_MS = 20_000;
const DEFAULT_INTERVAL_SEC = 5;
const MAX_INTERVAL_SEC = 60;
const DEFAULT_LIFETIME_SEC = 600;
const MAX_LIFETIME_SEC = 3_600;
/** A platform refuses a signature whose timestamp is off by more than this. */
const MAX_SKEW_MS = 120_000;
const DEVICE_PATH = '/api/v1/device/me';

const Started = z.object({
  deviceCode: z.string().min(1).max(1_000),
  userCode: z.string().regex(/^\w[\w -]{0,39}$/),
  verificationUri: z.string().min(1).max(1_000),
  expiresIn: z.number().positive().catch(DEFAULT_LIFETIME_SEC),
  interval: z.number().positive().catch(DEFAULT_INTERVAL_SEC),
});
const Refusal = z.object({ error: z.string().regex(/^[\w ]{1,60}$/) });

/**
 * Sends the platform a new pairing request.
 * @returns the open request, or `paired` if a device has this key already
 * @throws CommandError that says what to do
 */
export async function startPairing(
  platform: Platform,
  key: Pick<DevicePublicKey, 'publicKey'>,
  name: string,
): Promise<Grant | 'paired'> {
  const arch = process.arch === 'x64' ? 'amd64' : process.arch;
  // Convert the key to standard base64, because the platform refuses base64url.
  const publicKey = Buffer.from(key.publicKey, 'base64url').toString('base64');
  const body = { publicKey, name, os: process.platform, arch, version: `reelhost ${version}` };
  const reply = await call(platform, 'POST', '/api/v1/runners/pair/start', { body }).catch((cause: Error) => {
    throw unreachable(platform, cause, 'To join a reelhost gateway, add the code of its invitation');
  });
  if (errorOf(reply) === 'already_paired') return 'paired';
  const started = reply.status === 200 ? Started.safeParse(reply.said).data : undefined;
  const link = started && linkOf(platform, started);
  if (started === undefined || link === undefined) throw await whyNotStarted(platform, reply, arch);
  return {
    deviceCode: started.deviceCode,
    userCode: started.userCode,
    link,
    expiresAt: Date.now() + Math.min(started.expiresIn, MAX_LIFETIME_SEC) * 1_000,
    intervalMs: Math.min(Math.max(started.interval, 1), MAX_INTERVAL_SEC) * 1_000,
  };
}

/**
 * Builds the approval link. A platform without a public address sends only a path, which is resolved against its URL.
 */
function linkOf({ url }: Platform, { verificationUri, userCode }: z.infer<typeof Started>): string | undefined {
  const link = URL.canParse(verificationUri, url.origin) ? new URL(verificationUri, url) : undefined;
  if (link === undefined || !/^https?:$/.test(link.protocol) || link.username + link.password !== '') return undefined;
  link.search += `${link.search === '' ? '' : '&'}code=${encodeURIComponent(userCode)}`;
  return link.href;
}

async function whyNotStarted(platform: Platform, reply: Reply, arch: string): Promise<CommandError> {
  const { host, origin } = platform.url;
  if (reply.status === 429) {
    return new CommandError(
      ExitCode.tryAgain,
      `${host} has had too many requests to pair from this address: try again in an hour`,
    );
  }
  if (reply.status >= 500)
    return new CommandError(ExitCode.tryAgain, `${host} failed (${describe(reply)}): try again later`);
  if (errorOf(reply) === 'unsupported_platform') {
    const advice = 'use a host with Linux on amd64 or arm64';
    return new CommandError(ExitCode.notPaired, `${host} does not pair ${process.platform} on ${arch}: ${advice}`);
  }
  const { location = '' } = reply;
  if (reply.status >= 300 && reply.status < 400 && URL.canParse(location)) {
    const other = new URL(location).origin;
    if (other.startsWith('https:') && other !== origin) {
      return new CommandError(
        ExitCode.notPaired,
        `${host} redirects to ${other}. If that is your platform: reelhost join ${shellWord(other)}`,
      );
    }
  }
  if (reply.status === 400 && errorOf(reply) !== undefined) {
    return new CommandError(ExitCode.notPaired, `${host} refused to pair this host (${describe(reply)})`);
  }
  if (reply.status === 404 && (await isOwnGateway(platform))) {
    const advice = `run "reelhost gateway invite" there, then: reelhost join ${shellWord(origin)} CODE`;
    return new CommandError(ExitCode.usage, `${host} is a reelhost gateway and needs a code: ${advice}`);
  }
  const advice = "give the address of ReelBolt's dashboard, not that of its gateway; a reelhost gateway needs a code";
  return new CommandError(
    ExitCode.notPaired,
    `${host} does not answer like a ReelBolt platform (${describe(reply)}): ${advice}`,
  );
}

async function isOwnGateway(platform: Platform): Promise<boolean> {
  const reply = await call(platform, 'GET', PAIR_PATH, {}).catch(() => undefined);
  return reply !== undefined && errorOf(reply) === 'method_not_allowed';
}

/** Asks once whether the request has been decided. Never rejects. */
export async function pollPairing(platform: Platform, { deviceCode }: Grant): Promise<Polled> {
  let reply: Reply;
  try {
    reply = await call(platform, 'POST', '/api/v1/runners/pair/poll', { body: { deviceCode } });
  } catch (cause) {
    return { kind: 'failed', why: connectionFailure(platform.url, cause as Error).message };
  }
  const why = `${platform.url.host} answered ${describe(reply).replaceAll(deviceCode, '…')}`;
  if (reply.status >= 500 || (reply.status === 200 && reply.said === undefined)) return { kind: 'failed', why };
  if (reply.status === 200) {
    const approval = Approval.safeParse(reply.said).data;
    return approval === undefined
      ? { kind: 'refused', why: `${why} without a valid device id` }
      : { kind: 'approved', approval };
  }
  const error = errorOf(reply);
  if (error === 'authorization_pending') return { kind: 'pending' };
  if (reply.status === 429) return { kind: 'slowDown', why };
  if (error === 'slow_down') return { kind: 'slowDown' };
  if (error === 'access_denied') return { kind: 'denied' };
  return error === 'expired_token' ? { kind: 'expired' } : { kind: 'refused', why };
}

/**
 * Updates the gateway's address in a stored approval. It requests a token and discards it, because no other route of
 * the platform returns that address again.
 * @returns undefined if the device was removed, and the unchanged approval if the platform gives no address
 */
export async function refreshApproval(
  platform: Platform,
  keyFile: string,
  approval: Approval,
): Promise<Approval | undefined> {
  const { deviceId } = approval;
  const { ts, nonce } = freshness();
  const body = { deviceId, ts, nonce, sig: signWithDeviceKey(keyFile, `${deviceId}|${ts}|${nonce}`) };
  const reply = await call(platform, 'POST', '/api/v1/runners/token', { body }).catch(() => undefined);
  if (reply?.status === 401 && errorOf(reply) === 'invalid_device') return undefined;
  const said = reply?.status === 200 ? Approval.pick({ gatewayUrl: true }).safeParse(reply.said).data : undefined;
  return { ...approval, gatewayUrl: said?.gatewayUrl || approval.gatewayUrl };
}

/**
 * Asks the platform to remove this device.
 * @throws CommandError if the device may still be paired and a retry could help
 */
export async function removeDevice(platform: Platform, keyFile: string, deviceId: string): Promise<Removal> {
  const { ts, nonce } = freshness();
  const emptyBody = createHash('sha256').digest('hex');
  const signed = ['reelbolt-device-request-v1', deviceId, ts, nonce, 'DELETE', DEVICE_PATH, emptyBody].join('|');
  const headers = {
    'X-ReelBolt-Device': deviceId,
    'X-ReelBolt-Timestamp': ts,
    'X-ReelBolt-Nonce': nonce,
    'X-ReelBolt-Signature': signWithDeviceKey(keyFile, signed),
  };
  const reply = await call(platform, 'DELETE', DEVICE_PATH, { headers }).catch((cause: Error) => {
    throw unreachable(platform, cause);
  });
  const { host } = platform.url;
  if (reply.status >= 200 && reply.status < 300) return 'removed';
  if (reply.status === 404 || reply.status === 405) return 'not_supported';
  if (reply.status !== 401) throw new CommandError(ExitCode.tryAgain, `${host} answered ${describe(reply)}`);
  // The platform answers 401 both for a removed device and for a wrong clock, so compare the clocks to tell which.
  const skewMs = Math.abs(Date.parse(reply.date ?? '') - Date.parse(ts));
  if (!(skewMs >= MAX_SKEW_MS)) return 'already_removed';
  const what = `the clock of this host is off by ${formatDuration(skewMs)}`;
  throw new CommandError(ExitCode.tryAgain, `${host} refused the request, because ${what}: set it`);
}

function freshness(): { ts: string; nonce: string } {
  return { ts: new Date().toISOString().replace(/\.\d+Z$/, 'Z'), nonce: randomBytes(16).toString('base64url') };
}

function call(
  { url, ca }: Platform,
  method: string,
  path: string,
  content: { body?: object; headers?: Record<string, string> },
): Promise<Reply> {
  return requestGateway(new URL(path, url), { method, trust: { ca }, withinMs: ANSWER_WITHIN_MS, ...content });
}

function unreachable({ url }: Platform, cause: Error, hint?: string): CommandError {
  const { message, fix } = connectionFailure(url, cause);
  return new CommandError(ExitCode.gatewayUnreachable, `${message}: ${fix}${hint ? `. ${hint}` : ''}`, { cause });
}

function errorOf({ said }: Reply): string | undefined {
  return Refusal.safeParse(said).data?.error;
}

function describe(reply: Reply): string {
  const error = errorOf(reply);
  return `HTTP ${reply.status}${error === undefined ? '' : ` ${error}`}`;
}
