/**
 * Pairs with a reelhost gateway for `reelhost join URL CODE`. The command can be repeated, because the key is made only
 * once, and the gateway answers the same key and code in the same way.
 */
import { dirname, join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { readInvitation } from '@reelhost/daemon/gateway/pairing';
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { expandHome, type HostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { defaultKeyFile } from '../host/device-command.js';
import { refuseUsedConfig } from '../setup/config-file.js';
import { deviceKey, gatewayEntry } from '../setup/setup.js';
import { type Bridge, configuredBridge, type Joined, type JoinRequest, readAuthority } from './joining.js';
import { findAuthority, type Paired, pair } from './pair.js';

/** @param words the code, which people may type with a blank in it @throws CommandError that says what to do */
export async function joinByInvitation(request: JoinRequest, words: readonly string[]): Promise<Joined> {
  const { places, url: gateway, name } = request;
  const { code, fingerprint } = invitationOf(words);
  const known = await knownRunner(request);
  const key = await deviceKey(known?.device_key ?? expandHome(defaultKeyFile(places.config)));
  const caFile = await authorityFile(places, gateway, fingerprint, request.caFile ?? known?.ca_file);
  const paired = await pair(gateway, { code, name, key, ca: readAuthority(caFile) });
  const { deviceId, orgId, servesFiles } = paired;
  request.say(`${gateway.host} has paired this host, for organisation "${orgId}".`);
  if (known !== undefined && known.device_id !== deviceId) {
    const advice = 'run the command again with --replace, which keeps a backup of the file';
    throw new CommandError(ExitCode.usage, `${places.config} is for another organisation of this gateway: ${advice}`);
  }
  const entry = {
    ...gatewayEntry(connectUrl(gateway), deviceId, key, caFile),
    ...(servesFiles && { serves_files: true }),
  };
  const localStore = loopbackStore(gateway, paired);
  return {
    deviceId,
    orgId,
    gateway,
    platform: null,
    entry: known === undefined ? entry : undefined,
    localStore,
    storeAdvice: request.stores.length > 0 || localStore !== undefined ? undefined : storeAdvice(gateway, paired),
  };
}

/**
 * Returns the `[bridge]` table if it makes this host a device of this gateway.
 * @throws CommandError if the configuration is in use for something else
 */
export async function knownRunner({ places, url: gateway, replace }: JoinRequest): Promise<Bridge | undefined> {
  const known = replace ? undefined : await knownDevice(places, gateway);
  if (known === undefined) await refuseUsedConfig(places, true, replace, connectUrl(gateway));
  return known;
}

export function invitationOf(words: readonly string[]): NonNullable<ReturnType<typeof readInvitation>> {
  const invitation = readInvitation(words.join(''));
  if (invitation !== undefined) return invitation;
  const form = 'a code has 8 letters and digits, or 24 if the gateway uses a private CA';
  throw new CommandError(ExitCode.usage, `"${words.join(' ')}" is not an invitation code: ${form}`);
}

/**
 * Returns the path of the CA certificate to trust. If the code has a fingerprint and the gateway uses https, this
 * fetches the gateway's private CA and saves it beside the configuration. Otherwise it returns the file that the owner
 * has named, if any.
 */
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

/** Returns the `[bridge]` table if it connects to this gateway with a device key. */
async function knownDevice(places: HostPaths, gateway: URL): Promise<Bridge | undefined> {
  const bridge = await configuredBridge(places);
  const isSame = new URL(bridge?.gateway ?? 'ws://none').origin === new URL(connectUrl(gateway)).origin;
  return isSame && bridge?.device_key !== undefined ? bridge : undefined;
}

function connectUrl(gateway: URL): string {
  return gateway.origin.replace(/^http/, 'ws');
}

/**
 * Returns the address and port of the gateway's object store, if the gateway is plain http and both are on loopback.
 * That is a trial on one machine or a tunnel, where no job could run without the store.
 */
function loopbackStore(gateway: URL, { filesAt }: Paired): string | undefined {
  const store = URL.parse(filesAt ?? '');
  if (gateway.protocol !== 'http:' || store === null || !/^https?:$/.test(store.protocol)) return undefined;
  return isLoopback(gateway.hostname) && isLoopback(store.hostname) ? store.origin : undefined;
}

/**
 * Advises adding the gateway's object store to `allow_stores`, if it has another address than the gateway. `join` does
 * not add it itself, because a gateway could name any address in the host's private network.
 */
function storeAdvice({ origin }: URL, { filesAt }: Paired): string | undefined {
  if (filesAt === null || filesAt === origin || !URL.canParse(filesAt)) return undefined;
  const { host, protocol } = new URL(filesAt);
  const entry = protocol === 'http:' ? `http://${host}` : host;
  return `Files come from ${filesAt}. If that is a trusted store on your private network, add: allow_stores = ["${entry}"]`;
}
