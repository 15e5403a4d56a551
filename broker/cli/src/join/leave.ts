/**
 * `reelhost leave`: removes this device at its platform, takes `[bridge]` out of the configuration and stops a running
 * bridge. The device's id stays on disk until the platform has answered, so a failed run can be repeated. The key stays.
 */
import { existsSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { readBridgeStatus, readRemoteJobs } from '../client/bridge-status.js';
import { askUp } from '../client/requests.js';
import { isUpAlive, isUpStopping, readUpStatus } from '../client/status-file.js';
import { readConfig, type UpConfig } from '../config/config.js';
import { expandHome, type HostPaths, hostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { readDeviceKey } from '../host/device-key.js';
import { removeGateway } from '../setup/config-file.js';
import { count } from '../terminal/amounts.js';
import { print, printJson, remark } from '../terminal/terminal.js';
import { type Bridge, readAuthority } from './joining.js';
import { type PairingRecord, readRecords, removeRecord, writeRecord } from './pairing-record.js';
import { type Platform, pollPairing, type Removal, removeDevice } from './platform-api.js';

/** The flags. */
export interface LeaveOptions {
  readonly config?: string;
  readonly caFile?: string;
  readonly force?: boolean;
  readonly json?: boolean;
}

/** A device at a platform. */
interface Membership {
  readonly platform: string;
  readonly deviceId: string;
  readonly gatewayUrl: string;
  readonly keyFile: string;
  readonly caFile: string | undefined;
}

/** `failed`: the platform did not confirm, and `--force` went on. */
type Outcome = Removal | 'failed';

const LOOK_EVERY_MS = 100;

/** @throws CommandError notPaired if there is nothing to leave; tryAgain or gatewayUnreachable without `force` */
export async function leave(options: LeaveOptions): Promise<number> {
  const places = hostPaths(options);
  const say = options.json === true ? remark : print;
  const config = existsSync(places.config) ? await readConfig(places) : undefined;
  const records = readRecords(places.config);
  // An unfinished pairing comes first: `join` advises this command for it, also when the file names another gateway.
  const [record] = records;
  const unfinished = record && (await membershipIn(record, options));
  const configured = config?.bridge && membershipOf(config.bridge);
  const isConfigured =
    config?.bridge !== undefined && (record === undefined || record.platform === configured?.platform);
  if (record === undefined && !isConfigured) {
    throw new CommandError(ExitCode.notPaired, `this host is not paired: ${places.config} names no gateway`);
  }
  const member = unfinished ?? (isConfigured ? configured : undefined);
  const detach = async (): Promise<void> => {
    if (isConfigured) await dropGateway(places, config, say);
  };

  // A removed device can deliver no result, so a running bridge drains first.
  const drainsFirst = isConfigured && member !== undefined && (await readBridgeStatus(config.stateDir)).alive;
  if (drainsFirst) {
    writeRecord(places.config, recordOf(member));
    await detach();
  }
  const outcome = member === undefined ? 'not_supported' : await remove(member, options);
  if (!drainsFirst) await detach();
  const platform = member?.platform ?? record?.platform ?? null;
  if (platform !== null) removeRecord(places.config, platform);

  const bridge = isConfigured ? config.bridge : undefined;
  const deviceId = member?.deviceId ?? bridge?.device_id ?? null;
  if (member !== undefined) say(describe(member, outcome));
  else if (platform !== null) say(`The request to pair with ${new URL(platform).host} is dropped.`);
  else if (deviceId !== null)
    say(`The gateway still knows this device. Its operator can remove it: reelhost gateway revoke ${deviceId}`);
  if (config?.bridge !== undefined && !isConfigured)
    say(`${places.config} names another gateway. To leave that too, run the command again.`);
  if (options.json === true) {
    const gateway = bridge?.gateway ?? null;
    printJson({ schema: 'reelhost.leave/1', platform, gateway, deviceId, removal: outcome, config: places.config });
  }
  return ExitCode.done;
}

function membershipOf(bridge: Bridge): Membership | undefined {
  const {
    platform_url: url,
    device_id: deviceId,
    device_key: keyFile,
    ca_file: caFile,
    gateway: gatewayUrl = '',
  } = bridge;
  return url && deviceId && keyFile
    ? { platform: new URL(url).origin, deviceId, gatewayUrl, keyFile, caFile }
    : undefined;
}

/** An open request may have been approved since `join` was interrupted. */
async function membershipIn(record: PairingRecord, options: LeaveOptions): Promise<Membership | undefined> {
  const { platform, keyFile, caFile, grant } = record;
  let { approval } = record;
  if (grant !== undefined) {
    const polled = await pollPairing(platformOf(record, options), grant);
    if (polled.kind === 'failed') failUnlessForced(new CommandError(ExitCode.gatewayUnreachable, polled.why), options);
    if (polled.kind === 'approved') approval = polled.approval;
    if (approval !== undefined) writeRecord(hostPaths(options).config, { ...record, grant: undefined, approval });
  }
  return approval && { platform, deviceId: approval.deviceId, gatewayUrl: approval.gatewayUrl, keyFile, caFile };
}

function recordOf({ deviceId, gatewayUrl, ...rest }: Membership): PairingRecord {
  const { publicKey } = readDeviceKey(rest.keyFile);
  return { ...rest, publicKey, approval: { deviceId, organizationId: 'unknown', gatewayUrl } };
}

function platformOf(
  { platform, caFile }: { platform: string; caFile?: string | undefined },
  options: LeaveOptions,
): Platform {
  return {
    url: new URL(platform),
    ca: readAuthority(options.caFile === undefined ? caFile : expandHome(options.caFile)),
  };
}

async function remove(member: Membership, options: LeaveOptions): Promise<Outcome> {
  try {
    return await removeDevice(platformOf(member, options), readDeviceKey(member.keyFile).file, member.deviceId);
  } catch (cause) {
    if (!(cause instanceof CommandError)) throw cause;
    failUnlessForced(cause, options);
    return 'failed';
  }
}

function failUnlessForced(cause: CommandError, { force }: LeaveOptions): void {
  if (force === true) return remark(`! ${cause.message}`);
  const advice = 'Run "reelhost leave" again, or add --force to leave without telling the platform';
  throw new CommandError(cause.code, `${cause.message}. ${advice}`, { cause });
}

function describe({ platform, deviceId }: Membership, outcome: Outcome): string {
  const { host } = new URL(platform);
  const dashboard = `${platform}/app/runners`;
  if (outcome === 'removed') return `${host} has removed this host.`;
  if (outcome === 'already_removed')
    return `${host} had already removed this host. If it is still listed, remove it at ${dashboard}`;
  return `${host} still lists this host as device ${deviceId}. Remove it in the dashboard: ${dashboard}`;
}

/** Edits the file, and returns when the bridge of a running host has stopped. */
async function dropGateway(places: HostPaths, config: UpConfig, say: (text: string) => void): Promise<void> {
  const { stateDir, file } = config;
  removeGateway(places);
  say(`Removed [bridge] from ${file}; the previous file is ${file}.old.`);
  const up = readUpStatus(stateDir);
  if (up === null || up.config !== file || !isUpAlive(up) || isUpStopping(up)) return;
  const jobs = (await readRemoteJobs(stateDir)).length;
  if (jobs > 0) say(`Waiting up to ${config.bridge?.drain_limit_sec} s for ${count(jobs, 'job')} to finish.`);
  try {
    await askUp(stateDir, up, { type: 'reload' });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return remark(`! The running host keeps its bridge (${error.message}). Stop it: reelhost stop`);
  }
  const hasBridge = (): boolean => readUpStatus(stateDir)?.parts.some(({ name }) => name === 'bridge') === true;
  while (isUpAlive(up) && hasBridge()) await wait(LOOK_EVERY_MS);
  say('The host keeps running for local jobs. To end it: reelhost stop, or reelhost service uninstall');
}
