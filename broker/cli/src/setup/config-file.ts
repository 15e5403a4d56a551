/**
 * Writes the configuration of `up`. An existing file keeps its other settings and comments, or is set aside as a whole.
 * Nothing is written that `up` would refuse.
 */

import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { readFailureOf, readOwnedSettings, readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { parse } from 'smol-toml';
import { checkConfig, readConfig, type UpConfig } from '../config/config.js';
import { IDLE_STOP_SEC, LOCAL_HOST_CONFIG } from '../config/local-host-config.js';
import type { HostPaths } from '../config/paths.js';
import { asMeant } from '../config/typed-text.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { checkParts } from '../up/plan/part-check.js';
import { planParts } from '../up/plan/plan.js';
import { type Values, withKeys, withoutTable, withTopKey } from './toml-edit.js';

const NEW_CONFIG = `# The configuration of "reelhost up". docs/reference/configuration.md lists all keys.

# Idle executors stop after this time, and start again for a job. 0 keeps them running.
idle_stop_sec = ${IDLE_STOP_SEC}

${LOCAL_HOST_CONFIG}`;

/** Starts the comment that records a store which `join` has allowed without being asked. The store follows. */
const JOINED_STORE = '# "reelhost join" added this to allow_stores, and "reelhost leave" removes it: ';

const CONNECTION_KEYS = ['gateway', 'platform_url', 'device_id', 'device_key', 'pool_credential_file'];

/** The connection to a gateway, with the keys of `[bridge]`. */
export type GatewayEntry = Values;

/** What a command adds to the configuration. */
export interface ConfigChange {
  readonly gateway?: GatewayEntry | undefined;
  /** Further entries of `allow_stores`. */
  readonly stores?: readonly string[] | undefined;
  /** The gateway's store on loopback, which stays in `allow_stores` until `removeGateway`. */
  readonly localStore?: string | undefined;
  /** Start from a new file, and keep the old one beside it as a backup. */
  readonly replace: boolean;
}

/**
 * Reads the configuration. A `[bridge]` table that has settings such as `slots` but no connection to a gateway is
 * normally invalid. Here it is treated as absent, because `join` is about to add the connection.
 * @throws CommandError badConfig
 */
export function readConfigToJoin(paths: HostPaths): Promise<UpConfig> {
  return readConfig(paths).catch((error: unknown) => {
    let text: string;
    try {
      text = asMeant(readOwnedSettings(paths.config));
      if (!hasOnlySettings(parse(text)['bridge'])) throw error;
    } catch {
      throw error;
    }
    return { ...checkConfig(withKeys(text, 'bridge', { enabled: false }), paths), bridge: undefined };
  });
}

function hasOnlySettings(bridge: unknown): boolean {
  return typeof bridge === 'object' && bridge !== null && !CONNECTION_KEYS.some((key) => key in bridge);
}

/**
 * Refuses to go on if `writeConfig` would have to overwrite existing settings.
 * @param replace the old file will be set aside, so nothing is refused
 * @throws CommandError usage if the file exists, and either it names a gateway or no gateway is to be added
 */
export async function refuseUsedConfig(
  paths: HostPaths,
  wantsGateway: boolean,
  replace: boolean,
  newGateway = 'wss://NEW-ADDRESS',
): Promise<void> {
  if (replace || !existsSync(paths.config)) return;
  const { bridge } = await readConfigToJoin(paths);
  if (wantsGateway && bridge === undefined) return;
  const what = bridge?.gateway === undefined ? 'exists' : `exists, for ${bridge.gateway},`;
  const first = wantsGateway ? 'run "reelhost leave" first' : 'start it with "reelhost up"';
  const advice = `${first}, or write a new one with --replace, which keeps the old one beside it`;
  const moved =
    wantsGateway && bridge?.gateway !== undefined
      ? `if that gateway only moved, set gateway = "${newGateway}" under [bridge] and run "reelhost reload". Otherwise `
      : '';
  throw new CommandError(ExitCode.usage, `${paths.config} ${what} and was not changed: ${moved}${advice}`);
}

/**
 * Writes the file, readable by its owner only.
 * @returns whether the file was written, which it is not if it needs no change
 * @throws CommandError badConfig if a component could not start with it
 */
export async function writeConfig(paths: HostPaths, change: ConfigChange): Promise<boolean> {
  const { gateway, stores = [], localStore, replace } = change;
  const old = existsSync(paths.config) ? readOldConfig(paths.config) : undefined;
  const before = old === undefined || replace ? NEW_CONFIG : asMeant(old);
  let text = gateway === undefined ? before : withKeys(before, 'bridge', { ...gateway, ...defaultsFor(before) });
  const allowed = checkConfig(text, paths).allow_stores;
  const wanted = new Set([...allowed, ...stores]);
  const isUnasked = localStore !== undefined && !wanted.has(localStore);
  if (isUnasked) wanted.add(localStore);
  if ([...wanted].some((store) => !allowed.includes(store))) text = withTopKey(text, 'allow_stores', [...wanted]);
  if (isUnasked) text = `${JOINED_STORE}${localStore}\n${text}`;
  if (old !== undefined && !replace && text === before) return false;
  await refuseUnstartable(checkConfig(text, paths));
  save(paths.config, text, replace ? old : undefined);
  return true;
}

/** @throws CommandError badConfig */
function readOldConfig(file: string): string {
  try {
    return readSettingsFile(file);
  } catch (cause) {
    throw new CommandError(ExitCode.badConfig, `${file} cannot be read (${readFailureOf(cause)})`, { cause });
  }
}

/**
 * Returns the default keys to add to `[bridge]` along with a gateway: `standby = true`, unless the file already sets
 * `standby`. A file that already has a gateway gets no defaults, so that its host behaves as before.
 */
function defaultsFor(text: string): Values {
  const { bridge = {} } = parse(text);
  return hasOnlySettings(bridge) && !Object.hasOwn(bridge as object, 'standby') ? { standby: true } : {};
}

/**
 * Removes `[bridge]` from a valid file, and keeps the old file beside it. A gateway on loopback also loses its own port
 * and the store that `join` added in `allow_stores`, or the jobs of the next gateway could reach those ports.
 * @returns the removed entries of `allow_stores`
 */
export function removeGateway(paths: HostPaths, { bridge, allow_stores: stores }: UpConfig): string[] {
  const old = readOldConfig(paths.config);
  const gateway = URL.parse(bridge?.gateway ?? '');
  const lines = asMeant(old).split('\n');
  const own = stores.filter((entry) => {
    if (lines.some((line) => line.trimEnd() === `${JOINED_STORE}${entry}`)) return true;
    const store = URL.parse(entry);
    const isPlain = gateway?.protocol === 'ws:' && store?.protocol === 'http:';
    return isPlain && isLoopback(store.hostname) && store.port === gateway.port;
  });
  let text = withoutTable(lines.filter((line) => !line.startsWith(JOINED_STORE)).join('\n'), 'bridge');
  const others = checkConfig(text, paths).allow_stores.filter((entry) => !own.includes(entry));
  if (own.length > 0) text = withTopKey(text, 'allow_stores', others);
  save(paths.config, text, old);
  return own;
}

async function refuseUnstartable(config: UpConfig): Promise<void> {
  const faults = await checkParts(planParts(config, config.log_level, process.env));
  if (faults.length === 0) return;
  const message = `nothing was written, because it would not work:\n  ${faults.join('\n  ')}`;
  throw new CommandError(ExitCode.badConfig, message);
}

function save(file: string, text: string, old: string | undefined): void {
  makePrivateFolder(dirname(file));
  if (old !== undefined) writeWhole(`${file}.old`, old, { flush: true });
  writeWhole(file, text, { flush: true });
}
