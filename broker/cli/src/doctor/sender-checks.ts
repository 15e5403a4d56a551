/**
 * Tries each gateway that this host sends work to, with the address, the CA and the token that a job would use. It only
 * reads, and it sends a token only where a job would send it.
 *
 * With a sender's token, every problem fails the check. With any other token, such as the gateway's internal one, only
 * a 401 fails it, and other problems skip it. That is because scripts rely on `doctor` passing while the gateway is
 * unavailable, or while only the host's service can read the token file.
 */

import { readFailureOf, readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import { senderIdOf } from '@reelhost/daemon/gateway/senders';
import { type CheckResult, fail, pass, skip } from '@reelhost/daemon/host/host-check';
import { readCaFile } from '@reelhost/daemon/net/extra-ca';
import { z } from 'zod';
import { connectionFailure, requestGateway } from '../client/connect/gateway-call.js';
import type { UpConfig } from '../config/config.js';
import { HOW_TO_JOIN, joinedGateways, storedCredential } from '../config/sender-credential.js';

const CODE = 'sender';
const ANSWER_WITHIN_MS = 8_000;
/**
 * The path of a job that does not exist, which is requested to test an internal token. Gateways of all versions have
 * this route, and reply `job_not_found` only if the token is valid.
 */
const NO_JOB = '/jobs/00000000-0000-0000-0000-000000000000';
const REJOIN = `if this host is a sender, ${HOW_TO_JOIN}`;
const Identity = z.object({ name: z.string(), orgId: z.string() });
const Refusal = z.object({ error: z.string(), message: z.string().optional() });

interface Access {
  readonly gateway: string;
  readonly tokenFile: string | undefined;
  readonly caFile: string | undefined;
  readonly org?: string | undefined;
}

/** Checks each distinct combination of gateway, token, CA and organisation. `file` is the configuration's path. */
export function checkSenders(config: UpConfig | undefined, file: string): Promise<CheckResult[]> {
  const configured = [...(config?.task ?? []), ...(config?.watch ?? [])].flatMap(
    ({ gateway, token_file: tokenFile, ca_file: caFile, org }): Access[] =>
      gateway === undefined ? [] : [{ gateway, tokenFile, caFile, org }],
  );
  const joined = joinedGateways(file)
    .map((gateway) => ({ gateway, ...storedCredential(file, gateway) }))
    .filter((one) => configured.every(({ tokenFile }) => tokenFile !== one.tokenFile));
  const different = new Map([...configured, ...joined].map((access) => [JSON.stringify(access), access]));
  return Promise.all([...different.values()].map((access) => checkAccess(access, file)));
}

async function checkAccess(access: Access, file: string): Promise<CheckResult> {
  const { gateway, tokenFile = '', caFile } = access;
  let token = '';
  const untried = (message: string, fix: string | null): CheckResult =>
    senderIdOf(token) !== undefined || tokenFile === storedCredential(file, gateway).tokenFile
      ? fail(CODE, message, fix)
      : skip(CODE, `${message}; ${fix}`);
  try {
    token = readSettingsFile(tokenFile).trim();
  } catch (error) {
    // Leave the path out of the message, because the user may have given the token itself as the path.
    return untried(
      `the token for ${gateway} cannot be read (${readFailureOf(error)})`,
      `correct token_file, or ${REJOIN}`,
    );
  }
  if (!/^[ -~]+$/.test(token)) return untried(`${tokenFile} does not hold a token on one line`, REJOIN);
  let ca: string | undefined;
  try {
    ca = caFile === undefined ? undefined : readCaFile(caFile);
  } catch (error) {
    return untried((error as Error).message, `correct ca_file, or ${REJOIN}`);
  }
  const url = new URL(
    `${gateway.replace(/\/$/, '')}/internal/v1${senderIdOf(token) === undefined ? NO_JOB : '/sender'}`,
  );
  try {
    const headers = { authorization: `Bearer ${token}` };
    const reply = await requestGateway(url, { method: 'GET', trust: { ca }, headers, withinMs: ANSWER_WITHIN_MS });
    const result = resultOf(access, reply.status, reply.said);
    return result.state === 'pass' || reply.status === 401 ? result : untried(result.message, result.fix);
  } catch (error) {
    const { code, message, fix } = connectionFailure(url, error as Error);
    if (code === 'tls' && senderIdOf(token) !== undefined)
      return untried(message, `if the gateway has a new CA, ask for a new invitation and join again; ${fix}`);
    return untried(message, fix);
  }
}

function resultOf({ gateway, tokenFile, org }: Access, status: number, said: unknown): CheckResult {
  const sender = status === 200 ? Identity.safeParse(said).data : undefined;
  if (sender !== undefined) {
    const who = `the sender "${sender.name}" of organisation "${sender.orgId}"`;
    if ([undefined, 'default', sender.orgId].includes(org)) return pass(CODE, `${gateway} accepts this host as ${who}`);
    return fail(CODE, `org is "${org}", but this host is ${who} at ${gateway}`, 'remove org from the configuration');
  }
  const { error, message = `HTTP ${status}` } = Refusal.safeParse(said).data ?? {};
  if (error === 'job_not_found') return pass(CODE, `${gateway} accepts the internal token in ${tokenFile}`);
  if (error === 'sender_revoked')
    return fail(
      CODE,
      `${gateway} has revoked the token in ${tokenFile}`,
      `ask for a new invitation, and ${HOW_TO_JOIN}`,
    );
  if (status === 401) {
    const fix = `${REJOIN}; otherwise copy the gateway's internal-token again`;
    return fail(CODE, `${gateway} does not accept the token in ${tokenFile}`, fix);
  }
  if (status === 503) return fail(CODE, `${gateway} cannot check the token: ${message}`, "read the gateway's log");
  return fail(CODE, `${gateway} does not answer as a gateway (HTTP ${status})`, 'check the address');
}
