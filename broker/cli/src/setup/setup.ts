/**
 * Implements `reelhost setup`, which creates a configuration without an editor. It checks this computer, creates the
 * device key, and asks for the id that the gateway gives the device. Without a terminal it takes the id as a flag.
 */

import { existsSync } from 'node:fs';
import type { CheckResult } from '@reelhost/daemon/host/host-check';
import { shellWord } from '@reelhost/protocol/internal';
import { printSetupWarnings } from '../client/health/setup-warnings.js';
import { withheldOffersOf, withheldOfferWarnings } from '../client/health/withheld-offers.js';
import { checkExecutors } from '../config/handover.js';
import { LOCAL_HOST_CONFIG } from '../config/local-host-config.js';
import { expandHome, type HostPaths, hostPaths } from '../config/paths.js';
import { printResults } from '../doctor/doctor.js';
import { checkBroker, checkPlatform } from '../doctor/host-checks.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { defaultKeyFile } from '../host/device-command.js';
import { createDeviceKey, type DevicePublicKey, readDeviceKey } from '../host/device-key.js';
import { type ColorFlag, print, printJson, printNotice } from '../terminal/terminal.js';
import { hasFfmpeg, offersOf } from '../up/plan/executor-plan.js';
import { watchEncoderOf } from '../up/plan/watch-encoder.js';
import { type GatewayEntry, readConfigToJoin, refuseUsedConfig, writeConfig } from './config-file.js';
import { ask, canAsk } from './question.js';

const USE_JOIN = 'A ReelBolt platform or a reelhost gateway pairs a host itself: reelhost join https://…';

export interface SetupOptions {
  readonly config?: string;
  readonly deviceId?: string;
  readonly deviceKey?: string;
  readonly caFile?: string;
  readonly replace?: boolean;
  readonly json?: boolean;
  readonly color: ColorFlag;
}

/** Writes the configuration. `gateway` is the gateway's address, or undefined for a host that runs only local jobs. */
export async function setup(gateway: string | undefined, options: SetupOptions): Promise<number> {
  const paths = hostPaths(options);
  const replace = options.replace === true;
  if (gateway !== undefined && !/^wss?:/.test(URL.canParse(gateway) ? new URL(gateway).protocol : '')) {
    throw new CommandError(
      ExitCode.usage,
      `${gateway} is not a gateway URL; write it like wss://runner.example.com/v1/connect. ${USE_JOIN}`,
    );
  }
  const say = options.json === true ? printNotice : print;
  await refuseUsedConfig(paths, gateway !== undefined, replace);
  const results = await checkComputer(paths, gateway !== undefined, replace);
  const faults = results.filter(({ state }) => state === 'fail');
  await printReadiness(paths, results, options);
  let entry: GatewayEntry | undefined;
  let key: DevicePublicKey | null = null;
  if (gateway !== undefined) {
    key = await deviceKey(expandHome(options.deviceKey ?? defaultKeyFile(paths.config)));
    const deviceId = options.deviceId ?? (await askForId(gateway, key, say));
    if (deviceId === null) return withoutId(gateway, key, options);
    entry = gatewayEntry(gateway, deviceId, key, options.caFile);
  }
  await writeConfig(paths, { gateway: entry, replace });
  const file = paths.config;
  const next = faults.length > 0 ? 'reelhost doctor' : 'reelhost up';
  if (options.json === true) {
    const { publicKey = null } = key ?? {};
    printJson({
      schema: 'reelhost.setup/1',
      /** The file that was written. Null while the device id is missing. */
      config: file,
      /** The gateway's address. Null on a host for local jobs. */
      gateway: gateway ?? null,
      /** The key to register at the gateway. Null without a device key. */
      publicKey,
      problems: faults,
      /** The command to run next. */
      next,
    });
    return ExitCode.done;
  }
  print(`wrote ${file}`);
  if (faults.length > 0) print(`Fix what is missing, then check again: ${next}`);
  else print(`Start it: ${next}`, 'Or keep it running as a service: reelhost service install');
  return ExitCode.done;
}

/** Returns the `[bridge]` keys of a device. An encrypted gateway does not inherit `insecure_dev` from the file. */
export function gatewayEntry(
  gateway: string,
  deviceId: string,
  key: DevicePublicKey,
  caFile: string | undefined,
): GatewayEntry {
  return {
    gateway,
    device_id: deviceId,
    device_key: key.file,
    ...(caFile !== undefined && { ca_file: expandHome(caFile) }),
    ...(new URL(gateway).protocol === 'wss:' && { insecure_dev: undefined }),
  };
}

/** Checks that this computer can run a host. With a gateway it needs a sandbox, because it runs other people's work. */
export async function checkComputer(paths: HostPaths, forGateway: boolean, replace: boolean): Promise<CheckResult[]> {
  const needsFfmpeg = replace || !(await offersOnlyTasks(paths));
  const env = { REELHOST_SANDBOX: forGateway ? 'required' : 'auto', ...process.env };
  const results = await Promise.all([checkBroker(paths), needsFfmpeg ? checkExecutors(env) : []]);
  return [checkPlatform(), ...results.flat()];
}

async function offersOnlyTasks(paths: HostPaths): Promise<boolean> {
  const config = await readConfigToJoin(paths).catch(() => undefined);
  return config !== undefined && offersOf(config).length + withheldOffersOf(config).length > 0 && !hasFfmpeg(config);
}

/** Prints what the computer or an existing configuration lacks, or that the host is ready. */
export async function printReadiness(
  paths: HostPaths,
  results: readonly CheckResult[],
  { replace, json, color }: Pick<SetupOptions, 'replace' | 'json' | 'color'>,
): Promise<void> {
  // If an existing file has neither an ffmpeg executor nor an offered task, only warn, and do not add the executor,
  // because the owner decides what a gateway may run here.
  const isKept = replace !== true && existsSync(paths.config);
  const kept = isKept ? await readConfigToJoin(paths) : undefined;
  const runsFfmpeg = kept === undefined || kept.executor.some(({ name }) => name === 'ffmpeg');
  const offered = kept === undefined ? [] : offersOf(kept).map(({ task }) => task);
  const withheld = kept === undefined ? [] : withheldOffersOf(kept);
  printSetupWarnings(withheldOfferWarnings(withheld, kept?.task ?? []));
  if (!runsFfmpeg && offered.length + withheld.length === 0) {
    const whose = watchEncoderOf(kept) === undefined ? '' : ' from a gateway';
    printNotice(`warning: ${paths.config} has no ffmpeg executor, so this host will take no ffmpeg jobs${whose}.`);
    printNotice('To take them, append these lines to it, and run "reelhost reload" if the host is running:');
    for (const line of LOCAL_HOST_CONFIG.trimEnd().split('\n')) printNotice(`  ${line}`);
  }
  if (json === true) return;
  const faults = results.filter(({ state }) => state === 'fail');
  if (faults.length > 0) return printResults(faults, color);
  const [program] = results.filter(({ code }) => code === 'ffmpeg');
  if (runsFfmpeg) print(`This host is ready, with ${program?.message}.`);
  else if (offered.length > 0) print(`This host offers ${offered.join(', ')}, and takes no ffmpeg jobs.`);
}

/** Reads this computer's device key, or creates it. */
export async function deviceKey(file: string): Promise<DevicePublicKey> {
  return existsSync(file) ? readDeviceKey(file) : createDeviceKey(file);
}

/** Asks the user for the device id. Returns null without a terminal, or if the answer is empty. */
async function askForId(gateway: string, key: DevicePublicKey, say: (text: string) => void): Promise<string | null> {
  if (!canAsk()) return null;
  say(USE_JOIN);
  say(`Otherwise register this device at ${new URL(gateway).host}, then paste the id that it gives you.`);
  say(`  public key  ${key.publicKey}`);
  return (await ask('device id: ')) || null;
}

function withoutId(gateway: string, { publicKey, file }: DevicePublicKey, options: SetupOptions): number {
  const next = `reelhost setup ${shellWord(gateway)} --device-id ID`;
  if (options.json === true) printJson({ schema: 'reelhost.setup/1', config: null, gateway, publicKey, next });
  else print(`public key  ${publicKey}`);
  printNotice(
    `${USE_JOIN}\nOtherwise register the public key at the gateway (the private one is ${file}), then: ${next}`,
  );
  return ExitCode.notPaired;
}
