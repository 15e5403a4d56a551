/** Decides which components `reelhost reload` and `restart` affect, or refuses the request. It changes nothing. */
import { isDeepStrictEqual } from 'node:util';
import type { UpChanges } from '../../client/host/requests.js';
import type { PartPlan } from '../../config/part.js';
import { findParts, unknownPartError } from '../../config/part-names.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { changesBetween, type HostPlan } from './host-plan.js';
import { requireStartable } from './part-check.js';

/**
 * A reload begins no further check of a component after this time. One check takes up to 20 s, and the requesting
 * command waits only a minute for its reply. Later requests, such as `stop`, also have to wait for the checks.
 */
const BEGIN_CHECKS_WITHIN_MS = 30_000;

type Settings = Readonly<Record<string, unknown>>;

/** Returns what a change of plans would do. @throws CommandError badConfig if a running host cannot apply it */
export async function checkReload(
  before: HostPlan,
  after: HostPlan,
  warn?: (text: string, part: string) => void,
): Promise<UpChanges> {
  const { file } = after.config.source ?? after.config;
  const fixed = differing(fixedSettings(before), fixedSettings(after));
  if (fixed.length > 0) {
    const message = `${file}: ${fixed.join(' and ')} cannot change while the host runs; stop it and start it again`;
    throw new CommandError(ExitCode.badConfig, message);
  }
  const changes = changesBetween(before, after);
  const toStart = [...changes.started, ...changes.restarted];
  await requireStartable(
    file,
    after.parts.filter(({ name }) => toStart.includes(name)),
    warn,
    BEGIN_CHECKS_WITHIN_MS,
  );
  const applied = differing(liveSettings(before), liveSettings(after)).filter((name) => !toStart.includes(name));
  return { ...changes, applied };
}

function fixedSettings({ config }: HostPlan): Settings {
  return { state_dir: config.stateDir, socket: config.socket, 'broker.enabled': config.broker.enabled };
}

function liveSettings({
  config: { resources, queues, guest, restart, notify, task, idle_stop_sec, bridge },
  parts,
}: HostPlan): Settings {
  const rules = Object.fromEntries(parts.map((part) => [part.name, part.rules]));
  return {
    resources,
    queues,
    guest,
    restart,
    notify,
    idle_stop_sec,
    'bridge.standby': bridge?.standby ?? false,
    ...rules,
    ...Object.fromEntries(
      task.map(({ name, uses, exclusive, retries }) => [
        `task ${name}`,
        { ...rules[`task ${name}`], uses, exclusive, retries },
      ]),
    ),
  };
}

function differing(before: Settings, after: Settings): string[] {
  return Object.keys(after).filter((key) => !isDeepStrictEqual(before[key], after[key]));
}

/** Returns the components that a name stands for. @throws CommandError usage if it is unknown or ambiguous */
export function partsNamed(wanted: string, parts: readonly PartPlan[]): string[] {
  const names = parts.map(({ name }) => name);
  const isWanted = findParts(wanted, names);
  if (isWanted === undefined) throw unknownPartError(wanted, names, 'this host', 'to start a new one: reelhost reload');
  return names.filter(isWanted);
}
