/**
 * Writes the configuration of `up` for a person. A file that is there keeps every word: a gateway is added to it, or
 * the whole file is set aside. Nothing is written that `up` would refuse.
 */
import { existsSync, readFileSync, renameSync } from 'node:fs';
import { dirname } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/private-folder';
import { writeWhole } from '@reelhost/daemon/whole-file';
import { stringify } from 'smol-toml';
import { checkConfig, readConfig, type UpConfig } from '../config/config.js';
import { LOCAL_HOST_CONFIG } from '../config/local-host-config.js';
import type { HostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { checkParts } from '../up/part-check.js';
import { planParts } from '../up/plan.js';

const FIRST_LINE = '# The configuration of "reelhost up". docs/reference/configuration.md lists all keys.';

/** The connection to a gateway, with the keys of `[bridge]`. */
export type GatewayEntry = Readonly<Record<string, string | boolean>>;

/**
 * Refuses to go on when `writeConfig` would have to change what is there.
 * @param replace set the old file aside
 * @throws CommandError usage when the file exists and names a gateway, or no gateway is to be added
 */
export async function refuseUsedConfig(places: HostPaths, wantsGateway: boolean, replace: boolean): Promise<void> {
  if (replace || !existsSync(places.config)) return;
  const { bridge } = await readConfig(places);
  if (wantsGateway && bridge === undefined) return;
  const what = bridge?.gateway === undefined ? 'exists' : `exists, for ${bridge.gateway},`;
  const advice = 'start it with "reelhost up", or write a new one with --replace, which keeps the old one beside it';
  throw new CommandError(ExitCode.usage, `${places.config} ${what} and is left as it is: ${advice}`);
}

/**
 * Writes the file, readable by its owner only.
 * @param gateway null for a host that works for this computer only
 * @throws CommandError badConfig when a part could not start with it
 */
export async function writeConfig(
  places: HostPaths,
  gateway: GatewayEntry | null,
  replace: boolean,
): Promise<UpConfig> {
  const file = places.config;
  const isThere = existsSync(file);
  const before =
    isThere && !replace ? readFileSync(file, 'utf8').trimEnd() : `${FIRST_LINE}\n\n${LOCAL_HOST_CONFIG.trimEnd()}`;
  const text = gateway === null ? `${before}\n` : `${before}\n\n${stringify({ bridge: gateway })}`;
  const config = checkConfig(text, places);
  const faults = await checkParts(planParts(config, config.log_level, process.env));
  if (faults.length > 0) {
    throw new CommandError(
      ExitCode.badConfig,
      `nothing was written, because it would not work:\n  ${faults.join('\n  ')}`,
    );
  }
  makePrivateFolder(dirname(file));
  if (isThere && replace) renameSync(file, `${file}.old`);
  writeWhole(file, text, { flush: true });
  return config;
}
