/**
 * Chooses the cards for work that uses `gpu` or `gpu_gib` on a host that has found its cards. Both draw on the resource
 * `gpu`, whose units have a share for each GiB. Unlike other shares, those of a job are never split across cards.
 *
 * Other programs' memory takes no shares. It decides whether a card is ready for the work, and whether the work may
 * wait for that card at all.
 */
import { gibOf, MIB_PER_GIB } from '@reelhost/daemon/gpus/listing';
import type { ResourceCounts } from '@reelhost/protocol';
import { GPU, GPU_GIB, namesGpus } from '@reelhost/protocol/internal';
import { isPrivate } from '../jobs/access.js';
import type { Card } from '../model/gpus.js';
import type { Job } from '../model/job.js';
import { countOf, type Needs, sharesOf, type Wanted } from '../model/needs.js';
import type { Peer } from '../model/peer.js';
import { type Choice, NO_SHARES, type Shares } from '../model/shares.js';
import type { Core } from '../state.js';
import { residentKey } from './card-holders.js';
import { serversOf } from './servers.js';
import { listedShares, residentUnits } from './units.js';

/** Freed memory shows up to a few seconds after its process has exited. */
const FREED_WITHIN_MS = 5_000;

/** The work for which shares are chosen. `shared` and `held` are what its resident executor uses and holds. */
export interface ShareRequest {
  readonly uses: ResourceCounts;
  readonly held?: Shares | undefined;
  readonly shared?: Needs['shared'];
  readonly job?: Job | undefined;
}

/** One card that could hold the work. */
export interface Candidate {
  readonly unit: string;
  /** The further shares that the work would take. */
  readonly shares: number;
  readonly isWhole: boolean;
}

/** The cards among `all` that are large enough. Work of exactly a card's size takes that card as `gpu` does. */
export function candidatesAmong(core: Core, all: Shares, uses: ResourceCounts): Candidate[] {
  const gib = countOf(uses, GPU_GIB);
  return [...all].flatMap(([unit, size]) => {
    if (gib > 0 && (size < gib || core.gpus.cards?.get(unit)?.totalMib === null)) return [];
    const isWhole = countOf(uses, GPU) > 0 || gib === size;
    return { unit, shares: isWhole ? size : gib, isWhole };
  });
}

export function cardCount(uses: ResourceCounts): number {
  return countOf(uses, GPU) || Math.min(1, countOf(uses, GPU_GIB));
}

/**
 * Whether waiting work would get no card even after all the host's work had ended, because the query fails or the cards
 * are filled or too small. Such work holds back no other work, whatever else it needs. A client is never shut out.
 */
export function isShutOut(core: Core, needs: Wanted, job?: Job): boolean {
  if (!core.policy.findsCards || !namesGpus(needs.uses) || needs.units !== undefined) return false;
  const choice = new CardChoice(core, listedShares(core, GPU));
  const request = cardRequest(core, needs, job);
  const { forced, count } = choice.options(request);
  return forced.length + count > 0 && (core.gpus.fault !== null || choice.possible(request).length === 0);
}

/** What work asks of the cards. If its resident executor is not loaded, that includes the executor's part. */
export function cardRequest(core: Core, needs: Needs, job: Job | undefined): ShareRequest {
  const held = sharesOf(residentUnits(core, needs), GPU);
  return { uses: needs.uses, job, ...(held.size > 0 && { held, shared: needs.shared }) };
}

export interface Outlook {
  /** Asks only whether the host's own work leaves room, whatever other programs use and whatever is not known yet. */
  readonly ignoresReadings?: boolean | undefined;
  /** Whether the plan counts on the exit of this resident executor. */
  readonly isEvictable?: (executor: string) => boolean;
}

export class CardChoice {
  readonly #relayed = new Set<string>();

  constructor(
    private readonly core: Core,
    private readonly all: Shares,
    private readonly outlook: Outlook = {},
  ) {
    for (const { cards, isClient } of core.gpus.held.values())
      if (isClient) for (const unit of cards) this.#relayed.add(unit);
  }

  /** A cheap lower bound of the further shares that the work takes. */
  least({ uses, shared }: ShareRequest): number {
    return shared === undefined ? Math.max(cardCount(uses), countOf(uses, GPU_GIB)) * Math.min(1, this.all.size) : 0;
  }

  /** Chooses the further shares for the work. */
  choose(free: Shares, request: ShareRequest): Choice {
    if (this.outlook.ignoresReadings === true && this.all.size === 0) return { shares: NO_SHARES, fits: true };
    const { forced, others, count } = this.#options(request);
    const rated = (each: Candidate) => this.#rate(each, free, request);
    const ranked = others.map(rated).sort((a, b) => Number(b.isReady) - Number(a.isReady) || a.rank - b.rank);
    const chosen = [...forced.map(rated), ...ranked.slice(0, count)];
    const claimed = chosen.filter((each) => this.#mayFitLater(each, request));
    return {
      shares: new Map(claimed.map(({ unit, shares }) => [unit, shares])),
      fits: others.length >= count && chosen.every(({ isReady }) => isReady),
    };
  }

  /** The cards that the work could get, or none if the end of the host's own work would not give it enough. */
  possible(request: ShareRequest): string[] {
    const { forced, others, count } = this.#options(request);
    if (others.length < count || !forced.every((each) => this.#mayFitLater(each, request))) return [];
    return [...forced, ...(count > 0 ? others : [])].map(({ unit }) => unit);
  }

  /** The cards that the work must use, and `count` further ones that it may choose among `others`. */
  options(request: ShareRequest): { forced: Candidate[]; others: Candidate[]; count: number } {
    const { uses, held = NO_SHARES, shared } = request;
    // A resident executor's process sees only its own cards, so its job can at most take the rest of those.
    const forced = [...(countOf(shared?.uses ?? {}, GPU) > 0 ? [] : held)].flatMap(([unit, own]) => {
      const size = this.all.get(unit) ?? own;
      const wanted = countOf(uses, GPU) > 0 ? size : Math.min(size, countOf(uses, GPU_GIB));
      return wanted > own ? { unit, shares: wanted - own, isWhole: wanted === size } : [];
    });
    const others = candidatesAmong(this.core, this.all, uses).filter(({ unit }) => !held.has(unit));
    return { forced, others, count: Math.max(0, cardCount(uses) - cardCount(shared?.uses ?? {})) };
  }

  /** Whether other programs alone keep the work from this card now. */
  isFilled(candidate: Candidate, free: Shares, request: ShareRequest): boolean {
    const { isReady, hasShares } = this.#rate(candidate, free, request);
    return !this.#mayFitLater(candidate, request) || (hasShares && !isReady);
  }

  #options(request: ShareRequest): ReturnType<CardChoice['options']> {
    const options = this.options(request);
    return { ...options, others: options.others.filter((each) => this.#mayFitLater(each, request)) };
  }

  /** A lower `rank` is better. A whole card is best if it is emptiest, and a part is best where most is left. */
  #rate(candidate: Candidate, free: Shares, request: ShareRequest) {
    const { unit, shares, isWhole } = candidate;
    const card = this.core.gpus.cards?.get(unit);
    const left = (free.get(unit) ?? 0) - shares;
    const takenGib = (this.all.get(unit) ?? 0) - left;
    const isLeaving = (key: string): boolean =>
      [...this.core.residents.keys()].some((name) => residentKey(name) === key && this.outlook.isEvictable?.(name));
    // The card is judged again after the eviction, which shows how much of the memory was that executor's.
    const isLasting = card !== undefined && card.unidentified.size > 0 && [...card.unidentified].every(isLeaving);
    const mib = this.#foreignMib(candidate, request, isLasting);
    const isFree = this.core.gpus.isCurrent && fitsBeside(card, mib, isWhole, takenGib);
    const isReady = left >= 0 && (isFree || this.outlook.ignoresReadings === true);
    const rank = countOf(request.uses, GPU) > 0 && left >= 0 ? mib : gibOf(mib) - left;
    return { ...candidate, isReady, hasShares: left >= 0, rank };
  }

  /** Whether the work would fit once all the host's work has ended, or whether that is not known yet. */
  #mayFitLater(candidate: Candidate, request: ShareRequest): boolean {
    const { gpus, now } = this.core;
    const { unit, shares, isWhole } = candidate;
    // A client's server is a foreign program. It may unload its model, but only if a job asks for the card.
    if (this.#relayed.has(unit) || !gpus.isCurrent || this.outlook.ignoresReadings === true) return true;
    if (now.mono < (gpus.leftAt.get(unit) ?? Number.NEGATIVE_INFINITY) + FREED_WITHIN_MS) return true;
    const takenGib = shares + (request.held?.get(unit) ?? 0);
    return fitsBeside(gpus.cards?.get(unit), this.#foreignMib(candidate, request, true), isWhole, takenGib);
  }

  /** Other programs' memory, without what may be the job's own executor's. */
  #foreignMib({ unit, shares, isWhole }: Candidate, { job }: ShareRequest, isLasting: boolean): number {
    const card = this.core.gpus.cards?.get(unit);
    if (card === undefined) return 0;
    const mib = isLasting ? card.foreign.lastingMib : card.foreign.mib;
    // The built-in executors start a program for each job, and keep no memory between jobs.
    if (mib === 0 || job === undefined || isPrivate(this.core, job)) return mib;
    const isUnseen = ({ pid, isPlaceholder }: Peer): boolean =>
      !isPlaceholder && (pid === null || (card.isOpaque && !card.executors.has(pid)));
    if (!serversOf(this.core, job).some(isUnseen)) return mib;
    return isWhole ? 0 : Math.max(0, mib - shares * MIB_PER_GIB);
  }
}

/** @param takenGib the declared sizes of the host's work on the card, including this work */
function fitsBeside(card: Card | undefined, foreignMib: number, isWhole: boolean, takenGib: number): boolean {
  const totalMib = card?.totalMib ?? null;
  if (totalMib === null) return true;
  return isWhole ? foreignMib <= totalMib / 2 : takenGib <= gibOf(totalMib - foreignMib);
}
