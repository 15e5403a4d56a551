/**
 * Looks for a task that a due job needs but no executor has registered. A resident executor may have that task, if its
 * last process was stopped before it had registered all its tasks. So the broker starts such an executor again.
 *
 * The job's task name may simply be mistyped, so this start uses only resources that no other work wants. Other work
 * can evict the executor once it has started.
 */
import { backoffMs } from '@reelhost/daemon/backoff';
import { namesGpus } from '@reelhost/protocol/internal';
import { processNeeds } from '../model/resident.js';
import { blockingResidents, evictFor } from '../sharing/eviction.js';
import { budgetAt } from '../sharing/hold-positions.js';
import {
  beginLoad,
  isOver,
  isResidentPaused,
  LATE_TASK_MS,
  mayLoad,
  needsDiscovery,
  rulesOf,
} from '../sharing/residents.js';
import type { Core } from '../state.js';

/** Restarts resident executors to see whether they have further tasks. Call it after a whole round of dispatching. */
export function discoverLateTasks(core: Core): void {
  for (const resident of core.residents.values()) {
    const rules = rulesOf(core, resident);
    const needs = processNeeds(resident.name, rules.needs?.uses ?? {});
    const isHeld = core.policy.draining || isResidentPaused(core, resident);
    const isWanted = !isHeld && mayLoad(core, resident) && needsDiscovery(core, resident);
    // No found card counts as free without current figures, and the job itself causes no query.
    core.gpus.hasShutOutJob ||= isWanted && namesGpus(needs.uses);
    if (!isWanted || isAnyLoading(core) || budgetAt(core, null, needs).lack(needs) !== null) {
      resident.needsDiscoverySince = null;
      continue;
    }
    resident.needsDiscoverySince ??= core.now.mono;
    // Double the delay after each try. Other jobs may keep evicting this executor before it has registered all its
    // tasks, and each try makes them wait for their own executor to start again.
    const delayMs = backoffMs({ firstMs: LATE_TASK_MS, maxMs: Number.POSITIVE_INFINITY }, resident.searches);
    if (!isOver(core, resident, resident.needsDiscoverySince + delayMs - core.now.mono)) continue;
    if (blockingResidents(core, { needs }).length > 0) evictFor(core, { needs });
    else {
      resident.searches++;
      beginLoad(core, resident, budgetAt(core, null, needs));
    }
  }
}

function isAnyLoading(core: Core): boolean {
  return [...core.residents.values()].some(({ load }) => load?.state === 'loading');
}
