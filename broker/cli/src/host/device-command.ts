/** Implements `reelhost device init` and `show`, which create and show the key that identifies this computer. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readConfig } from '../config/config.js';
import { hostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { createDeviceKey, readDeviceKey } from './device-key.js';

/** Returns the default path of the device key, which is beside the configuration file. */
export function defaultKeyFile(config: string): string {
  return join(dirname(config), 'device.pem');
}

/** Creates the key. Only the public key goes to stdout, so that it can be piped; notices go to stderr. */
export async function deviceInit(options: { out?: string; json?: boolean }): Promise<number> {
  const key = await createDeviceKey(options.out ?? defaultKeyFile(hostPaths().config));
  if (options.json === true) {
    printJson({ schema: 'reelhost.device/1', ...key });
    return ExitCode.done;
  }
  print(key.publicKey);
  printNotice(`The private key is in ${key.file}, readable by you only.\nRegister the line above at your gateway.`);
  return ExitCode.done;
}

/**
 * Prints the device's id and public key, so that the owner can register them again or compare them with the gateway's.
 */
export async function deviceShow(options: { config?: string; json?: boolean }): Promise<number> {
  const paths = hostPaths(options);
  const isConfigured = options.config !== undefined || existsSync(paths.config);
  const bridge = isConfigured ? (await readConfig(paths)).bridge : undefined;
  const file = bridge?.device_key ?? defaultKeyFile(paths.config);
  if (!existsSync(file)) {
    throw new CommandError(
      ExitCode.notPaired,
      'this host has no device key yet: "reelhost join" and "reelhost setup" make one',
    );
  }
  const key = readDeviceKey(file);
  const { device_id: deviceId = null, gateway = null } = bridge ?? {};
  if (options.json === true) {
    printJson({ schema: 'reelhost.device/1', ...key, deviceId, gateway });
    return ExitCode.done;
  }
  print(
    `device id   ${deviceId ?? 'none yet'}`,
    `public key  ${key.publicKey}`,
    `gateway     ${gateway ?? 'none yet'}`,
  );
  print(`key file    ${key.file}`);
  return ExitCode.done;
}
