/**
 * Decides whether work fits a resource whose shares are not interchangeable, so that counting them is not enough. It
 * gives each earlier waiter the shares that it would take or wait for, and then places the work on the rest. A plan
 * places each waiter once, and none after the point where too few shares are left for the work that asks.
 *
 * The first job that lacks only these shares is the plan's keeper. Nobody knows which unit becomes free first, so all
 * units that could hold it are kept for it. Other work goes there only if it fits nowhere else, and the plan then names
 * the keeper, so that placement.ts can hold that work back.
 *
 * As everywhere in `Budget`, the shares of an idle resident executor count as free, because it can be evicted. They are
 * chosen only if no others fit.
 */
import type { Job } from '../model/job.js';
import { sharesOf, type Wanted } from '../model/needs.js';
import { type Choice, NO_SHARES, type Shares, sumShares, totalShares, without } from '../model/shares.js';
import type { Core } from '../state.js';
import type { ShareRequest } from './card-choice.js';
import { type Chooser, chooserOf } from './choosers.js';
import { possibleWaiters } from './nested-waits.js';
import { overtakes, type Waiter } from './turns.js';
import { freeShares, type Holder, listedShares, wholeUnits } from './units.js';

/** Waiting work. `keeps` names the resource of which its job is the keeper. */
export type Entry = Waiter & { readonly needs: Wanted; readonly keeps?: string | undefined };

/** The further shares that work can take now, and the earlier job for which one of their units is kept. */
export type Fit = { readonly shares: Shares; readonly keeper: Job | undefined };

/** Work with the same key finds the earlier waiters on the same shares, so one plan serves all of it. */
export function planKey({ job, needs: { shared, units } }: Entry): string {
  if (shared !== undefined) return `${shared.executor}\0${job?.priority}`;
  return units === undefined ? '' : JSON.stringify(units);
}

export class SharePlan {
  readonly #chooser: Chooser;
  #free: Shares;
  /** The shares of the resident executors that are busy, or that placed work needs. */
  readonly #residents = new Map<string, Shares>();
  /** The units on which waiting work has been placed. */
  readonly #claimed = new Set<string>();
  #keeper: Job | undefined;
  /** All shares of the units that are kept for the keeper. */
  #kept = NO_SHARES;
  /** How many entries of the line have been placed. */
  #placed = 0;

  /**
   * @param line the waiting work in its order. It may grow while the plan is in use.
   * @param asker any work with this plan's {@link planKey}
   * @param ignoresReadings whether to ask only what the host's own work leaves of its cards
   */
  constructor(
    private readonly core: Core,
    private readonly name: string,
    running: readonly Holder[],
    private readonly line: readonly Entry[],
    private readonly asker: Entry,
    ignoresReadings: boolean,
  ) {
    const isEvictable = (executor: string): boolean => !this.#residents.has(executor);
    this.#chooser = chooserOf(core, name, listedShares(core, name), { ignoresReadings, isEvictable });
    this.#free = freeShares(core, name, running);
    for (const { needs } of running)
      if (needs?.shared !== undefined) this.#residents.set(needs.shared.executor, this.#loaded(needs.shared.executor));
  }

  /** Where `needs` would go behind the whole line, or undefined if it must wait. It takes no shares. */
  fit(needs: Wanted, job: Job | undefined): Fit | undefined {
    const least = needs.units === undefined ? this.#chooser.least(needs) : 0;
    for (; least <= totalShares(this.#free); this.#placed++) {
      const other = this.line[this.#placed];
      if (other === undefined) return this.#fitLast(needs, job);
      if (!this.core.policy.drawsOn(other.needs.uses, this.name) && other.needs.units === undefined) continue;
      if (!overtakes(this.core, this.asker, other)) this.#claim(other);
    }
    return undefined;
  }

  /** The units that could hold the job. A job that needs only the shares of its loaded executor could use no other. */
  possibleUnits({ uses, shared }: Wanted, job: Job | undefined): string[] {
    const held = this.#loaded(shared?.executor ?? '');
    return this.#chooser.possible(held.size > 0 ? { uses, shared, held, job } : { uses, job });
  }

  #fitLast(needs: Wanted, job: Job | undefined): Fit | undefined {
    const { free, shares: taken, held, fits } = this.#place(needs, job, NO_SHARES);
    const isOverfull = (unit: string): boolean => (free.get(unit) ?? 0) < 0;
    if (!fits || [...taken.keys()].some(isOverfull)) return undefined;
    if ([...held.keys()].some((unit) => this.#claimed.has(unit) && isOverfull(unit))) return undefined;
    // An earlier job may have been given the shares for the load, but this one would begin it.
    const begun = needs.shared !== undefined && this.#loaded(needs.shared.executor).size === 0 ? held.keys() : [];
    const isKept = [...taken.keys(), ...begun].some((unit) => this.#kept.has(unit));
    return { shares: taken, keeper: isKept ? this.#keeper : undefined };
  }

  /** Subtracts the shares of waiting work. It leaves the asker's fixed shares free if it fits elsewhere. */
  #claim({ needs, job, keeps }: Entry): void {
    const { free, shares: taken, held } = this.#place(needs, job, this.#fixedShares(this.asker.needs));
    this.#free = free;
    for (const unit of taken.keys()) this.#claimed.add(unit);
    // An executor whose load finds no card is not placed, or its later jobs would seem to need none.
    if (needs.shared !== undefined && held.size > 0) this.#residents.set(needs.shared.executor, held);
    if (keeps !== this.name || this.#waitsForScripts(needs, job)) return;
    this.#keeper = job;
    this.#kept = wholeUnits(this.core, this.name, this.possibleUnits(needs, job));
  }

  /**
   * Whether the job fits only after the end of a script that may wait for a job of its own. Keeping units could then
   * block that job for ever, so none are kept.
   */
  #waitsForScripts({ uses }: Wanted, job: Job | undefined): boolean {
    const { core, name } = this;
    const holders = [...possibleWaiters(core)].map(({ terms }) => terms);
    if (holders.length === 0) return false;
    const chooser = chooserOf(core, name, listedShares(core, name), { ignoresReadings: true });
    return !chooser.choose(freeShares(core, name, holders), { uses, job }).fits;
  }

  /** The shares that work has no choice about, unless they are subtracted already. */
  #fixedShares({ units, shared }: Wanted): Shares {
    if (shared !== undefined) return this.#residents.has(shared.executor) ? NO_SHARES : this.#loaded(shared.executor);
    return wholeUnits(this.core, this.name, sharesOf(units, this.name).keys());
  }

  /** The shares that work would take, those that its resident executor would hold, and those that would stay free. */
  #place(needs: Wanted, job: Job | undefined, spared: Shares): Choice & { held: Shares; free: Shares } {
    const { uses, shared } = needs;
    const fixed = this.#fixedShares(needs);
    const choose = (free: Shares, request: ShareRequest): Choice =>
      this.#choose(free, { ...request, job }, spared, this.#idleShares(shared?.executor));
    if (shared === undefined) {
      const choice = fixed.size > 0 ? { shares: fixed, fits: true } : choose(this.#free, { uses });
      return { ...choice, held: NO_SHARES, free: without(this.#free, choice.shares) };
    }
    const placed = this.#residents.get(shared.executor);
    const isLoading = placed === undefined && fixed.size === 0;
    const loading = isLoading ? choose(this.#free, { uses: shared.uses }) : { shares: NO_SHARES, fits: true };
    const held = placed ?? (isLoading ? loading.shares : fixed);
    const free = placed === undefined ? without(this.#free, held) : this.#free;
    const own = choose(free, { uses, shared, held });
    const shares = sumShares([loading.shares, own.shares]);
    return { shares, fits: loading.fits && own.fits, held, free: without(free, own.shares) };
  }

  /** Chooses shares. If it can, it avoids the kept units above all, then the `spared` shares, then the `idle` ones. */
  #choose(free: Shares, request: ShareRequest, spared: Shares, idle: Shares): Choice {
    const avoidable = [idle.size > 0 ? [sumShares([idle, spared])] : [], spared.size > 0 ? [spared] : [], NO_SHARES];
    let choice: Choice = { shares: NO_SHARES, fits: false };
    for (const open of this.#kept.size > 0 ? [without(free, this.#kept), free] : [free]) {
      if (open !== free && totalShares(open) < this.#chooser.least(request)) continue;
      for (const avoided of avoidable.flat()) {
        choice = this.#chooser.choose(without(open, avoided), request);
        if (choice.fits) return choice;
      }
    }
    return choice;
  }

  #idleShares(except: string | undefined): Shares {
    const idle = [...this.core.residents.keys()].filter((each) => each !== except && !this.#residents.has(each));
    return sumShares(idle.map((each) => this.#loaded(each)));
  }

  #loaded(executor: string): Shares {
    return sharesOf(this.core.residents.get(executor)?.load?.units, this.name);
  }
}
