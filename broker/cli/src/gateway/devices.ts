/** Implements `reelhost gateway devices` and `revoke`, which list and revoke a gateway's runners and senders. */

import { CommandError, ExitCode } from '../exit-codes.js';
import { formatMoment } from '../terminal/amounts.js';
import { cut, table } from '../terminal/table.js';
import { type ColorFlag, colorsFor, print, printJson } from '../terminal/terminal.js';
import { askGateway, type GatewayLocation } from './owner-access.js';
import { readSenders, revokeSender, type Sender, senderTable } from './senders.js';

const MAX_NAME_WIDTH = 30;
const MAX_STATE_WIDTH = 80;

interface Cause {
  /** Why the host takes no work. */
  readonly text: string;
  /** False for a pause or a shutdown. */
  readonly isFault: boolean;
  readonly since: string;
  /** Null if no end is known. */
  readonly until: string | null;
  readonly note: string | null;
}

interface OfferedTask {
  readonly name: string;
  /**
   * The failure for which the host is quarantined for this task, or null. The host gets no job of the task before
   * `until`, and after that only one at a time.
   */
  readonly quarantine: {
    readonly code: string;
    readonly message: string;
    readonly failures: number;
    readonly until: string;
  } | null;
}

/** A connected pool worker that offers tasks. */
interface Worker {
  readonly name: string;
  readonly tasks: readonly OfferedTask[];
}

interface Device extends Readonly<Record<string, unknown>> {
  readonly deviceId: string;
  readonly name: string | null;
  readonly orgId: string;
  readonly pairedAt: string;
  /** When the device was revoked, or null. */
  readonly revokedAt: string | null;
  readonly connected: boolean;
  /** The reasons why the host takes no work. */
  readonly causes: readonly Cause[];
  /** When its latest connection began. Null if it has never connected. */
  readonly connectedAt?: string | null;
  /** When the device was last seen. Null if it has never connected, or if a gateway's crash left that time unknown. */
  readonly lastSeenAt: string | null;
  /** When two hosts were last seen using this device's key. Null unless that was within the past day. */
  readonly sharedKeyAt?: string | null;
  /** The failure for which the host is quarantined. Null if it is not. */
  readonly quarantine?: { readonly code: string; readonly message: string } | null;
  /** The tasks that the device offers, or offered when it was last connected. */
  readonly tasks: readonly OfferedTask[];
}

async function readDevices(options: GatewayLocation): Promise<readonly Device[]> {
  return (await askGateway<{ devices: readonly Device[] }>(options, 'GET', '/devices')).devices;
}

/** Lists the devices, the senders, and the pool workers that offer tasks. */
export async function devices(options: GatewayLocation & { json?: boolean; color: ColorFlag }): Promise<number> {
  const { devices: found, workers } = await askGateway<{
    devices: readonly Device[];
    workers: readonly Worker[];
  }>(options, 'GET', '/devices');
  const senders = await readSenders(options);
  if (options.json === true) {
    printJson({ schema: 'reelhost.devices/1', devices: found, senders, workers });
    return ExitCode.done;
  }
  if (found.length + senders.length + workers.length === 0) {
    print('no host has joined yet; invite one: reelhost gateway invite');
    return ExitCode.done;
  }
  const colors = colorsFor(process.stdout, options.color);
  const rows = found.map((one) => {
    const name = cut(one.name ?? '', MAX_NAME_WIDTH);
    return [name, cut(one.orgId, MAX_NAME_WIDTH), when(one.pairedAt), stateOf(one), one.deviceId];
  });
  const [head = '', ...lines] = table(['name', 'organisation', 'joined', 'state', 'device'], rows, MAX_STATE_WIDTH);
  if (found.length > 0)
    print(colors.dim(head), ...lines, ...found.flatMap(detailsOf), ...found.flatMap(warningsOf).map(colors.red));
  const offering = [
    ...found.map(({ name, deviceId, tasks }) => ({ name: name ?? deviceId, tasks })),
    ...workers.map(({ name, tasks }) => ({ name: `${name} (pool)`, tasks })),
  ].filter(({ tasks }) => tasks.length > 0);
  if (offering.length > 0) print(...offering.map(offersOf), ...offering.flatMap(taskWarningsOf).map(colors.red));
  const [senderHead = '', ...senderLines] = senderTable(senders);
  if (senders.length > 0)
    print(...(found.length + workers.length > 0 ? [''] : []), colors.dim(senderHead), ...senderLines);
  return ExitCode.done;
}

function offersOf({ name, tasks }: Worker): string {
  return `${name} offers ${tasks.map((task) => task.name).join(', ')}`;
}

function taskWarningsOf({ name, tasks }: Worker): string[] {
  return tasks.flatMap(({ name: task, quarantine }) => {
    if (quarantine === null) return [];
    const { failures, until, code, message } = quarantine;
    const state = Date.parse(until) > Date.now() ? `until ${when(until)}` : 'until a trial job succeeds';
    return `! ${name} is quarantined for ${task} ${state}, after ${failures} failed jobs: ${code}: ${message}`;
  });
}

function when(time: string | null): string {
  return time === null ? 'never' : formatMoment(new Date(time));
}

function stateOf({ revokedAt, connected, connectedAt, lastSeenAt, causes: [cause], quarantine }: Device): string {
  if (revokedAt !== null) return `revoked ${when(revokedAt)}`;
  if (!connected && lastSeenAt !== null) return `last seen ${when(lastSeenAt)}`;
  if (!connected) return connectedAt ? `last seen after ${when(connectedAt)}` : 'not connected yet';
  if (cause !== undefined) return causeText(cause);
  return quarantine ? 'quarantined' : 'connected';
}

function causeText({ text, isFault, since }: Cause): string {
  return `${isFault ? 'FAULT: ' : ''}${text} since ${when(since)}`;
}

/**
 * Returns lines about why a device takes no work, for the details that the table omits: further reasons, the end of a
 * pause, or the owner's note.
 */
function detailsOf({ name, deviceId, connected, causes }: Device): string[] {
  return causes.flatMap((cause, at) => {
    const { until, note } = cause;
    if (connected && at === 0 && until === null && note === null) return [];
    const end = until === null ? '' : `, until ${when(until)}`;
    return `${name ?? deviceId}: ${causeText(cause)}${end}${note === null ? '' : `; note: ${JSON.stringify(note)}`}`;
  });
}

/** Revokes a runner or a sender. @param wanted its id, the beginning of its id, or its name */
export async function revoke(wanted: string, options: GatewayLocation & { json?: boolean }): Promise<number> {
  const sender = await findSender(wanted, options);
  if (sender !== undefined) return await revokeSender(sender, options);
  const device = await findDevice(wanted, options);
  const path = `/devices/${encodeURIComponent(device.deviceId)}`;
  const revoked = await askGateway<Device>(options, 'DELETE', path);
  if (options.json === true) printJson({ schema: 'reelhost.device-revoked/1', ...revoked });
  else {
    print(
      `${device.name ?? device.deviceId} is revoked: its connection ends within 10 s, and its jobs move to other hosts.`,
    );
    print('To let it rejoin: reelhost gateway invite');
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

/** Finds a device by its id, the beginning of its id, or its name. @throws CommandError unless exactly one matches */
export async function findDevice(wanted: string, location: GatewayLocation): Promise<Device> {
  const [device, ...others] = matching(await readDevices(location), wanted);
  if (device !== undefined && others.length === 0) return device;
  const advice = 'see: reelhost gateway devices';
  if (device === undefined)
    throw new CommandError(ExitCode.usage, `no host "${wanted}" has joined this gateway; ${advice}`);
  throw new CommandError(ExitCode.usage, `several hosts match "${wanted}": give a device id; ${advice}`);
}

function matching(all: readonly Device[], wanted: string): readonly Device[] {
  const exact = all.filter(({ deviceId }) => deviceId === wanted);
  const similar = all.filter(
    ({ deviceId, name, revokedAt }) => revokedAt === null && (name === wanted || deviceId.startsWith(wanted)),
  );
  return exact.length > 0 ? exact : similar;
}

/** Returns the sender that matches, if any. @throws CommandError if a runner or another sender matches as well */
async function findSender(wanted: string, location: GatewayLocation): Promise<Sender | undefined> {
  const senders = (await readSenders(location)).filter(
    ({ senderId, name, revokedAt }) =>
      senderId === wanted ||
      (revokedAt === null && (name === wanted || (wanted !== '' && senderId.startsWith(wanted)))),
  );
  if (senders.length === 0) return undefined;
  const runners = matching(await readDevices(location), wanted);
  if (senders.length + runners.length === 1) return senders[0];
  const ids = [
    ...runners.map(({ deviceId }) => `${deviceId} (runner)`),
    ...senders.map(({ senderId }) => `${senderId} (sender)`),
  ];
  throw new CommandError(ExitCode.usage, `several hosts match "${wanted}": give one of the ids ${ids.join(', ')}`);
}
