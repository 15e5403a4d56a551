/**
 * Keeps the queue positions of a client that waits for a hold. The client may wait for several pieces of work, such as
 * the model relay's requests. Each gets its own position when the client first lists it. Only the oldest piece blocks
 * jobs. When it is gone, the client falls back to the position of its next piece.
 */
import { type HoldWaiter, isAhead, type Position } from '../model/hold.js';
import { countOf, type Needs } from '../model/needs.js';
import { after, type Core } from '../state.js';
import { Budget } from './budget.js';

/** A waiting client loses its positions if it does not repeat its request within this time. */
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
export function lastPosition({ claims, lanes }: Core, { uses }: Needs): Position {
  const isCompetitor = (other: Needs): boolean =>
    other.exclusive || Object.keys(uses).some((name) => countOf(other.uses, name) > 0);
  const priority = claims.reduce(
    (least, { job, needs }) => (isCompetitor(needs) ? Math.min(least, job.priority) : least),
    0,
  );
  return { priority, order: lanes.lastOrder };
}

/**
 * Raises a client's priority to that of the jobs that were queued after it, but not above 0. Otherwise those jobs could
 * starve a client that is queued behind a job of low priority.
 */
function raisedPosition({ claims, executions }: Core, { priority, order }: Position): Position {
  const later = [...claims, ...executions.values()].filter(({ job }) => job.order > order);
  return { priority: later.reduce((most, { job }) => Math.max(most, Math.min(0, job.priority)), priority), order };
}

/**
 * The capacity that running work and earlier waiters leave for a hold. If `position` is null, every waiter is earlier.
 */
export function budgetAt(core: Core, position: Position | null, needs: Needs): Budget {
  const budget = new Budget(core);
  for (const claim of core.claims) if (position === null || isAhead(claim.job, position)) budget.take(claim.needs);
  // A client waits behind earlier resident executors that want to start, and such an executor waits behind earlier
  // clients. The client wins a tie.
  for (const other of core.holdWaiters.values()) {
    const isClient = other.needs.shared === undefined;
    if (isClient === (needs.shared === undefined)) continue;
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
