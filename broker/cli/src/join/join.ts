/**
 * Implements `reelhost join`, which pairs, checks the host, writes the configuration and starts the host. With a code
 * it pairs with a reelhost gateway, and otherwise with a ReelBolt platform. Every step may be repeated. A sender's code
 * only stores a token.
 */
import { hostname } from 'node:os';
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { refuseOldHost } from '../client/health/broker-status.js';
import { patienceOf } from '../client/host/patience.js';
import { askUp } from '../client/host/requests.js';
import { readBridgeStatus } from '../client/state-dir/bridge-status.js';
import { isUpAlive, readUpStatus } from '../client/state-dir/status-file.js';
import { readConfig } from '../config/config.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { expandHome, hostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { runningUp } from '../host/running-up.js';
import { installService } from '../service/service.js';
import { writeConfig } from '../setup/config-file.js';
import { checkComputer, printReadiness } from '../setup/setup.js';
import { type ColorFlag, print, printJson, printNotice } from '../terminal/terminal.js';
import { up } from '../up/up.js';
import { joinAsSender, senderInvitation } from './as-sender.js';
import { joinByApproval } from './by-approval.js';
import { joinByInvitation } from './by-invitation.js';
import { configuredBridge, type Joined, type JoinRequest } from './joining.js';
import { removeRecord } from './pairing-record.js';

/** The options of `join`. */
export interface JoinOptions {
  readonly name?: string;
  readonly caFile?: string;
  readonly allowStore?: readonly string[];
  readonly allowGateway?: string;
  readonly config?: string;
  readonly replace?: boolean;
  readonly service?: boolean;
  readonly start: boolean;
  readonly json?: boolean;
  readonly color: ColorFlag;
}

/** @param words the code of an invitation; none for a platform */
export async function joinGateway(address: string, words: readonly string[], options: JoinOptions): Promise<number> {
  const isInvited = words.length > 0;
  const request: JoinRequest = {
    places: hostPaths(options),
    url: readAddress(address, isInvited),
    name: options.name ?? hostname(),
    caFile: options.caFile === undefined ? undefined : expandHome(options.caFile),
    stores: (options.allowStore ?? []).map(readStore),
    allowGateway: options.allowGateway,
    replace: options.replace === true,
    say: options.json === true ? printNotice : print,
  };
  const asSender = isInvited ? await senderInvitation(request, words) : undefined;
  if (asSender !== undefined) return await joinAsSender(request, asSender, options);
  const { places, replace, say } = request;
  const { config } = places;
  const joined = isInvited ? await joinByInvitation(request, words) : await joinByApproval(request);
  const { deviceId, orgId, gateway, platform, localStore } = joined;
  const isChanged = await writeConfig(places, { gateway: joined.entry, stores: request.stores, localStore, replace });
  const bridge = await configuredBridge(places);
  const results = await checkComputer(places, bridge?.insecure_dev !== true, replace);
  const faults = results.filter(({ state }) => state === 'fail');
  await printReadiness(places, results, options);
  if (platform !== null) removeRecord(config, platform);
  say(isChanged ? `Wrote ${config}.` : `${config} is unchanged.`);
  if (localStore !== undefined) say(`Jobs may use the gateway's store at ${localStore}, which is in allow_stores.`);
  const keyFile = bridge?.device_key ?? null;
  if (keyFile !== null) say(`This host's private key is ${keyFile}. Keep it secret.`);
  if (joined.storeAdvice !== undefined) printNotice(joined.storeAdvice);

  const next = faults.length > 0 ? 'reelhost doctor' : 'reelhost up';
  if (options.json === true) {
    printJson({
      schema: 'reelhost.join/1',
      gateway: platform === null ? gateway.origin : gateway.href,
      /** The address of the ReelBolt platform. Null for a reelhost gateway. */
      platform,
      deviceId,
      /** The organisation whose jobs the host runs. Null if the server did not say. */
      orgId,
      config,
      /** The host's private key. Null if the configuration names none. */
      keyFile,
      problems: faults,
      /** The command to run next. */
      next,
    });
  }
  if (faults.length > 0) {
    say(`The host was not started. Fix the problems above, then run: ${next}`);
    return ExitCode.done;
  }
  if (options.service === true) return await installService({ config });
  if (!options.start) {
    say(`Start it: ${next}`);
    return ExitCode.done;
  }
  return await start(request, joined, isChanged);
}

/** @throws CommandError if the address is invalid, or is unencrypted and not on loopback */
function readAddress(text: string, isInvited: boolean): URL {
  const address = /^[a-z]+:\/\//i.test(text) ? text.replace(/^ws/i, 'http') : `https://${text}`;
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '') {
    const what = isInvited ? 'gateway' : 'platform';
    throw new CommandError(
      ExitCode.usage,
      `${text} is not a valid ${what} URL; write it like https://${what}.example.com`,
    );
  }
  if (url.protocol === 'http:' && !isLoopback(url.hostname)) {
    const certificate = isInvited ? '. The gateway needs a certificate for that: reelhost gateway --tls-own' : '';
    throw new CommandError(
      ExitCode.usage,
      `${url.origin} is not encrypted, and others could read the videos: use https://${url.host}${certificate}`,
    );
  }
  return url;
}

/** Validates a value of `--allow-store`. It drops a final slash, which pasted endpoints often have. */
function readStore(text: string): string {
  const entry = text.replace(/\/$/, '');
  try {
    parseStoreEntry(entry);
  } catch (cause) {
    throw new CommandError(ExitCode.usage, `--allow-store ${(cause as Error).message}`, { cause });
  }
  return entry;
}

async function start({ places, say }: JoinRequest, { platform }: Joined, isChanged: boolean): Promise<number> {
  const { stateDir, file } = await readConfig(places);
  const running = readUpStatus(stateDir);
  if (running === null || !isUpAlive(running) || running.config === LOCAL_HOST) {
    say('Starting the host. Ctrl-C stops it; "reelhost service install" keeps it running.');
    return await up({ config: file });
  }
  const host = await runningUp({ stateDir });
  await refuseOldHost(host.socket);
  const { alive, state } = await readBridgeStatus(stateDir);
  if (!isChanged && alive && state === 'revoked') {
    // Restart the bridge, because it waits minutes before reconnecting once the gateway has revoked its device. A
    // reload would not restart it, since the configuration is unchanged.
    await askUp(stateDir, host.up, { type: 'restart', name: 'bridge', patience: patienceOf({}) });
    say('The host is already running, and reconnects now.');
  } else if (platform !== null && running.config === file) {
    await askUp(stateDir, host.up, { type: 'reload' });
    say('The host is already running, and has reloaded its configuration.');
  } else say('The host is already running. Apply the change: reelhost reload');
  return ExitCode.done;
}
