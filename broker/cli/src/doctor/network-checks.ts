/**
 * Checks the way to the gateway step by step: name, connection, certificate, clock. The first failure names the cause.
 * Sends no credential, only a plain HEAD whose answer has a date.
 */
import { lookup } from 'node:dns/promises';
import { readCaFile } from '@reelhost/daemon/extra-ca';
import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host-check';
import { connectionFailure, requestGateway, routeTo } from '../join/gateway-call.js';

const ANSWER_WITHIN_MS = 8_000;
/** The gateway refuses a hello when the clocks differ by more than 120 s. Half of that is a warning. */
const SKEW_REFUSED_SEC = 120;
const SKEW_REMARKABLE_SEC = 30;

/** Runs the steps. @param gateway undefined when the configuration names none */
export async function checkGateway(gateway: string | undefined, caFile: string | undefined): Promise<CheckResult[]> {
  if (gateway === undefined) return [skip('gateway', 'the configuration names no gateway')];
  const url = new URL(new URL(gateway).origin.replace(/^ws/, 'http'));
  let ca: string | undefined;
  try {
    ca = caFile === undefined ? undefined : readCaFile(caFile);
  } catch (error) {
    return [fail('tls', (error as Error).message, 'correct ca_file in the configuration')];
  }
  const { host, proxy } = routeTo(url);
  const name =
    proxy === undefined
      ? await checkName(host)
      : skip('dns', 'the proxy resolves names; it must refuse object stores with names of your private network');
  if (name.state === 'fail') return [name];
  try {
    const { date } = await requestGateway(url, { method: 'HEAD', trust: { ca }, withinMs: ANSWER_WITHIN_MS });
    const way = proxy === undefined ? '' : ' through the proxy';
    const tls = url.protocol === 'https:' ? 'certificate is right' : 'without TLS';
    return [name, pass('gateway', `${url.host} answers${way} (${tls})`), clockResult(date)];
  } catch (error) {
    return [name, connectionFailure(url, error as Error)];
  }
}

function checkName(host: string): Promise<CheckResult> {
  return lookup(host).then(
    ({ address }) => pass('dns', `${host} is ${address}`),
    ({ code }: NodeJS.ErrnoException) =>
      fail('dns', `the name ${host} is not found (${code})`, 'check the spelling of the gateway and the name servers'),
  );
}

function clockResult(date: string | undefined): CheckResult {
  const theirs = Date.parse(date ?? '');
  if (Number.isNaN(theirs)) return skip('clock', 'the answer of the gateway has no date');
  const skewSec = Math.round((Date.now() - theirs) / 1_000);
  const found = `this clock is ${Math.abs(skewSec)} s ${skewSec < 0 ? 'behind' : 'ahead'}`;
  const fix = 'switch on time synchronisation (timedatectl set-ntp true)';
  if (Math.abs(skewSec) > SKEW_REFUSED_SEC) return fail('clock', found, fix);
  if (Math.abs(skewSec) > SKEW_REMARKABLE_SEC) return warn('clock', found, fix);
  return pass('clock', 'right to within a few seconds');
}
