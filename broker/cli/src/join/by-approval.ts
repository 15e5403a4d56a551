/** Pairs with a ReelBolt platform for `reelhost join URL`. The platform's user approves the host in the dashboard. */
import { shellWord } from '@reelhost/protocol/internal';
import type { HostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { refuseUsedConfig } from '../setup/config-file.js';
import { ask, canAsk } from '../setup/question.js';
import { gatewayEntry } from '../setup/setup.js';
import { printNotice } from '../terminal/terminal.js';
import { obtainApproval } from './approval.js';
import { namesGateway, trustOf } from './gateway-trust.js';
import {
  configuredBridge,
  type Joined,
  type JoinRequest,
  type PlatformDevice,
  platformDeviceOf,
  readAuthority,
} from './joining.js';
import { readRecords } from './pairing-record.js';
import type { Approval } from './platform-api.js';

const MAX_NAME_BYTES = 200;

/** @throws CommandError that says what to do */
export async function joinByApproval(request: JoinRequest): Promise<Joined> {
  const { places, url, replace, say } = request;
  const { config } = places;
  const name = request.name.trim();
  if (name === '' || Buffer.byteLength(name) > MAX_NAME_BYTES) {
    throw new CommandError(ExitCode.usage, `--name must have 1 to ${MAX_NAME_BYTES} bytes`);
  }
  const known = await deviceOf(places, url, replace);
  if (known === undefined) await refuseUsedConfig(places, true, replace);
  const stored = readRecords(config).find(({ platform }) => platform === url.origin);
  const caFile = request.caFile ?? stored?.caFile ?? known?.caFile;
  const platform = { url, ca: readAuthority(caFile) };

  const { key, device } = await obtainApproval({ platform, name, config, caFile, say }, stored, known);
  const approval = 'organizationId' in device ? device : undefined;
  if (approval !== undefined) await requireTrust(url, approval, [request.allowGateway, known?.gatewayUrl]);
  say(approval === undefined ? `${url.host} has paired this host already.` : `${url.host} has paired this host.`);
  const entry = { ...gatewayEntry(device.gatewayUrl, device.deviceId, key, caFile), platform_url: url.origin };
  const isSame =
    known?.deviceId === device.deviceId && known.gatewayUrl === device.gatewayUrl && known.caFile === caFile;
  return {
    deviceId: device.deviceId,
    orgId: approval?.organizationId ?? null,
    gateway: new URL(device.gatewayUrl),
    platform: url.origin,
    entry: isSame && !replace ? undefined : entry,
    storeAdvice: request.stores.length > 0 ? undefined : storeAdvice(url),
  };
}

/** Returns the device that is configured for this platform, if any. With `--replace`, a broken file is ignored. */
async function deviceOf(places: HostPaths, url: URL, replace: boolean): Promise<PlatformDevice | undefined> {
  const bridge = await configuredBridge(places).catch((error: unknown) =>
    replace ? undefined : Promise.reject(error),
  );
  const device = bridge && platformDeviceOf(bridge);
  return device?.platform === url.origin ? device : undefined;
}

/** @param allowed the gateways to which the owner has consented */
async function requireTrust(
  platform: URL,
  { gatewayUrl }: Approval,
  allowed: readonly (string | undefined)[],
): Promise<void> {
  const trust = trustOf(platform, gatewayUrl);
  const leave = 'To unpair instead: reelhost leave';
  if (trust.kind === 'unusable') {
    const advice =
      'Its operator must set RUNNER_GATEWAY_URL to a wss:// address. Then run the command again; the approval is kept';
    throw new CommandError(
      ExitCode.notPaired,
      `${platform.host} has approved this host, but names ${trust.why}. ${advice}. ${leave}`,
    );
  }
  if (trust.kind === 'own' || allowed.some((text) => text !== undefined && namesGateway(text, trust.url))) return;
  const what = `${platform.host} names the gateway ${trust.url.host}, which is outside its domain`;
  if (canAsk()) {
    printNotice(`${what}. That gateway would send this host its jobs.`);
    if (/^y(?:es)?$/i.test(await ask('Connect to it? [y/N] '))) return;
  }
  const advice = `If you trust it, run the command again with --allow-gateway ${shellWord(trust.url.hostname)}; the approval is kept`;
  throw new CommandError(ExitCode.notPaired, `${what}. ${advice}. ${leave}`);
}

/** Returns general advice about `allow_stores`, because a platform does not say where its object store is. */
function storeAdvice({ origin }: URL): string {
  const what =
    "If the platform's object store has a private address or plain http, jobs fail until it is in allow_stores";
  return `${what}:\n  reelhost join ${shellWord(origin)} --allow-store http://minio.lan:9000`;
}
