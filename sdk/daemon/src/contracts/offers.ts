/** The tasks that a host offers to its gateway, as `up` passes them on and `status` reads them. docs/guides/fleet-tasks.md */

export type OfferedValue = string | number | boolean;

export interface Offer {
  readonly task: string;
  /** The broker's names of the processes that the owner has configured for this task. */
  readonly executors: readonly string[];
  /** The values that a sender may choose, by argument. */
  readonly args: Readonly<Record<string, readonly OfferedValue[]>>;
  /** The configuration says so. Otherwise the executor must declare it. */
  readonly isIdempotent: boolean;
}

export interface OfferState extends Pick<Offer, 'task' | 'args'> {
  /** Why the gateway does not get it now. */
  readonly problem: 'unserved' | 'not_idempotent' | null;
}

/** A task without jobs. Its attribute `offers` lists each {@link OfferState}. */
export const OFFERS_TASK = 'reelhost.offers.v1';

/** The first argument of `reelhost executor command` for the processes behind `offer` and `gateway`. */
export const FLEET_FLAGS = { offers: '--serve-offers', transfers: '--serve-transfers', send: '--send' } as const;
