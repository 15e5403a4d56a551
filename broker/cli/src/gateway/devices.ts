/** `reelhost gateway devices` and `revoke`: the computers that joined, and the end of one. */

import { CommandError, ExitCode } from '../exit-codes.js';
import { formatMoment } from '../terminal/amounts.js';
import { table } from '../terminal/table.js';
import { type ColorFlag, colorsFor, print, printJson } from '../terminal/terminal.js';
import { askGateway, type GatewayPlace } from './owner-access.js';

interface Device extends Readonly<Record<string, unknown>> {
  readonly deviceId: string;
  readonly name: string | null;
  readonly orgId: string;
  readonly pairedAt: string;
  readonly revokedAt: string | null;
  readonly connected: boolean;
  readonly lastSeenAt: string | null;
  readonly sharedKeyAt?: string | null;
  readonly quarantine?: { readonly code: string; readonly message: string } | null;
}

async function readDevices(options: GatewayPlace): Promise<readonly Device[]> {
  return (await askGateway<{ devices: readonly Device[] }>(options, 'GET', '/devices')).devices;
}

/** Lists them. */
export async function devices(options: GatewayPlace & { json?: boolean; color: ColorFlag }): Promise<number> {
  const found = await readDevices(options);
  if (options.json === true) {
    printJson({ schema: 'reelhost.devices/1', devices: found });
    return ExitCode.done;
  }
  if (found.length === 0) {
    print('no computer has joined yet; invite one: reelhost gateway invite');
    return ExitCode.done;
  }
  const colors = colorsFor(process.stdout, options.color);
  const when = (time: string | null): string => (time === null ? 'never' : formatMoment(new Date(time)));
  const standing = ({ revokedAt, connected, lastSeenAt }: Device): string => {
    if (revokedAt !== null) return `revoked ${when(revokedAt)}`;
    return connected ? 'connected' : `last seen ${when(lastSeenAt)}`;
  };
  const rows = found.map((one) => [one.name ?? '', one.orgId, when(one.pairedAt), standing(one), one.deviceId]);
  const [head = '', ...lines] = table(['name', 'organisation', 'joined', 'now', 'device'], rows);
  print(colors.dim(head), ...lines, ...found.flatMap(warningsOf));
  return ExitCode.done;
}

/** Revokes one. @param wanted its id, the beginning of its id, or its name */
export async function revoke(wanted: string, options: GatewayPlace & { json?: boolean }): Promise<number> {
  const device = await findDevice(wanted, options);
  const path = `/devices/${encodeURIComponent(device.deviceId)}`;
  const revoked = await askGateway<Device>(options, 'DELETE', path);
  if (options.json === true) printJson({ schema: 'reelhost.device-revoked/1', ...revoked });
  else {
    print(
      `${device.name ?? device.deviceId} is revoked: its connection ends within 10 s, and its work goes to others.`,
    );
    print('To let it in again: reelhost gateway invite');
  }
  return ExitCode.done;
}

function warningsOf({ name, deviceId, revokedAt, quarantine, sharedKeyAt }: Device): string[] {
  const warnings: string[] = [];
  if (quarantine) warnings.push(`is quarantined: ${quarantine.code}: ${quarantine.message}`);
  if (sharedKeyAt)
    warnings.push(
      'shares its key with another host; delete the key on the copy, and let it join with a new invitation and --replace',
    );
  return revokedAt === null ? warnings.map((warning) => `! ${name ?? deviceId} ${warning}`) : [];
}

/** @param wanted its id, the beginning of its id, or its name @throws CommandError unless exactly one matches */
export async function findDevice(wanted: string, place: GatewayPlace): Promise<Device> {
  const all = await readDevices(place);
  const exact = all.filter(({ deviceId }) => deviceId === wanted);
  const similar = all.filter(
    ({ deviceId, name, revokedAt }) => revokedAt === null && (name === wanted || deviceId.startsWith(wanted)),
  );
  const [device, ...others] = exact.length > 0 ? exact : similar;
  if (device !== undefined && others.length === 0) return device;
  const advice = 'see: reelhost gateway devices';
  if (device === undefined) throw new CommandError(ExitCode.usage, `no computer "${wanted}" is paired here; ${advice}`);
  throw new CommandError(ExitCode.usage, `several computers are called "${wanted}"; give the id of one, ${advice}`);
}
