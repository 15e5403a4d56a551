/**
 * A resident executor may have made way before it had registered all its tasks, so a job that nobody serves has it loaded
 * again. The task's name may as well be mistyped. So this uses only idle resources, and makes way once it has loaded.
 */
import { processNeeds } from '../model/resident.js';
import { blockingResidents, evictFor } from '../sharing/eviction.js';
import { budgetAt } from '../sharing/hold-positions.js';
import { beginLoad, isOver, LATE_TASK_MS, mayLoad, needsDiscovery, rulesOf } from '../sharing/residents.js';
import type { Core } from '../state.js';

/** Call it after a whole round, when the jobs have made their claims. */
export function discoverLateTasks(core: Core): void {
  for (const resident of core.residents.values()) {
    const rules = rulesOf(core, resident);
    const needs = processNeeds(resident.name, rules.needs?.uses ?? {});
    const isHeld = core.policy.draining || (core.isPaused && rules.ignore_pause !== true);
    const isWanted = !isHeld && mayLoad(core, resident) && needsDiscovery(core, resident);
    if (!isWanted || isAnyLoading(core) || budgetAt(core, null, needs).lack(needs) !== null) {
      resident.needsDiscoverySince = null;
      continue;
    }
    resident.needsDiscoverySince ??= core.now.mono;
    // The wait doubles, because regular jobs could cut each search short, and pay with a load each time.
    if (!isOver(core, resident, resident.needsDiscoverySince + LATE_TASK_MS * 2 ** resident.searches - core.now.mono))
      continue;
    if (blockingResidents(core, { needs }).length > 0) evictFor(core, { needs });
    else {
      resident.searches++;
      beginLoad(core, resident);
    }
  }
}

function isAnyLoading(core: Core): boolean {
  return [...core.residents.values()].some(({ load }) => load?.state === 'loading');
}
