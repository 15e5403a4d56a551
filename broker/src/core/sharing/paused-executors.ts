/**
 * Finds the executors that the owner has paused by name, and remembers what each executor serves. A paused executor has
 * no process, so its tasks come from the journal. They are recorded at every registration, because the owner may pause
 * an executor while the host is down.
 */
import { EXECUTOR_FAULT_TASK } from '@reelhost/daemon/host/executor-fault';
import { pausesExecutor, withoutProcessNumber } from '@reelhost/daemon/pauses/pause-target';
import { attributesShowFault } from '@reelhost/protocol/internal';
import type { Policy } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import type { Registration } from '../model/resident.js';
import type { Core } from '../state.js';

export function isExecutorPaused(core: Core, name: string | null): boolean {
  return core.pauses.some((pause) => pausesExecutor(pause, name));
}

/** Whether named pauses leave an executor no new work, because it is paused or all its tasks are. */
export function isWhollyPaused(core: Core, { name, tasks }: Peer): boolean {
  const pausedTasks = core.pauses.filter((pause) => pause.kind === 'task' && tasks.has(pause.name));
  return isExecutorPaused(core, name) || (tasks.size > 0 && pausedTasks.length === tasks.size);
}

export function hasFault({ tasks }: Peer): boolean {
  if (tasks.size === 0 || tasks.has(EXECUTOR_FAULT_TASK)) return true;
  return [...tasks.values()].some(({ attributes }) => attributesShowFault(JSON.parse(attributes.text)));
}

/** Another user's process on the main socket could give any name, so it is never taken for a supervised executor. */
export function isSupervised({ name, isForeign, socket }: Peer): boolean {
  return name !== null && !(isForeign && socket === null);
}

/** Call it after `register_tasks`. A resident executor has a record of its own, and that of a `[[task]]` never exits. */
export function rememberTasks(core: Core, peer: Peer): void {
  const { software, offeredSlots, extension, isForeign, rules } = peer;
  const name = peer.name ?? '';
  if (!isSupervised(peer) || name.startsWith('task:') || rules.resident_id !== undefined || hasFault(peer)) return;
  const tasks = declaredTasks(peer);
  const registration = { runtimeId: name, software, offeredSlots, extension, isForeign, tasks };
  if (JSON.stringify(registration) === JSON.stringify(core.registrations.get(name))) return;
  core.registrations.set(name, registration);
  core.records.registrations.set(name, registration);
}

export function declaredTasks({ tasks }: Peer): Registration['tasks'] {
  return Object.fromEntries([...tasks].map(([task, each]) => [task, { ...each, attributes: each.attributes.text }]));
}

/** A process that has never run, as after a change of `count`, has the tasks of its executor's other processes. */
export function rememberedTasks(core: Core, name: string): Registration | undefined {
  const sibling = [...core.registrations].find(([other]) => withoutProcessNumber(other) === withoutProcessNumber(name));
  return core.registrations.get(name) ?? sibling?.[1];
}

/** Forgets the tasks of the executors that a new policy has removed. */
export function forgetRemovedExecutors(core: Core, before: Policy): void {
  const namesIn = ({ executors }: Policy): Set<string> => new Set([...executors.keys()].map(withoutProcessNumber));
  const [earlier, present] = [namesIn(before), namesIn(core.policy)];
  for (const name of core.registrations.keys()) {
    if (!earlier.has(withoutProcessNumber(name)) || present.has(withoutProcessNumber(name))) continue;
    core.registrations.delete(name);
    core.records.registrations.set(name, null);
  }
}
