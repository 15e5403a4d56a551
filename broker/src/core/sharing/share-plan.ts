/**
 * Decides whether work fits a resource whose shares are not interchangeable, so that counting them is not enough. It
 * gives each earlier waiter the shares that it would take or wait for, and then places the work on the rest.
 *
 * As everywhere in `Budget`, the shares of an idle resident executor count as free, because it can be evicted. They are
 * chosen only if no others fit.
 */
import { countOf, ownCount, unitsOf, type Wanted } from '../model/needs.js';
import { chooseShares, fits, type Shares, without } from '../model/shares.js';
import type { Core } from '../state.js';
import { freeShares, type Holder, listedShares, wholeUnits } from './units.js';

export class SharePlan {
  readonly #all: Shares;
  #free: Shares;
  /** The shares of the resident executors that are busy, or that placed work needs. */
  readonly #residents = new Map<string, readonly string[]>();
  /** The units on which waiting work has been placed. */
  readonly #claimed = new Set<string>();

  constructor(
    private readonly core: Core,
    private readonly name: string,
    running: readonly Holder[],
  ) {
    this.#all = listedShares(core, name);
    this.#free = freeShares(core, name, running);
    for (const { needs } of running)
      if (needs?.shared !== undefined) this.#residents.set(needs.shared.executor, this.#loaded(needs.shared.executor));
  }

  /** Returns the further shares that `needs` would take behind the `earlier` waiters, or undefined if it must wait. */
  placeBehind(earlier: readonly Wanted[], needs: Wanted): string[] | undefined {
    for (const other of earlier) this.#place(other, this.#fixedShares(needs));
    const taken = this.#place(needs, []);
    const used = [...taken, ...(this.#residents.get(needs.shared?.executor ?? '') ?? [])];
    return used.some((unit) => this.#claimed.has(unit) && (this.#free.get(unit) ?? 0) < 0) ? undefined : taken;
  }

  /** The shares that work has no choice about, unless they are subtracted already. */
  #fixedShares({ units, shared }: Wanted): readonly string[] {
    if (shared !== undefined) return this.#residents.has(shared.executor) ? [] : this.#loaded(shared.executor);
    return wholeUnits(this.core, this.name, unitsOf(units, this.name));
  }

  /** Subtracts the shares of waiting work. It leaves the `spared` ones free if it fits elsewhere. */
  #place(needs: Wanted, spared: readonly string[]): string[] {
    const { shared } = needs;
    const fixed = this.#fixedShares(needs);
    if (shared === undefined)
      return fixed.length > 0 ? this.#claim(fixed) : this.#choose(countOf(needs.uses, this.name), spared);
    let loading: string[] = [];
    if (!this.#residents.has(shared.executor)) {
      this.#free = without(this.#free, fixed);
      if (fixed.length === 0) loading = this.#choose(countOf(shared.uses, this.name), spared);
      this.#residents.set(shared.executor, [...fixed, ...loading]);
    }
    return [...loading, ...this.#choose(ownCount(needs, this.name), spared, this.#residents.get(shared.executor))];
  }

  #choose(count: number, spared: readonly string[], held?: readonly string[]): string[] {
    if (count === 0) return [];
    const idle = [...this.core.residents.keys()].flatMap((each) =>
      this.#residents.has(each) ? [] : this.#loaded(each),
    );
    for (const avoided of [[...idle, ...spared], spared]) {
      const free = without(this.#free, avoided);
      const shares = chooseShares(this.#all, free, count, held);
      if (fits(shares, free)) return this.#claim(shares);
    }
    return this.#claim(chooseShares(this.#all, this.#free, count, held));
  }

  #claim(shares: readonly string[]): string[] {
    for (const unit of shares) this.#claimed.add(unit);
    this.#free = without(this.#free, shares);
    return [...shares];
  }

  #loaded(executor: string): readonly string[] {
    return unitsOf(this.core.residents.get(executor)?.load?.units, this.name);
  }
}
