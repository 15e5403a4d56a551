/**
 * Checks the route to a remote server step by step: DNS, the connection, the certificate, and then its protocol. The
 * first failure names the cause.
 */

import { lookup } from 'node:dns/promises';
import { type CheckResult, fail, pass, skip } from '@reelhost/daemon/host/host-check';
import { readCaFile } from '@reelhost/daemon/net/extra-ca';
import { routeTo } from '@reelhost/daemon/net/proxy-choice';
import { connectionFailure, requestGateway } from '../client/connect/gateway-call.js';
import type { UpConfig } from '../config/config.js';
import { planParts } from '../up/plan/plan.js';

const ANSWER_WITHIN_MS = 8_000;

/** The arguments that `up` gives one of its bridges. Empty if it starts none of this name. */
export function flagsOfPart(config: UpConfig | undefined, name: string): readonly string[] {
  const parts = config === undefined ? [] : planParts(config, config.log_level, process.env);
  const args = parts.find((part) => part.name === name)?.args ?? [];
  return args.slice(args.indexOf('bridge') + 1);
}

/** Checks the route to a gateway, and its protocol. `gateway` is undefined if the configuration names none. */
export async function checkGateway(
  gateway: string | undefined,
  caFile: string | undefined,
  bridgeFlags: readonly string[] = [],
): Promise<CheckResult[]> {
  if (gateway === undefined) return [skip('gateway', 'the configuration names no gateway')];
  const url = new URL(new URL(gateway).origin.replace(/^ws/, 'http'));
  let ca: string | undefined;
  try {
    ca = caFile === undefined ? undefined : readCaFile(caFile);
  } catch (error) {
    return [fail('tls', (error as Error).message, 'correct ca_file in the configuration')];
  }
  const { host, proxy } = routeTo(url, process.env);
  const name =
    proxy === undefined
      ? await checkName(host)
      : skip('dns', 'the proxy resolves names; it must refuse object stores with names of your private network');
  if (name.state === 'fail') return [name];
  try {
    const { date } = await requestGateway(url, { method: 'HEAD', trust: { ca }, withinMs: ANSWER_WITHIN_MS });
    const way = proxy === undefined ? '' : ' through the proxy';
    const tls = url.protocol === 'https:' ? 'valid certificate' : 'without TLS';
    return [name, pass('gateway', `${url.host} answers${way} (${tls})`), ...(await checkProtocol(bridgeFlags, date))];
  } catch (error) {
    return [name, connectionFailure(url, error as Error)];
  }
}

function checkName(host: string): Promise<CheckResult> {
  return lookup(host).then(
    ({ address }) => pass('dns', `${host} is ${address}`),
    ({ code }: NodeJS.ErrnoException) =>
      fail('dns', `the name ${host} is not found (${code})`, 'check the spelling of the URL and the name servers'),
  );
}

async function checkProtocol(flags: readonly string[], date: string | undefined): Promise<CheckResult[]> {
  const skewMs = Date.now() - Date.parse(date ?? '');
  // Ignore a failed import, because `checkBroker` reports a missing native module.
  const bridge = await import('@reelhost/bridge/main').catch(() => undefined);
  return bridge?.checkUpstream(flags, Number.isNaN(skewMs) ? null : skewMs) ?? [];
}
