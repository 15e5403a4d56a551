/** Implements `reelhost gateway release`, and finds runners by the names that users type. */
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printJson } from '../terminal/terminal.js';
import { findDevice } from './devices.js';
import { askGateway, type GatewayLocation } from './owner-access.js';

/**
 * Returns the gateway's key for a runner: `pool:NAME` or `device:ID`.
 * @param wanted such a key, a pool worker's name, or a device's name or the beginning of its id
 */
export async function runnerKeyOf(wanted: string, location: GatewayLocation): Promise<string> {
  if (wanted === '') throw new CommandError(ExitCode.usage, 'the name of the runner is empty');
  if (/^(?:device|pool):/.test(wanted)) return wanted;
  const worker = `pool:${wanted}`;
  const path = `/fleet?most=1000&find=${encodeURIComponent(worker)}`;
  const { machines } = await askGateway<{ machines: { list: { key: string }[] } }>(location, 'GET', path);
  return machines.list.some(({ key }) => key === worker)
    ? worker
    : `device:${(await findDevice(wanted, location)).deviceId}`;
}

export async function release(wanted: string, options: GatewayLocation & { json?: boolean }): Promise<number> {
  const key = await runnerKeyOf(wanted, options);
  const released = await askGateway<{ runner: string; quarantined: boolean }>(
    options,
    'DELETE',
    `/runners/${encodeURIComponent(key)}/quarantine`,
  );
  if (options.json === true) printJson({ schema: 'reelhost.runner-released/1', ...released });
  else print(`The gateway has cleared any failures of ${wanted}, which has no quarantine now.`);
  return ExitCode.done;
}
