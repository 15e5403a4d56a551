/**
 * Starts each resident executor whose tasks are still unknown, so that it registers them. No job can trigger this first
 * start, because the broker does not know yet which jobs the executor serves.
 *
 * The executor queues for its resources ahead of all jobs. After a failed start it queues behind the waiting jobs, so
 * that it cannot starve them. If its starts keep failing, it may evict another resident executor only once per
 * {@link BROKEN_TRY_EVERY_MS}. That limit is lifted while a due job has no executor, because the job may need this one.
 */

import { GPU } from '@reelhost/protocol/internal';
import type { Needs } from '../model/needs.js';
import { processNeeds, type Resident } from '../model/resident.js';
import { Budget } from '../sharing/budget.js';
import { awaitsFirstQuery, capacityFault } from '../sharing/card-holders.js';
import { blockingResidents, evictFor } from '../sharing/eviction.js';
import { budgetAt, dropPositions, lastPosition } from '../sharing/hold-positions.js';
import { enclosingRuns } from '../sharing/nested-waits.js';
import { isExecutorPaused } from '../sharing/paused-executors.js';
import { beginLoad, hasUnservedJob, isOver, isResidentPaused, mayLoad, rulesOf, unload } from '../sharing/residents.js';
import { serversOf } from '../sharing/servers.js';
import { type Core, hostTime } from '../state.js';

const FIRST_POSITION = { priority: Number.POSITIVE_INFINITY, order: 0 };
/** After this many failed starts in a row, an executor counts as broken. */
const BROKEN_AFTER_FAILURES = 3;
/**
 * How long a resident executor whose starts keep failing must wait before it evicts another one to try again. The
 * broker retries on a timer because it has forgotten the executor's tasks, so no gateway sends a job that would start
 * it.
 */
const BROKEN_TRY_EVERY_MS = 600_000;

const keyOf = ({ name }: Resident): string => `resident.${name}`;

/** Updates the queue positions of the executors that await their first start. Call it before a round of dispatching. */
export function queueFirstStarts(core: Core): void {
  for (const [key, { needs }] of core.holdWaiters)
    if (needs.shared !== undefined && !core.residents.has(needs.shared.executor)) dropPositions(core, key);
  for (const resident of core.residents.values()) {
    const key = keyOf(resident);
    const isWanted = wantsFirstStart(core, resident);
    // A pause aborts a start that only serves to learn the executor's tasks, because the owner wants the memory back.
    if (
      !isWanted &&
      (core.isPaused || isExecutorPaused(core, resident.name)) &&
      resident.record.registration === null &&
      resident.load?.state === 'loading'
    )
      unload(core, resident);
    if (!isWanted || !mayLoad(core, resident) || defersToOthers(core, resident)) {
      dropPositions(core, key);
      continue;
    }
    const needs = needsOfStart(core, resident);
    const position = resident.record.hasFailed
      ? (core.holdWaiters.get(key) ?? lastPosition(core, needs))
      : FIRST_POSITION;
    const name = `executor ${resident.name}`;
    core.holdWaiters.set(key, { ...position, name, needs, positions: new Map(), timer: null });
  }
}

/**
 * Starts the resident executors that are queued for their first start, if their resources are available. Call it after
 * all due jobs have been considered. Returns whether running work may be waiting for one of those executors.
 */
export function beginFirstStarts(core: Core): boolean {
  let isAwaited = false;
  for (const resident of core.residents.values()) {
    const waiter = core.holdWaiters.get(keyOf(resident));
    if (waiter === undefined) continue;
    isAwaited ||= hasUnservedWork(core);
    // If a running job or an open session may need this executor, let the executor overtake the queued jobs. Those jobs
    // may in turn be waiting for that job or session to end.
    const budget = isAwaited ? new Budget(core) : budgetAt(core, waiter, waiter.needs);
    if (budget.lack(waiter.needs) !== null || awaitsFirstQuery(core, waiter.needs.uses)) continue;
    if (blockingResidents(core, waiter).length > 0) evictFor(core, waiter);
    else beginLoad(core, resident, budget);
  }
  return isAwaited;
}

/** The names of the resources that resident executors wait for in order to start and register their tasks. */
export function resourcesOfFirstStarts(core: Core): string[] {
  return [...core.residents.values()].flatMap((each) =>
    Object.keys(core.holdWaiters.get(keyOf(each))?.needs.uses ?? {}),
  );
}

/** Why the found cards cannot hold this executor, or undefined. A host that has found none still waits for them. */
export function sizeFault(core: Core, resident: Resident): string | undefined {
  const hasCards = core.policy.findsCards && core.policy.units.has(GPU);
  return hasCards ? capacityFault(core, rulesOf(core, resident).needs?.uses ?? {}) : undefined;
}

function wantsFirstStart(core: Core, resident: Resident): boolean {
  if (resident.record.registration !== null || isExecutorPaused(core, resident.name)) return false;
  // A queued start keeps the queries going, which is worth it for an impossible size only while a job waits.
  if (sizeFault(core, resident) !== undefined && !hasUnservedJob(core)) return false;
  const isHeld = core.policy.draining || isResidentPaused(core, resident);
  return !isHeld || hasUnservedWork(core);
}

/**
 * Whether to postpone the next start of a resident executor whose starts keep failing, because that start would evict
 * another resident executor.
 */
function defersToOthers(core: Core, resident: Resident): boolean {
  const { failures } = resident.record;
  if (failures === undefined || failures.count < BROKEN_AFTER_FAILURES || hasUnservedJob(core)) return false;
  if (blockingResidents(core, { needs: needsOfStart(core, resident) }).length === 0) return false;
  return !isOver(core, resident, failures.at + BROKEN_TRY_EVERY_MS - hostTime(core));
}

function needsOfStart(core: Core, resident: Resident): Needs {
  return processNeeds(resident.name, (rulesOf(core, resident).needs as Needs).uses);
}

/**
 * Whether a running job or an open session waits for a job that no executor serves. A pause or a stop lets such work
 * finish, and it may need an executor whose tasks are unknown.
 */
function hasUnservedWork(core: Core): boolean {
  if (core.executions.size + core.sessions.size === 0) return false;
  return [...core.lanes.tasks.values()]
    .flatMap((lanes) => [...lanes].flatMap((lane) => core.lanes.peek(lane) ?? []))
    .filter((job) => job.definition.sessionId !== null || enclosingRuns(core, job).length > 0)
    .some((job) => serversOf(core, job).length === 0);
}
