/**
 * Loads a resident executor again when a job has no executor, because it may have been evicted before it had registered
 * all its tasks. The job's task name may simply be mistyped, so this uses only idle resources, and the executor can be
 * evicted once it has loaded.
 */
import { processNeeds } from '../model/resident.js';
import { blockingResidents, evictFor } from '../sharing/eviction.js';
import { budgetAt } from '../sharing/hold-positions.js';
import { beginLoad, isOver, LATE_TASK_MS, mayLoad, needsDiscovery, rulesOf } from '../sharing/residents.js';
import type { Core } from '../state.js';

/** Loads the executors that need discovery. Call it after a whole round, when the jobs have made their claims. */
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
    // The delay doubles, because regular jobs could cut each discovery short, and wait for a reload of their own
    // executor each time.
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
