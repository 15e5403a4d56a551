/**
 * Keeps the queue positions of clients that wait for a hold.
 *
 * A client may need one hold for several requests of its own. For example, the model relay may have three model
 * requests that wait for the GPU. The client numbers them in the `waiters` field of `hold`, and each new number gets a
 * position at the end of the queue. The client waits at the position of its oldest request, where it blocks later jobs.
 * Once it stops listing that request, it moves back to the position of the next one.
 */
import { type HoldWaiter, isAhead, type Position } from '../model/hold.js';
import type { Needs } from '../model/needs.js';
import { after, type Core } from '../state.js';
import { Budget } from './budget.js';
import { isShutOut } from './card-choice.js';

/** A waiting client loses its queue positions unless it sends `hold` again within this time. */
const POSITION_TIMEOUT_MS = 5_000;

export function positionsOf(
  core: Core,
  key: string,
  waiters: readonly number[],
  needs: Needs,
  isHeld: boolean,
): Map<number, Position> {
  const known = core.holdWaiters.get(key)?.positions;
  const last = lastPosition(core, needs);
  const positions = new Map<number, Position>();
  for (const waiter of waiters) {
    const kept = known?.get(waiter);
    const mayRise = kept !== undefined && positions.size === 0 && !isHeld;
    positions.set(waiter, mayRise ? raisedPosition(core, kept) : (kept ?? last));
  }
  return positions;
}

/** The position behind every job that waits for the same resources, whatever that job's priority. */
export function lastPosition({ claims, lanes, policy }: Core, { uses }: Needs): Position {
  const isCompetitor = (other: Needs): boolean =>
    other.exclusive || Object.keys(uses).some((name) => policy.drawsOn(other.uses, name));
  const priority = claims.reduce(
    (least, { job, needs }) => (isCompetitor(needs) ? Math.min(least, job.priority) : least),
    0,
  );
  return { priority, order: lanes.lastOrder };
}

/**
 * Raises a waiting client's priority to the highest among the jobs that were queued after it, but not above 0. A client
 * gets a low priority when it queues behind a low-priority job, and later jobs could otherwise starve it.
 */
function raisedPosition({ claims, executions }: Core, { priority, order }: Position): Position {
  const later = [...claims, ...executions.values()].filter(({ job }) => job.order > order);
  return { priority: later.reduce((most, { job }) => Math.max(most, Math.min(0, job.priority)), priority), order };
}

/**
 * Returns the capacity that is left for a hold at this queue position, after running work and the work that waits ahead
 * of it. A null `position` means the end of the queue.
 */
export function budgetAt(core: Core, position: Position | null, needs: Needs): Budget {
  const budget = new Budget(core);
  for (const claim of core.claims) if (position === null || isAhead(claim.job, position)) budget.take(claim.needs);
  // Clients and resident executors that wait to start share one queue, so subtract the earlier waiters of the other
  // kind. Waiters of the same kind do not count. At equal positions, the client goes first.
  for (const other of core.holdWaiters.values()) {
    const isClient = other.needs.shared === undefined;
    if (isClient === (needs.shared === undefined) || isShutOut(core, other.needs)) continue;
    if (position === null || (isClient ? isAhead(other, position) : !isAhead(position, other)))
      budget.take(other.needs);
  }
  return budget;
}

export function keepPositions(core: Core, key: string, waiter: Omit<HoldWaiter, keyof Position | 'timer'>): void {
  const [first] = waiter.positions.values();
  if (first === undefined) return dropPositions(core, key);
  const before = core.holdWaiters.get(key);
  before?.timer?.cancel();
  const timer = after(core, POSITION_TIMEOUT_MS, () => dropPositions(core, key));
  core.holdWaiters.set(key, { ...waiter, ...first, timer });
  // The jobs between the old position and the new one may start now.
  core.dispatchWanted ||= before !== undefined && (before.order !== first.order || before.priority !== first.priority);
}

export function dropPositions(core: Core, key: string): void {
  core.holdWaiters.get(key)?.timer?.cancel();
  if (core.holdWaiters.delete(key)) core.dispatchWanted = true;
}
