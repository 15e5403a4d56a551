/**
 * Handles `hold` and `release`, with which a client reserves resources for work that is not a job, such as a request to
 * a model server. A hold queues behind the jobs that already wait for those resources. Repeating the request extends
 * the hold, and the reply says whether a job is waiting for its resources. A waiting client keeps its queue positions
 * (hold-positions.ts) as long as it repeats the request, so that later jobs cannot starve it.
 *
 * A hold stays in the journal after `release`, until the client's connection closes. That spares later `hold` requests
 * a write to disk. In return, a restarted broker assumes that the resources are still held, until the client reconnects
 * or dies, or the hold expires.
 */

import { GPU, namesGpus, withoutGpus } from '@reelhost/protocol/internal';
import { UNANSWERED } from '../dispatch/card-views.js';
import { dispatch } from '../dispatch/dispatch.js';
import { refreshCards } from '../gpus/readings.js';
import { awaitEnd, releaseHold } from '../jobs/holds.js';
import { Hold, NO_JOB, type Position } from '../model/hold.js';
import { type ExecutionTerms, NO_TERMS } from '../model/job.js';
import { unitsOf, type Wanted } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import { fits, listShares } from '../model/shares.js';
import { capacityFault } from '../sharing/card-holders.js';
import { blockingResidents, type Demand, evictFor } from '../sharing/eviction.js';
import { budgetAt, dropPositions, keepPositions, positionsOf } from '../sharing/hold-positions.js';
import { freeShares, wholeUnits } from '../sharing/units.js';
import { after, type Core, hostTime, log, type RequestOf, refuse, reply } from '../state.js';

type Request = RequestOf<'hold'>;

const keyOf = (holdId: string): string => `hold.${holdId}`;

/** Handles `hold`. */
export function holdForClient(core: Core, peer: Peer, request: Request): void {
  const key = keyOf(request.hold_id);
  if (peer.hold !== null && peer.hold.run.executionId !== key) {
    return refuse(core, peer, request, 'invalid_request', 'a connection has one hold_id');
  }
  // Dispatch first, so that jobs enqueued in this commit batch claim their resources ahead of the hold.
  dispatch(core);
  const present = core.holds.get(key);
  if (core.policy.findsCards && core.gpus.cards === null && namesGpus(request.uses))
    return holdUnknownCards(core, peer, request, present);
  const demand = demandOf(core, request);
  core.holds.delete(key);
  // `request.waiters` has a number for each of the client's waiting operations, such as model requests. Each gets its
  // own queue position. A request that only sets `waits` gets one position, and loses it when the hold is granted.
  const waiters = request.waiters ?? (request.waits === true ? [0] : []);
  const positions = positionsOf(core, key, waiters, demand.needs, present !== undefined);
  const [first = null] = positions.values();
  const wanted = { ...demand.needs, units: demand.units };
  const blocker = blockerOf(core, wanted, first) ?? evictBlockingResidents(core, demand) ?? takenUnit(core, demand);
  // Do not queue a demand that exceeds the host's total resources, because it would block the jobs behind it.
  const isPossible = capacityFault(core, demand.needs.uses) === undefined;
  const keepsWaiting = blocker !== null || request.waiters !== undefined;
  if (isPossible && keepsWaiting) keepPositions(core, key, { needs: wanted, name: request.name, positions });
  else dropPositions(core, key);
  if (blocker === null) keep(core, peer, request, demand, present);
  else if (present !== undefined) {
    const { needs, units } = present.run.terms;
    keep(core, peer, request, { needs: needs ?? demand.needs, units }, present);
  }
  answer(core, peer, request, blocker === null ? 'held' : present === undefined ? 'refused' : 'wanted', blocker ?? '');
}

/** Until `nvidia-smi` has answered, no job gets a card, so a stored hold stays as it is. A new one must wait. */
function holdUnknownCards(core: Core, peer: Peer, request: Request, present: Hold | undefined): void {
  if (present === undefined) {
    refreshCards(core);
    return answer(core, peer, request, 'refused', core.gpus.fault ?? `the host waits for ${UNANSWERED}`);
  }
  const { needs, units } = present.run.terms;
  keep(core, peer, request, { needs: needs ?? { uses: request.uses, exclusive: false }, units }, present);
  answer(core, peer, request, 'held', '');
}

function answer(core: Core, peer: Peer, request: Request, state: 'held' | 'refused' | 'wanted', message: string): void {
  reply(core, peer, 'hold_state', request.request_id, `,"state":"${state}","message":${JSON.stringify(message)}`);
}

/** Handles `release`. Releasing a hold that does not exist succeeds too. */
export function releaseForClient(core: Core, peer: Peer, request: RequestOf<'release'>): void {
  releaseHold(core, keyOf(request.hold_id));
  reply(core, peer, 'accepted', request.request_id, '');
}

/** Keeps a disconnected client's hold until its process dies or the hold expires, because its work may continue. */
export function clientLeft(core: Core, { hold }: Peer): void {
  if (hold === null) return;
  const key = hold.run.executionId;
  if (core.holds.get(key) !== hold) return void core.records.holds.set(key, null);
  hold.timer?.cancel();
  hold.isLeftover = true;
  awaitEnd(core, hold);
}

/**
 * Returns the resources that a client's hold takes. If a resource has named units and the request names none, the hold
 * takes them all, because the broker cannot choose which unit the client's work uses. It takes all shares of a unit.
 */
function demandOf(core: Core, request: Request): Demand {
  const named = core.policy.resourcesOf(request.uses).flatMap((name) => {
    const chosen = unitsOf(request.units, name);
    const units = chosen.length > 0 ? chosen : core.policy.units.get(name)?.keys();
    return units === undefined ? [] : [[name, listShares(wholeUnits(core, name, units))] as const];
  });
  const hasCards = core.policy.findsCards && named.some(([name]) => name === GPU);
  const counts = named.map(([name, units]) => [name, core.policy.isCards(name) ? new Set(units).size : units.length]);
  const uses = { ...(hasCards ? withoutGpus(request.uses) : request.uses), ...Object.fromEntries(counts) };
  return { needs: { uses, exclusive: false }, units: named.length === 0 ? undefined : Object.fromEntries(named) };
}

function blockerOf(core: Core, needs: Wanted, position: Position | null): string | null {
  if (core.draining || core.degraded !== null) return 'the broker takes no work now';
  const fault = capacityFault(core, needs.uses);
  if (fault !== undefined) return fault;
  const budget = budgetAt(core, position, needs);
  if (budget.lack(needs) === 'host') return 'a job needs the whole host';
  const [scarce] = budget.scarce(needs);
  return scarce === undefined ? null : `a job needs resource ${scarce}`;
}

/**
 * Stops idle resident executors if that frees the requested resources. Returns the reason why the client must wait, or
 * null once no resident executor blocks the request.
 */
function evictBlockingResidents(core: Core, demand: Demand): string | null {
  const [resident] = blockingResidents(core, demand);
  if (resident === undefined) return null;
  evictFor(core, demand);
  return `executor ${resident.name} has not unloaded yet`;
}

function takenUnit(core: Core, { units = {} }: Demand): string | null {
  for (const [name, wanted] of Object.entries(units)) {
    const free = freeShares(core, name);
    const taken = [...new Set(wanted)].find((unit) => !fits(wholeUnits(core, name, [unit]), free));
    if (taken !== undefined) return `resource ${name} has no free unit ${taken}`;
  }
  return null;
}

function keep(core: Core, peer: Peer, request: Request, demand: Demand, present: Hold | undefined): void {
  const key = keyOf(request.hold_id);
  const stored = peer.hold;
  if (stored === null) {
    // Detach the hold from the client's previous connection, which may still be open.
    for (const other of core.peers.values()) if (other.hold?.run.executionId === key) other.hold = null;
  }
  const found =
    stored === null
      ? request.pid && core.world.processes.find(request.pid, request.pid_namespace ?? null)
      : { pid: stored.run.pid, mark: stored.run.terms.mark };
  const { pid = null, mark = null } = found || {};
  const terms: ExecutionTerms = { ...NO_TERMS, ...demand, identity: key, mark };
  // Store the hold with no time used and its clock paused, so that a restarted broker grants it the full timeout.
  // Extending a hold does not update the journal, so with a running clock the hold would expire too early.
  const clock = { since: hostTime(core), heldAt: hostTime(core) };
  const startedAt = present?.run.startedAt ?? core.now.wall;
  const run = { executionId: key, runtimeId: peer.runtimeId, pid, extension: true, idempotent: false, startedAt };
  const longestMs = Math.max(request.timeout_ms, stored?.timeoutMs ?? 0);
  const hold = new Hold({ ...run, clock, terms }, NO_JOB, request.name, longestMs);
  const isStored = stored?.timeoutMs === longestMs && JSON.stringify(stored.run.terms) === JSON.stringify(terms);
  if (!isStored) core.records.holds.set(key, hold);
  present?.timer?.cancel();
  hold.timer = after(core, request.timeout_ms, () => {
    log(core, 'warn', 'hold.expired', { name: request.name, runtimeId: peer.runtimeId, peerPid: pid });
    releaseHold(core, key);
  });
  core.holds.set(key, hold);
  // Dispatch again if an existing hold has changed. After a reload of the policy it may cover fewer units, and waiting
  // jobs can use the rest.
  core.dispatchWanted ||= present !== undefined && !isStored;
  peer.hold = hold;
}
