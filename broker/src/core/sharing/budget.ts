/**
 * Tracks the host's free capacity during one round of dispatching. It subtracts the resources of running work, and
 * those that earlier jobs and clients wait for. So small jobs that arrive later cannot starve a large request.
 */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import { type HoldWaiter, isAhead } from '../model/hold.js';
import type { Job } from '../model/job.js';
import { countOf, type Needs, ownCount, type Wanted } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import { listShares, NO_SHARES } from '../model/shares.js';
import type { Core } from '../state.js';
import { isShutOut } from './card-choice.js';
import { idleCoordinators } from './coordinators.js';
import { type Entry, type Fit, planKey, SharePlan } from './share-plan.js';
import { overtakes } from './turns.js';
import { awaitedNeeds, awaitedOfResident, countedNeeds, type Holder, holderOf, isCountable } from './units.js';

/** Whether a whole-host job would have to wait. */
export function hasRunningWork(core: Core): boolean {
  return core.executions.size + core.holds.size > idleCoordinators(core);
}

/** A filter that says whether an execution's resources count as being in use. */
export type Counts = (executionId: string) => boolean;

export const EVERYTHING: Counts = () => true;

export class Budget {
  /**
   * The executors for whose slots an earlier job waits. They get no prefetched jobs, which would take each slot as soon
   * as it becomes free.
   */
  readonly awaited = new Set<Peer>();
  readonly #taken = new Map<string, number>();
  /** The waiting jobs and clients whose resources have been subtracted. A resident executor's job may overtake them. */
  readonly #waiters: Entry[] = [];
  /** The running and waiting work that shares a resident executor's resources. `#taken` leaves it out. */
  readonly #sharers: Entry[] = [];
  /** The running work, and the waiting work in its order, for the resources that need a {@link SharePlan}. */
  readonly #running: Holder[] = [];
  readonly #line: Entry[] = [];
  /** The plans by resource and {@link planKey}. They last until work starts. */
  readonly #plans = new Map<string, SharePlan>();
  /** The resources that have a keeper (see share-plan.ts). */
  readonly #kept = new Set<string>();
  readonly #countable = new Map<string, boolean>();
  readonly #passed = new Set<HoldWaiter>();
  /** The number of jobs in each queue that wait only for their executor to start. */
  readonly #reserved = new Map<string, number>();
  #isHostTaken = false;

  /** With `counts`, the budget answers a question about the host's own work, so other programs' memory is ignored. */
  constructor(
    private readonly core: Core,
    private readonly counts = EVERYTHING,
  ) {
    for (const [id, hold] of core.holds) if (counts(id)) this.hold(holderOf(hold));
  }

  /** Subtracts the resources of running work. */
  hold(holder: Holder): void {
    const needs = countedNeeds(this.core, holder);
    if (needs === null) return;
    this.#running.push(holder);
    if (this.#plans.size > 0) this.#plans.clear();
    this.#count(needs);
  }

  /**
   * Subtracts the needs of waiting work. Also pass its job or its hold request if a resident executor's job may
   * overtake it.
   */
  take(needs: Wanted | null, job?: Job, request?: HoldWaiter): void {
    if (needs === null) return;
    this.#line.push({ needs, job, request });
    this.#count(needs, job, request);
  }

  /** Like {@link take}, for a job. `keeps` names the resource of which the job is the keeper. */
  claim({ job, needs, keeps }: Entry): void {
    if (keeps !== undefined) this.#kept.add(keeps);
    this.#line.push({ needs, job, keeps });
    this.#count(needs, job);
  }

  /** The resource of which a job that waits for resources alone becomes the keeper, if any. Ask before it claims. */
  keepable(needs: Needs, job: Job): string | undefined {
    const { policy } = this.core;
    const isOpen = (name: string): boolean => policy.divided.has(name) && !this.#kept.has(name);
    if (!policy.resourcesOf(needs.uses).some(isOpen)) return undefined;
    const [name, other] = this.scarce(needs, job);
    if (name === undefined || other !== undefined || !isOpen(name)) return undefined;
    return this.#plan(name, needs, job).possibleUnits(needs, job).length > 0 ? name : undefined;
  }

  /** For a job that fits: the earlier job for which a unit that it would take is kept, and that unit's resource. */
  keeperBefore(needs: Needs | null, job: Job): { readonly keeper: Job; readonly name: string } | undefined {
    for (const name of this.#kept) {
      const keeper =
        needs !== null && this.core.policy.drawsOn(needs.uses, name) && this.#fit(name, needs, job)?.keeper;
      if (keeper) return { keeper, name };
    }
    return undefined;
  }

  #count(needs: Needs, job?: Job, request?: HoldWaiter): void {
    if (needs.shared !== undefined) return void this.#sharers.push({ needs, job, request });
    if (job !== undefined || request !== undefined) this.#waiters.push({ needs, job, request });
    this.#isHostTaken ||= needs.exclusive;
    for (const [name, count] of Object.entries(needs.uses)) this.#taken.set(name, (this.#taken.get(name) ?? 0) + count);
  }

  /** Counts a job as running while its executor starts, so that no later job overtakes it. */
  reserve(queue: string, needs: Needs | null): void {
    this.#reserved.set(queue, this.reservedIn(queue) + 1);
    this.take(needs);
    // The executor may just have got the shares for its load.
    if (needs?.shared !== undefined) this.#plans.clear();
  }

  reservedIn(queue: string): number {
    return this.#reserved.get(queue) ?? 0;
  }

  /** Subtracts the needs of the clients that wait for a hold ahead of this job. */
  advanceTo(job: Job): void {
    for (const [key, waiter] of this.core.holdWaiters) {
      if (this.#passed.has(waiter) || isAhead(job, waiter) || isShutOut(this.core, waiter.needs)) continue;
      this.#passed.add(waiter);
      // Skip a client that already has a hold. All its requests share that hold, which is already subtracted.
      if (!this.core.holds.has(key)) this.take(awaitedNeeds(this.core, waiter), undefined, waiter);
    }
  }

  /**
   * Returns the shortage that blocks these needs, if any. `host` means that this or other work needs the whole host.
   */
  lack(needs: Wanted | null, job?: Job): 'host' | 'resource' | null {
    if (this.#isHostTaken || this.#sharersBefore(needs, job).some(({ exclusive }) => exclusive)) return 'host';
    if (needs === null) return null;
    if (needs.exclusive) {
      if (this.#requestsBefore(needs, job).length + this.#reserved.size > 0 || hasRunningWork(this.core)) return 'host';
    }
    return this.scarce(needs, job).length > 0 ? 'resource' : null;
  }

  /** The resources of which too little is left. */
  scarce(needs: Wanted, job?: Job): string[] {
    const { policy } = this.core;
    const all = [...this.#sharersBefore(needs, job), needs];
    const awaited = this.#requestsBefore(needs, job).flatMap((request) => awaitedOfResident(this.core, request, needs));
    const overtaken = this.#overtakenBy(needs, job);
    return policy.resourcesOf(needs.uses).filter((name) => {
      if (awaited.includes(name)) return true;
      if (!this.#isCountable(name)) return this.#fit(name, needs, job) === undefined;
      const taken = (this.#taken.get(name) ?? 0) - totalOf(overtaken, name);
      return taken + totalOf(all, name) > countOf(policy.resources, name);
    });
  }

  /** The shares that work should get, for each resource of which it cannot take just any free ones. */
  plannedShares(needs: Needs, job?: Job): ResourceUnits {
    const names = this.core.policy.resourcesOf(needs.uses).filter((name) => !this.#isCountable(name));
    return Object.fromEntries(
      names.map((name) => [name, listShares(this.#fit(name, needs, job)?.shares ?? NO_SHARES)]),
    );
  }

  #isCountable(name: string): boolean {
    if (!this.#countable.has(name)) this.#countable.set(name, isCountable(this.core, name));
    return this.#countable.get(name) === true;
  }

  #fit(name: string, needs: Wanted, job: Job | undefined): Fit | undefined {
    return this.#plan(name, needs, job).fit(needs, job);
  }

  #plan(name: string, needs: Wanted, job: Job | undefined): SharePlan {
    const asker = { job, needs };
    const key = `${name}\0${planKey(asker)}`;
    let plan = this.#plans.get(key);
    if (plan === undefined) {
      plan = new SharePlan(this.core, name, this.#running, this.#line, asker, this.counts !== EVERYTHING);
      this.#plans.set(key, plan);
    }
    return plan;
  }

  #overtakenBy(needs: Needs, job: Job | undefined): Needs[] {
    // Only a job of a resident executor can overtake (see turns.ts), so other jobs skip the scan of the waiters.
    if (needs.shared === undefined) return [];
    return this.#waiters.flatMap((other) => (overtakes(this.core, { job, needs }, other) ? other.needs : []));
  }

  #requestsBefore(needs: Needs, job: Job | undefined): HoldWaiter[] {
    return [...this.#passed].filter(
      (request) => !overtakes(this.core, { job, needs }, { request, needs: request.needs }),
    );
  }

  #sharersBefore(needs: Needs | null, job: Job | undefined): Needs[] {
    return this.#sharers.flatMap((other) => (overtakes(this.core, { job, needs }, other) ? [] : other.needs));
  }
}

/** Sums the use of one resource. The hold of a resident executor counts once, however many jobs share it. */
function totalOf(all: readonly Needs[], name: string): number {
  const held = new Map(all.map(({ shared }) => [shared?.executor, countOf(shared?.uses ?? {}, name)]));
  return [...held.values(), ...all.map((needs) => ownCount(needs, name))].reduce((sum, count) => sum + count, 0);
}
