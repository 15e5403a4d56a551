/** Defines the types and functions that `leave` and the ways to join (approval, invitation, as a sender) share. */
import { existsSync } from 'node:fs';
import { readCaFile } from '@reelhost/daemon/net/extra-ca';
import type { UpConfig } from '../config/config.js';
import type { HostPaths } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type GatewayEntry, readConfigToJoin } from '../setup/config-file.js';

/** The checked command line. Paths are absolute. */
export interface JoinRequest {
  readonly places: HostPaths;
  /** The http or https address of the gateway or platform. */
  readonly url: URL;
  readonly name: string;
  readonly caFile: string | undefined;
  readonly stores: readonly string[];
  readonly allowGateway: string | undefined;
  readonly replace: boolean;
  readonly say: (text: string) => void;
}

/** The result of a successful pairing, which `join` then writes to the configuration. */
export interface Joined {
  readonly deviceId: string;
  /** Null for a host that is already configured, because a platform does not report the organisation again. */
  readonly orgId: string | null;
  readonly gateway: URL;
  /** The origin of the ReelBolt platform; null for a reelhost gateway. */
  readonly platform: string | null;
  /** The gateway's entry for the configuration. Undefined if the configuration has it already. */
  readonly entry: GatewayEntry | undefined;
  /** The gateway's object store on loopback, which `join` adds to `allow_stores`. */
  readonly localStore?: string | undefined;
  readonly storeAdvice: string | undefined;
}

export type Bridge = NonNullable<UpConfig['bridge']>;

/** `[bridge]` of the configuration, if there is one. @throws CommandError badConfig */
export async function configuredBridge(places: HostPaths): Promise<Bridge | undefined> {
  return existsSync(places.config) ? (await readConfigToJoin(places)).bridge : undefined;
}

/** A device at a ReelBolt platform, whose origin is `platform`. */
export interface PlatformDevice {
  readonly platform: string;
  readonly deviceId: string;
  readonly gatewayUrl: string;
  readonly keyFile: string;
  readonly caFile: string | undefined;
}

/** Returns the device that `[bridge]` names if a ReelBolt platform has paired it, and otherwise undefined. */
export function platformDeviceOf(bridge: Bridge): PlatformDevice | undefined {
  const { platform_url: url, device_id: deviceId, gateway: gatewayUrl, device_key: keyFile, ca_file: caFile } = bridge;
  if (url === undefined || deviceId === undefined || gatewayUrl === undefined || keyFile === undefined)
    return undefined;
  return { platform: new URL(url).origin, deviceId, gatewayUrl, keyFile, caFile };
}

/** The PEM text of `--ca-file`. @throws CommandError badConfig */
export function readAuthority(file: string | undefined): string | undefined {
  try {
    return file === undefined ? undefined : readCaFile(file);
  } catch (cause) {
    throw new CommandError(ExitCode.badConfig, `--ca-file: ${(cause as Error).message}`, { cause });
  }
}
