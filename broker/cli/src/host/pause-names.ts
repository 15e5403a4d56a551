/** Resolves the names that users give to `pause` and `resume`. They are spelt as for `restart`. */

import { existsSync } from 'node:fs';
import { type PauseTarget, withoutProcessNumber } from '@reelhost/daemon/pauses/pause-target';
import { isUpAlive, readUpStatus } from '../client/state-dir/status-file.js';
import { hasOnlyDropIns } from '../config/drop-in-files.js';
import { COMMAND_PARTS } from '../config/part.js';
import { findParts, unknownPartError } from '../config/part-names.js';
import type { RunningHost } from '../config/paths.js';
import { DEFAULT_QUEUE } from '../core/queue-name.js';
import { CommandError, ExitCode } from '../exit-codes.js';

const COMMANDS: readonly string[] = Object.values(COMMAND_PARTS);

/** Finds the `[[task]]` or `[[executor]]` of that name. @throws CommandError usage for any other name */
export async function targetNamed(wanted: string, host: RunningHost): Promise<PauseTarget> {
  const { names, hasOwnBroker } = await componentsOf(host);
  const isWanted = findParts(wanted, [...names, ...COMMANDS]);
  const name = isWanted && [...names, ...COMMANDS].find(isWanted);
  if (isWanted === undefined || name === undefined) {
    const pausable = names.filter((each) => /^(?:executor|task) /.test(each));
    throw unknownPartError(wanted, pausable, 'this host', 'for a queue, use --queue NAME');
  }
  if (name.startsWith('task ')) return { kind: 'task', name: name.slice('task '.length) };
  if (!name.startsWith('executor ')) {
    const advice = COMMANDS.includes(name)
      ? `queued commands are in a queue, so use --queue ${DEFAULT_QUEUE}, or the --queue that you submitted them with`
      : 'without a name, the command applies to the whole host';
    throw new CommandError(ExitCode.usage, `"${name}" is not a [[task]] or an [[executor]]; ${advice}`);
  }
  if (!hasOwnBroker) throw new CommandError(ExitCode.usage, 'pausing an executor needs [broker] enabled = true');
  const executor = name.slice('executor '.length).replaceAll(' ', '.');
  const whole = withoutProcessNumber(executor);
  // Only the name of a whole executor also selects a process that the executor does not have.
  if (isWanted(`executor ${whole} 0`)) return { kind: 'executor', name: whole };
  return { kind: 'executor', name: executor === whole ? `${whole}.1` : executor };
}

/**
 * Selects the pauses that a name stands for, although the configuration may no longer have it.
 * @throws CommandError usage for an ambiguous name
 */
export function pausesNamed(wanted: string, pauses: readonly PauseTarget[]): PauseTarget[] {
  const componentOf = ({ kind, name }: PauseTarget): string =>
    `${kind} ${kind === 'executor' ? name.replace('.', ' ') : name}`;
  const components = pauses.filter(({ kind }) => kind !== 'queue');
  const isWanted = findParts(wanted, components.map(componentOf));
  if (isWanted !== undefined) return components.filter((pause) => isWanted(componentOf(pause)));
  return pauses.filter(({ kind, name }) => kind === 'queue' && name === wanted);
}

/** The components of the running host. If none runs, those that its configuration file would give it. */
async function componentsOf(host: RunningHost): Promise<{ readonly names: string[]; readonly hasOwnBroker: boolean }> {
  const up = readUpStatus(host.stateDir);
  if (up !== null && isUpAlive(up)) {
    const names = up.parts.map(({ name }) => name);
    return { names, hasOwnBroker: names.includes('broker') };
  }
  const isConfigured = existsSync(host.config) || hasOnlyDropIns(host.config);
  const config = isConfigured ? await (await import('../config/local-config.js')).readConfigOrDropIns(host) : undefined;
  const processes = (config?.executor ?? []).flatMap(({ name, count }) =>
    count === 1 ? name : Array.from({ length: count }, (_, at) => `${name} ${at + 1}`),
  );
  // A host on demand always has the ffmpeg executor.
  const executors = [...processes, 'ffmpeg'].map((name) => `executor ${name}`);
  const tasks = (config?.task ?? []).map(({ name }) => `task ${name}`);
  return { names: ['broker', ...executors, ...tasks], hasOwnBroker: config?.broker.enabled !== false };
}
