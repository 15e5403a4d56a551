/**
 * Makes the scheduling decision for one job. dispatch.ts calls it for each job in queue order, and applies the result.
 */

import { FIELD_LEVELS, fitsPlainClient } from '../jobs/job-view.js';
import { isBehind } from '../jobs/pacing.js';
import type { Job, Secrets } from '../model/job.js';
import type { Needs } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import type { Lane } from '../model/ready-lanes.js';
import type { Budget } from '../sharing/budget.js';
import { residentCardFault } from '../sharing/card-holders.js';
import type { Demand } from '../sharing/eviction.js';
import type { Core } from '../state.js';
import { ancestorsOf, loanFault } from '../steps/lending.js';
import { needsCopies } from './pinned-sources.js';
import { evictionDemand, findPlacement, type Placement, stoppingDependency } from './placement.js';
import type { WithheldJobs } from './withheld-jobs.js';

/** The first job of a lane. */
export type Head = { readonly lane: Lane; readonly job: Job };
export type Reserved = Head & { readonly peer: Peer };

/** The capacity that earlier jobs have taken or claimed in one round of dispatching. */
export interface Round {
  readonly budget: Budget;
  /**
   * The jobs that have reserved a slot of an executor on standby, and wait for it to start. They are taken out of their
   * lanes for this round, so that the jobs behind them can reserve the executor's other slots.
   */
  readonly reserved: Reserved[];
  readonly withheld: WithheldJobs;
  /** The resources requested by the jobs that cannot start until a resident executor has been evicted. */
  readonly demands: Demand[];
  /** The queues whose next job has been considered, and waits. */
  readonly waitingQueues: Set<string>;
}

/** The executor that is to get a job, and the job's needs on that executor. */
type Target = { readonly peer: Peer; readonly needs: Needs | null };

export type Decision =
  | { readonly kind: 'holdBack' }
  | { readonly kind: 'failStep' | 'failJob'; readonly why: string }
  | { readonly kind: 'wait'; readonly placement: Placement }
  | ({ readonly kind: 'evict'; readonly demand: Demand } & Target)
  | ({ readonly kind: 'awaitSlot' | 'reserve' | 'withhold' } & Target)
  | { readonly kind: 'awaitSecrets' | 'reroute' | 'awaitCopies' }
  | ({ readonly kind: 'start'; readonly secrets: Secrets | null } & Target);

/**
 * Decides what happens to the job at the head of a lane. The first rule that applies decides:
 *
 *  1. `holdBack`: a dependency runs again or is still stopping, or a service that the job needs is down.
 *  2. `failStep`: it is a step that needs more than its ancestors can ever leave it. `failJob`: all its executors are
 *     resident, and loaded on cards that are too small for it.
 *  3. `wait`: no executor can take it now. placement.ts lists the blockers.
 *  4. `evict`: a resident executor must exit first.
 *  5. `withhold`: the executor of its task is starting for the first time.
 *  6. `awaitSlot`: its executor is on standby, and earlier jobs have reserved all slots.
 *  7. `reserve`: its executor is on standby, and must start for it.
 *  8. `withhold`: its executor has not read its earlier jobs yet.
 *  9. `awaitSecrets`: a restart has lost its secrets.
 * 10. `reroute`: it is too large for its executor, which speaks plain Tay.
 * 11. `awaitCopies`: its session's pinned sources must become copies first.
 * 12. `start`: nothing blocks it.
 *
 * The core is not changed. But `findPlacement` advances the round's budget to this job, so call this in queue order.
 */
export function decide(core: Core, round: Round, { lane, job }: Head): Decision {
  if (isBlocked(core, job)) return { kind: 'holdBack' };
  const awaited = core.awaitedTasks.get(job.definition.task);
  const placement = findPlacement(core, job, lane.route, round.budget, awaited && [awaited]);
  if (placement.blocker === 'loan')
    return { kind: 'failStep', why: loanFault(core, ancestorsOf(core, job), placement.needs) as string };
  if (placement.blocker === 'card') return { kind: 'failJob', why: residentCardFault(core, placement.needs) as string };
  if (placement.blocker !== null) return { kind: 'wait', placement };
  const { peer, needs } = placement;
  const demand = evictionDemand(core, job, needs, round.budget);
  if (demand !== null) return { kind: 'evict', demand, peer, needs };
  if (peer === awaited) return { kind: 'withhold', peer, needs };
  if (peer.isPlaceholder && isFullyReserved(round, peer)) return { kind: 'awaitSlot', peer, needs };
  if (peer.isPlaceholder) return { kind: 'reserve', peer, needs };
  if (isBehind(core, peer)) return { kind: 'withhold', peer, needs };
  const { secrets } = job;
  if (secrets === 'missing') return { kind: 'awaitSecrets' };
  if (!peer.extension && !fitsPlainWorker(core, job, secrets)) return { kind: 'reroute' };
  if (needsCopies(core, job, peer)) return { kind: 'awaitCopies' };
  return { kind: 'start', peer, needs, secrets };
}

function isBlocked(core: Core, job: Job): boolean {
  return job.blockers > 0 || stoppingDependency(core, job) !== undefined || core.outages.probeBefore(job) !== undefined;
}

function isFullyReserved({ reserved }: Round, peer: Peer): boolean {
  return reserved.filter((other) => other.peer === peer).length >= peer.maxConcurrency;
}

/** Whether a plain Tay connection can take the job. Tay's client drops all its work if a message is too large. */
function fitsPlainWorker(core: Core, job: Job, secrets: Secrets | null): boolean {
  return fitsPlainClient(core, job.args ?? core.archive.readArgs(job), FIELD_LEVELS, secrets?.growth);
}
