/** Chooses the units for work: found cards by the rules of card-choice.ts, and all others by those of model/shares.ts. */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { Job } from '../model/job.js';
import { type Needs, ownCount, sharesOf } from '../model/needs.js';
import { chooseShares, fits, listShares, NO_SHARES, possibleUnits, type Shares } from '../model/shares.js';
import type { Core } from '../state.js';
import { CardChoice, type Outlook, type ShareRequest } from './card-choice.js';
import { freeShares, listedShares, residentUnits } from './units.js';

export type Chooser = Pick<CardChoice, 'least' | 'choose' | 'possible'>;

/** @param all the shares to choose from, whether they are free or not */
export function chooserOf(core: Core, name: string, all: Shares, outlook?: Outlook): Chooser {
  if (core.policy.isCards(name)) return new CardChoice(core, all, outlook);
  const least = ({ uses, shared }: ShareRequest): number => ownCount({ uses, ...(shared && { shared }) }, name);
  return {
    least,
    choose(free, request) {
      const count = least(request);
      const shares = count === 0 ? NO_SHARES : chooseShares(all, free, count, request.held);
      return { shares, fits: fits(shares, free) };
    },
    possible: (request) => possibleUnits(all, least(request), request.held),
  };
}

/**
 * Picks free units for `needs`, after the caller has checked the capacity. Undefined if no resource has named units.
 * @param planned the shares that `Budget` has chosen, because no earlier work waits for them
 */
export function pickUnits(core: Core, needs: Needs, planned: ResourceUnits, job?: Job): ResourceUnits | undefined {
  const picked = core.policy.resourcesOf(needs.uses).flatMap((name) => {
    const held = sharesOf(residentUnits(core, needs), name);
    if (!core.policy.units.has(name) && held.size === 0) return [];
    const free = freeShares(core, name);
    const choose = (outlook: Outlook) =>
      chooserOf(core, name, listedShares(core, name), outlook).choose(free, { ...needs, held, job });
    let own = sharesOf(planned, name);
    if (own.size === 0 || !fits(own, free)) {
      const choice = choose({});
      // Work that starts must have a card, or its program would see all of them.
      own = (choice.fits ? choice : choose({ ignoresReadings: true })).shares;
    }
    return [[name, [...listShares(held), ...listShares(own)]] as const];
  });
  return picked.length === 0 ? undefined : Object.fromEntries(picked);
}
