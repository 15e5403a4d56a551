/**
 * Finds work that `state_dir` hides: the jobs, schedules and pauses of the default state directory. They date from
 * before the key was set, or from a host on demand of a release up to 0.16.0, which ignored the key.
 */
import { dirname, join } from 'node:path';
import { readNamedPauses } from '@reelhost/daemon/pauses/named-pauses';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { commandLine } from '@reelhost/protocol/internal';
import { configuredStateDir, defaultStateDir, type HostPaths, hasJournal } from '../../config/paths.js';
import { count } from '../../terminal/amounts.js';
import { withJournal } from '../connect/broker-access.js';
import { inspect } from '../connect/connection.js';
import { isUpRunning } from '../connect/next-broker.js';
import { readSchedules } from '../jobs/schedule-list.js';

export interface StrandedWork {
  readonly message: string;
  readonly fix: string;
}

const ENDED = ['completed', 'discarded', 'cancelled'];

/** Never rejects. Returns undefined if nothing waits there, or if a running host serves it. */
export async function strandedWork({
  config,
  stateDir,
  socket,
}: Omit<HostPaths, 'mode'>): Promise<StrandedWork | undefined> {
  const usual = defaultStateDir();
  if (usual === stateDir || configuredStateDir(config) !== stateDir) return undefined;
  if (isUpRunning(usual)) return undefined;
  const work = hasJournal(usual) ? await waitingWork(usual) : [];
  if (work === undefined) return undefined;
  const pauses = readNamedPauses(usual).length + Number(readGate(usual).code === 'owner');
  const left = [...work, ...(pauses > 0 ? [count(pauses, 'pause')] : [])];
  if (left.length === 0) return undefined;
  // Name a socket too, because that directory's own is usually the one on which this host listens.
  const flags = commandLine(['--state-dir', usual, '--socket', join(dirname(socket), 'old.sock')]);
  return {
    message: `${usual} has ${left.join(' and ')}, which this host ignores, because its state_dir is ${stateDir}`,
    fix: `list them with "reelhost jobs", "reelhost schedules list" and "reelhost status", and add these flags to each command: ${flags}`,
  };
}

/** Describes a journal's waiting jobs and schedules. Returns undefined if a broker holds it. */
function waitingWork(stateDir: string): Promise<string[] | undefined> {
  return withJournal(stateDir, async (client) => {
    const states = Object.entries((await inspect(client, 'stats')).data.journal.jobs);
    const jobs = states.reduce((sum, [state, number]) => (ENDED.includes(state) ? sum : sum + number), 0);
    const { length: schedules } = await readSchedules(client);
    return [
      ...(jobs > 0 ? [count(jobs, 'waiting job')] : []),
      ...(schedules > 0 ? [count(schedules, 'schedule')] : []),
    ];
  }).catch(() => ['a journal that cannot be read']);
}
