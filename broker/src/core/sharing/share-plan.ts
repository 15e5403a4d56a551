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
import { countOf, ownCount, sharesOf, type Wanted } from '../model/needs.js';
import {
  chooseShares,
  fits,
  NO_SHARES,
  possibleUnits,
  type Shares,
  sumShares,
  totalShares,
  without,
} from '../model/shares.js';
import type { Core } from '../state.js';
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
  readonly #all: Shares;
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
   */
  constructor(
    private readonly core: Core,
    private readonly name: string,
    running: readonly Holder[],
    private readonly line: readonly Entry[],
    private readonly asker: Entry,
  ) {
    this.#all = listedShares(core, name);
    this.#free = freeShares(core, name, running);
    for (const { needs } of running)
      if (needs?.shared !== undefined) this.#residents.set(needs.shared.executor, this.#loaded(needs.shared.executor));
  }

  /** Where `needs` would go behind the whole line, or undefined if it must wait. It takes no shares. */
  fit(needs: Wanted): Fit | undefined {
    const least = needs.units === undefined ? ownCount(needs, this.name) : 0;
    for (; least <= totalShares(this.#free); this.#placed++) {
      const other = this.line[this.#placed];
      if (other === undefined) return this.#fitLast(needs);
      if (countOf(other.needs.uses, this.name) === 0 && other.needs.units === undefined) continue;
      if (!overtakes(this.core, this.asker, other)) this.#claim(other);
    }
    return undefined;
  }

  #fitLast(needs: Wanted): Fit | undefined {
    const { free, taken, held } = this.#place(needs, NO_SHARES);
    const isOverfull = (unit: string): boolean => (free.get(unit) ?? 0) < 0;
    if ([...taken.keys()].some(isOverfull)) return undefined;
    if ([...held.keys()].some((unit) => this.#claimed.has(unit) && isOverfull(unit))) return undefined;
    // An earlier job may have been given the shares for the load, but this one would begin it.
    const begun = needs.shared !== undefined && this.#loaded(needs.shared.executor).size === 0 ? held.keys() : [];
    const isKept = [...taken.keys(), ...begun].some((unit) => this.#kept.has(unit));
    return { shares: taken, keeper: isKept ? this.#keeper : undefined };
  }

  /** Subtracts the shares of waiting work. It leaves the asker's fixed shares free if it fits elsewhere. */
  #claim({ needs, job, keeps }: Entry): void {
    const { free, taken, held } = this.#place(needs, this.#fixedShares(this.asker.needs));
    this.#free = free;
    for (const unit of taken.keys()) this.#claimed.add(unit);
    if (needs.shared !== undefined) this.#residents.set(needs.shared.executor, held);
    if (keeps !== this.name) return;
    const loaded = this.#loaded(needs.shared?.executor ?? '');
    const count = loaded.size > 0 ? ownCount(needs, this.name) : countOf(needs.uses, this.name);
    this.#keeper = job;
    this.#kept = wholeUnits(this.core, this.name, possibleUnits(this.#all, count, loaded));
  }

  /** The shares that work has no choice about, unless they are subtracted already. */
  #fixedShares({ units, shared }: Wanted): Shares {
    if (shared !== undefined) return this.#residents.has(shared.executor) ? NO_SHARES : this.#loaded(shared.executor);
    return wholeUnits(this.core, this.name, sharesOf(units, this.name).keys());
  }

  /** The shares that work would take, those that its resident executor would hold, and those that would stay free. */
  #place(needs: Wanted, spared: Shares): { taken: Shares; held: Shares; free: Shares } {
    const { shared } = needs;
    const fixed = this.#fixedShares(needs);
    const choose = (free: Shares, count: number, held?: Shares): Shares =>
      count === 0 ? NO_SHARES : this.#choose(free, count, held, spared, this.#idleShares(shared?.executor));
    if (shared === undefined) {
      const taken = fixed.size > 0 ? fixed : choose(this.#free, countOf(needs.uses, this.name));
      return { taken, held: NO_SHARES, free: without(this.#free, taken) };
    }
    const placed = this.#residents.get(shared.executor);
    const isLoading = placed === undefined && fixed.size === 0;
    const loading = isLoading ? choose(this.#free, countOf(shared.uses, this.name)) : NO_SHARES;
    const held = placed ?? (isLoading ? loading : fixed);
    const free = placed === undefined ? without(this.#free, held) : this.#free;
    const own = choose(free, ownCount(needs, this.name), held);
    return { taken: sumShares([loading, own]), held, free: without(free, own) };
  }

  /** Chooses shares. If it can, it avoids the kept units above all, then the `spared` shares, then the `idle` ones. */
  #choose(free: Shares, count: number, held: Shares | undefined, spared: Shares, idle: Shares): Shares {
    const avoidable = [idle.size > 0 ? [sumShares([idle, spared])] : [], spared.size > 0 ? [spared] : [], NO_SHARES];
    let shares = NO_SHARES;
    for (const open of this.#kept.size > 0 ? [without(free, this.#kept), free] : [free]) {
      if (open !== free && totalShares(open) < count) continue;
      for (const avoided of avoidable.flat()) {
        const left = without(open, avoided);
        shares = chooseShares(this.#all, left, count, held);
        if (fits(shares, left)) return shares;
      }
    }
    return shares;
  }

  #idleShares(except: string | undefined): Shares {
    const idle = [...this.core.residents.keys()].filter((each) => each !== except && !this.#residents.has(each));
    return sumShares(idle.map((each) => this.#loaded(each)));
  }

  #loaded(executor: string): Shares {
    return sharesOf(this.core.residents.get(executor)?.load?.units, this.name);
  }
}
