/**
 * Implements `reelhost leave`. It lets the gateway's jobs finish, removes this device at its platform, takes `[bridge]`
 * out of the configuration, stops the bridge and empties the source cache. Without `--force`, nothing is removed on
 * this host before the platform has answered. The device key is kept.
 */

import { existsSync } from 'node:fs';
import { shellWord } from '@reelhost/protocol/internal';
import { refuseOldHost } from '../client/health/broker-status.js';
import { readConfig, type UpConfig } from '../config/config.js';
import { expandHome, hostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { emptySourceCache } from '../host/cache-command.js';
import { readDeviceKey } from '../host/device-key.js';
import { removeGateway } from '../setup/config-file.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { forgetBridge, stopBridge, whileDrained } from './drain.js';
import { type Bridge, type PlatformDevice, platformDeviceOf, readAuthority } from './joining.js';
import { type PairingRecord, readRecords, removeRecord, writeRecord } from './pairing-record.js';
import { type Platform, pollPairing, type Removal, removeDevice } from './platform-api.js';

/** The options of `leave`. */
export interface LeaveOptions {
  readonly config?: string;
  readonly caFile?: string;
  readonly force?: boolean;
  readonly json?: boolean;
}

/** `failed` means that the platform did not confirm the removal, and that `--force` let the command continue. */
type Outcome = Removal | 'failed';

/** The answer of `--json`. `removal` is null if no device existed. */
interface Left {
  /** The address of the ReelBolt platform. Null for any other gateway. */
  readonly platform: string | null;
  readonly deviceId: string | null;
  /** What became of the device at the platform. Null if no device existed. */
  readonly removal: Outcome | null;
}

/**
 * @throws CommandError notPaired if there is nothing to leave. Without `force`, it also throws tryAgain or
 *   gatewayUnreachable if the platform refuses the request or cannot be reached.
 */
export async function leave(options: LeaveOptions): Promise<number> {
  const places = hostPaths(options);
  const config = existsSync(places.config) ? await readConfig(places) : undefined;
  if (config?.bridge !== undefined) await refuseOldHost(config.socket);
  // End an unfinished pairing first, even if the configuration names another gateway. When `join` cannot finish a
  // pairing, it advises `leave` as the way to undo that pairing.
  const [record] = readRecords(places.config);
  let left = record && (await leaveUnfinished(record, options));
  if (config?.bridge !== undefined) {
    if (record === undefined || record.platform === platformDeviceOf(config.bridge)?.platform) {
      const configured = await leaveConfigured(config, config.bridge, options);
      left = left?.deviceId ? left : configured;
    } else say(options, `${places.config} names another gateway. To leave that too, run the command again.`);
  }
  if (left === undefined) {
    throw new CommandError(ExitCode.notPaired, `this host is not paired: ${places.config} names no gateway`);
  }
  if (options.json === true) printJson({ schema: 'reelhost.leave/1', ...left, config: places.config });
  return ExitCode.done;
}

/**
 * Ends an unfinished pairing. An open request is polled first, because it may have been approved after `join` ended.
 */
async function leaveUnfinished(record: PairingRecord, options: LeaveOptions): Promise<Left> {
  const { config } = hostPaths(options);
  const { platform, keyFile, caFile, grant } = record;
  let { approval } = record;
  const polled = grant && (await pollPairing(platformOf(record, options), grant));
  // `why` is set if the poll failed, was rate-limited, or got an unexpected reply, perhaps from a proxy. The request
  // may have been approved nevertheless, so continue only with `--force`.
  if (polled !== undefined && 'why' in polled && polled.why !== undefined)
    failUnlessForced(new CommandError(ExitCode.gatewayUnreachable, polled.why), options);
  if (polled?.kind === 'approved') {
    approval = polled.approval;
    writeRecord(config, { ...record, grant: undefined, approval });
  }
  const removal = approval && (await remove({ ...approval, platform, keyFile, caFile }, options));
  removeRecord(config, platform);
  if (approval === undefined) say(options, `Cancelled the pending pairing with ${new URL(platform).host}.`);
  return { platform, deviceId: approval?.deviceId ?? null, removal: removal ?? null };
}

async function leaveConfigured(config: UpConfig, bridge: Bridge, options: LeaveOptions): Promise<Left> {
  const device = platformDeviceOf(bridge);
  const deviceId = bridge.device_id ?? null;
  return await whileDrained(config.stateDir, bridge.drain_limit_sec, async () => {
    const removal = device === undefined ? 'not_supported' : await remove(device, options);
    const stores = removeGateway(hostPaths(options), config);
    say(options, `Removed [bridge] from ${config.file}; the previous file is ${config.file}.old.`);
    if (stores.length > 0) say(options, `Removed the gateway's store ${stores.join(', ')} from allow_stores.`);
    if (device === undefined && deviceId !== null) {
      say(
        options,
        `The gateway still knows this device. Its operator can remove it: reelhost gateway revoke ${shellWord(deviceId)}`,
      );
    }
    if (await stopBridge(config)) {
      say(options, 'The host keeps running for local jobs. To stop it: reelhost stop, or reelhost service uninstall');
    }
    await forgetBridge(config.stateDir);
    if (emptySourceCache(config.stateDir).bytes > 0) say(options, 'Emptied the source cache.');
    return { platform: device?.platform ?? null, deviceId, removal };
  });
}

async function remove(device: PlatformDevice, options: LeaveOptions): Promise<Outcome> {
  let outcome: Outcome = 'failed';
  try {
    outcome = await removeDevice(platformOf(device, options), readDeviceKey(device.keyFile).file, device.deviceId);
  } catch (cause) {
    if (!(cause instanceof CommandError)) throw cause;
    failUnlessForced(cause, options);
  }
  say(options, describe(device, outcome));
  return outcome;
}

function platformOf({ platform, caFile }: Pick<PairingRecord, 'platform' | 'caFile'>, options: LeaveOptions): Platform {
  return {
    url: new URL(platform),
    ca: readAuthority(options.caFile === undefined ? caFile : expandHome(options.caFile)),
  };
}

function failUnlessForced(cause: CommandError, { force }: LeaveOptions): void {
  if (force === true) return printNotice(`! ${cause.message}`);
  const advice = 'Nothing was changed. Try again, or add --force to leave without telling the platform';
  throw new CommandError(cause.code, `${cause.message}. ${advice}`, { cause });
}

function describe({ platform, deviceId }: PlatformDevice, outcome: Outcome): string {
  const { host } = new URL(platform);
  const dashboard = `${platform}/app/runners`;
  if (outcome === 'removed') return `${host} has removed this host.`;
  if (outcome === 'already_removed') {
    return `${host} had already removed this host. If it is still listed, remove it at ${dashboard}`;
  }
  return `${host} still lists this host as device ${deviceId}. Remove it in the dashboard: ${dashboard}`;
}

function say({ json }: LeaveOptions, text: string): void {
  (json === true ? printNotice : print)(text);
}
