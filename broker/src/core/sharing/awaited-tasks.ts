/**
 * Keeps the jobs of a configured task in their place while its executor starts, after the broker's start or after the
 * reload that has added the task. The policy names that executor `task:KEY`. Without this, a later job would take their
 * resources only because its own executor was ready sooner.
 *
 * Only the dispatcher sees the stand-in. Unlike a placeholder for standby, it registers no task and reserves no job.
 */
import type { Policy } from '../model/needs.js';
import { after, type Core } from '../state.js';
import { START_TIMEOUT_MS, standIn } from './standby.js';

const PREFIX = 'task:';

/** Begins to await the tasks that the policy has gained since `before`, and forgets those that it has lost. */
export function awaitNewTasks(core: Core, before?: Policy): void {
  const { awaitedTasks, policy } = core;
  for (const task of awaitedTasks.keys()) if (!policy.executors.has(PREFIX + task)) awaitedTasks.delete(task);
  for (const [name, rules] of policy.executors) {
    const task = name.slice(PREFIX.length);
    if (!name.startsWith(PREFIX) || before?.executors.has(name) === true || core.servers.has(task)) continue;
    const peer = standIn(core, name, rules, undefined);
    peer.offeredSlots = rules.max_concurrency ?? 1;
    peer.maxConcurrency = peer.offeredSlots;
    awaitedTasks.set(task, peer);
    after(core, START_TIMEOUT_MS, () => {
      if (awaitedTasks.get(task) !== peer) return;
      awaitedTasks.delete(task);
      core.dispatchWanted = true;
    });
  }
}
