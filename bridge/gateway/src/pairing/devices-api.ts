/** Serves the routes below `/internal/v1` that list and revoke devices. The caller has checked the internal token. */

import type { Context } from '../context.js';
import type { Machine } from '../core/fleet.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import type { Health } from '../fleet/health.js';
import { quarantineView, time } from '../fleet/views.js';
import { type HttpAnswer, HttpError, json, textOfPath } from '../http/http-answer.js';
import type { JobsInHand } from '../jobs/jobs-in-hand.js';
import type { PairedDevice } from '../store/devices.js';

interface DevicesParts extends Context {
  readonly jobsInHand: JobsInHand;
  readonly health: Health;
}

/** `GET /devices` */
export async function listDevices(parts: DevicesParts & { readonly fleet: FleetWatch }): Promise<HttpAnswer> {
  const { store, clock, health, fleet } = parts;
  const { machines } = await fleet.now();
  const byKey = new Map(machines.map((machine) => [machine.key, machine]));
  const devices = await store.devices.list(clock.now());
  const workers = machines.filter(
    ({ kind, state, tasks }) => kind === 'CloudPool' && state !== 'away' && tasks.length > 0,
  );
  return json(200, {
    devices: devices.map((one) => deviceView(one, health, byKey.get(`device:${one.deviceId}`))),
    workers: workers.map(({ name, tasks }) => ({ name, tasks })),
  });
}

/** `DELETE /devices/{id}`. The device stays in the list, and its key is refused from now on. */
export async function revokeDevice(parts: DevicesParts, encodedId: string): Promise<HttpAnswer> {
  const id = textOfPath(encodedId);
  if (!(await revoke(parts, id))) throw new HttpError(404, 'device_not_found', 'there is no such device');
  const [device] = await parts.store.devices.list(parts.clock.now(), id);
  return json(200, device === undefined ? {} : deviceView(device, parts.health));
}

/**
 * Revokes a device: ends its jobs' leases, sends `cancel` and `bye`, and closes its connection with 4401. Other
 * gateways do the same within seconds. Returns false if the device is unknown.
 */
export async function revoke({ store, clock, jobsInHand }: DevicesParts, id: string): Promise<boolean> {
  const isKnown = await store.devices.revoke(id, clock.now());
  if (isKnown) await jobsInHand.revoke(`device:${id}`);
  return isKnown;
}

function deviceView(device: PairedDevice, { quarantines }: Health, machine?: Machine): object {
  const { causes = [], tasks = [] } = (device.revokedAt === null && machine) || {};
  const { deviceId, name, orgId, pairedAt, revokedAt, isConnected, connectedAt, lastSeenAt, sharedKeyAt } = device;
  return {
    deviceId,
    name,
    orgId,
    pairedAt: time(pairedAt),
    revokedAt: time(revokedAt),
    connected: isConnected && revokedAt === null,
    causes,
    tasks,
    connectedAt: time(connectedAt),
    lastSeenAt: time(lastSeenAt),
    sharedKeyAt: time(sharedKeyAt),
    quarantine: quarantineView(quarantines.get(`device:${deviceId}`)),
  };
}
