/**
 * `reelhost join`: from an invitation to a working host. Every step may be repeated. The key is made once, and the
 * gateway gives the same key and code the same answer.
 */

import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { readCaFile } from '@reelhost/daemon/extra-ca';
import { isLoopback } from '@reelhost/daemon/loopback';
import { readInvitation } from '@reelhost/daemon/pairing';
import { makePrivateFolder } from '@reelhost/daemon/private-folder';
import { writeWhole } from '@reelhost/daemon/whole-file';
import { patienceOf } from '../client/patience.js';
import { askUp } from '../client/requests.js';
import { readConfig, type UpConfig } from '../config/config.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { expandHome, type HostPaths, hostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { defaultKeyFile } from '../host/device-command.js';
import { runningUp } from '../host/running-up.js';
import { installService } from '../service/service.js';
import { refuseUsedConfig, writeConfig } from '../setup/config-file.js';
import { checkComputer, deviceKey, gatewayEntry, tellComputer } from '../setup/setup.js';
import { readHostStatus } from '../status/host-status.js';
import { type ColorFlag, print, printJson, remark } from '../terminal/terminal.js';
import { up } from '../up/up.js';
import { findAuthority, type Paired, pair } from './pair.js';

/** The flags. */
export interface JoinOptions {
  readonly name?: string;
  readonly caFile?: string;
  readonly config?: string;
  readonly replace?: boolean;
  readonly service?: boolean;
  readonly start: boolean;
  readonly json?: boolean;
  readonly color: ColorFlag;
}

/** @param words the code, which people may type with a blank in it */
export async function joinGateway(address: string, words: readonly string[], options: JoinOptions): Promise<number> {
  const places = hostPaths(options);
  const gateway = gatewayAddress(address);
  const { code, fingerprint } = invitationOf(words);
  const say = options.json === true ? remark : print;
  const replace = options.replace === true;
  const known = replace ? undefined : await knownDevice(places, gateway);
  if (known === undefined) await refuseUsedConfig(places, true, replace);
  const key = await deviceKey(known?.device_key ?? expandHome(defaultKeyFile(places.config)));
  const caFile = await authorityFile(places, gateway, fingerprint, options.caFile ?? known?.ca_file);
  const ca = caFile === undefined ? undefined : readAuthority(caFile);
  const paired = await pair(gateway, { code, name: options.name ?? hostname(), key, ca });
  say(`${gateway.host} has paired this computer, for the work of "${paired.orgId}".`);
  const results = await checkComputer(places, gateway.protocol === 'https:');
  const faults = results.filter(({ state }) => state === 'fail');
  if (options.json !== true) tellComputer(results, faults, options.color);
  const config = await configure(places, gateway, paired, { known, key, caFile, replace });
  say(known === undefined ? `Wrote ${config}.` : `${config} stays as it is.`);
  tellStore(gateway, paired);

  const { deviceId, orgId } = paired;
  const next = faults.length > 0 ? 'reelhost doctor' : 'reelhost up';
  if (options.json === true) {
    printJson({
      schema: 'reelhost.join/1',
      gateway: gateway.origin,
      deviceId,
      orgId,
      config,
      problems: faults,
      next,
    });
  }
  if (faults.length > 0) {
    say(`It was not started. Fix what is missing, then look again: ${next}`);
    return ExitCode.done;
  }
  if (options.service === true) return await installService({ config });
  if (!options.start) {
    say(`Start it: ${next}`);
    return ExitCode.done;
  }
  return await start(places, config, known === undefined, say);
}

/** @throws CommandError for an address that is none, or that would show the work to others */
function gatewayAddress(text: string): URL {
  const address = /^[a-z]+:\/\//i.test(text) ? text.replace(/^ws/i, 'http') : `https://${text}`;
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '') {
    throw new CommandError(ExitCode.usage, `${text} is no gateway; write it like https://gateway.example.com`);
  }
  if (url.protocol === 'http:' && !isLoopback(url.hostname)) {
    const advice = `use https://${url.host}. The gateway needs a certificate for that: reelhost gateway --tls-own`;
    throw new CommandError(
      ExitCode.usage,
      `${url.origin} is not encrypted, and others could read the videos: ${advice}`,
    );
  }
  return url;
}

function invitationOf(words: readonly string[]): NonNullable<ReturnType<typeof readInvitation>> {
  const invitation = readInvitation(words.join(''));
  if (invitation !== undefined) return invitation;
  const form = 'it has 8 letters and digits, or 24 if the gateway has a certificate of its own';
  throw new CommandError(ExitCode.usage, `"${words.join(' ')}" is no code of an invitation: ${form}`);
}

/** The certificate of a private authority, as a file beside the configuration, or the file that the person names. */
async function authorityFile(
  { config }: HostPaths,
  gateway: URL,
  fingerprint: string,
  named: string | undefined,
): Promise<string | undefined> {
  if (fingerprint === '' || gateway.protocol === 'http:') return named;
  const authority = await findAuthority(gateway, fingerprint);
  const file = join(dirname(config), `authority-${fingerprint.toLowerCase()}.pem`);
  makePrivateFolder(dirname(file));
  writeWhole(file, authority, { flush: true });
  return file;
}

function readAuthority(file: string): string {
  try {
    return readCaFile(expandHome(file));
  } catch (cause) {
    throw new CommandError(ExitCode.badConfig, `--ca-file: ${(cause as Error).message}`, { cause });
  }
}

type Bridge = NonNullable<UpConfig['bridge']>;

/** The connection that the configuration has to this gateway. Undefined if there is none. */
async function knownDevice(places: HostPaths, gateway: URL): Promise<Bridge | undefined> {
  if (!existsSync(places.config)) return undefined;
  const { bridge } = await readConfig(places);
  const isSame = new URL(bridge?.gateway ?? 'ws://none').origin === new URL(connectUrl(gateway)).origin;
  return isSame && bridge?.device_key !== undefined ? bridge : undefined;
}

function connectUrl(gateway: URL): string {
  return gateway.origin.replace(/^http/, 'ws');
}

async function configure(
  places: HostPaths,
  gateway: URL,
  { deviceId, servesFiles }: Paired,
  old: {
    known: Bridge | undefined;
    key: Parameters<typeof gatewayEntry>[2];
    caFile: string | undefined;
    replace: boolean;
  },
): Promise<string> {
  if (old.known === undefined) {
    const entry = gatewayEntry(connectUrl(gateway), deviceId, old.key, old.caFile);
    await writeConfig(places, { ...entry, ...(servesFiles && { serves_files: true }) }, old.replace);
  } else if (old.known.device_id !== deviceId) {
    const advice = 'type the same line again with --replace, which keeps the old file beside the new one';
    throw new CommandError(ExitCode.usage, `${places.config} is for another organisation of this gateway: ${advice}`);
  }
  return places.config;
}

/** A gateway could name any address of this network. So its owner decides about other stores. */
function tellStore({ origin }: URL, { filesAt }: Paired): void {
  if (filesAt === null || filesAt === origin || !URL.canParse(filesAt)) return;
  const { host, protocol } = new URL(filesAt);
  const entry = protocol === 'http:' ? `http://${host}` : host;
  remark(`Files come from ${filesAt}. If you know it as a store in your own network, add: allow_stores = ["${entry}"]`);
}

async function start(places: HostPaths, config: string, isNew: boolean, say: (text: string) => void): Promise<number> {
  const { stateDir } = await readConfig(places);
  const { up: running, troubles } = await readHostStatus({ stateDir });
  if (running?.alive === true && running.config !== LOCAL_HOST) {
    // A reload would find no change, and a revoked bridge waits minutes before it dials again.
    if (!isNew && troubles.some(({ code }) => code === 'bridge_revoked')) {
      const host = await runningUp({ stateDir });
      await askUp(stateDir, host.up, { type: 'restart', name: 'bridge', patience: patienceOf({}) });
      say('The host runs already, and reconnects now.');
    } else say('The host runs already. Apply the change: reelhost reload');
    return ExitCode.done;
  }
  say('It starts now. Ctrl-C stops it; "reelhost service install" keeps it running.');
  return await up({ config });
}
