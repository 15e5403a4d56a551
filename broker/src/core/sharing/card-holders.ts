/** Lists the work that holds the host's found cards, and says what the host can grant. */
import { NO_NVIDIA_SMI } from '@reelhost/daemon/gpus/listing';
import { type Execute, type ResourceCounts, usesFault } from '@reelhost/protocol';
import {
  GPU,
  GPU_GIB,
  namesGpus,
  namesSeveralCards,
  type ResourceUnits,
  withoutGpus,
} from '@reelhost/protocol/internal';
import { type Card, sharesOfCard } from '../model/gpus.js';
import { type Hold, NO_JOB } from '../model/hold.js';
import type { JobDefinition } from '../model/job.js';
import { countOf, mergeNeeds, type Needs, ownCount, sharesOf } from '../model/needs.js';
import type { Shares } from '../model/shares.js';
import type { Core } from '../state.js';
import { lenderOf, ownShares } from './units.js';

/** An execution, a client or a resident executor's process. */
export interface CardHolder {
  readonly key: string;
  /** The GiB that it holds of each card. Those of a job's resident executor, and a step's loan, do not count. */
  readonly shares: Shares;
  /** Undefined for a resident executor's process. */
  readonly hold?: Hold;
  /** The name of the resident executor whose process does the work. */
  readonly resident?: string | undefined;
}

export function residentKey(name: string): string {
  return `resident.${name}`;
}

export function cardHolders(core: Core): CardHolder[] {
  const holders: CardHolder[] = [];
  for (const [key, hold] of core.holds) {
    const { terms } = hold.run;
    if (terms.needs === null || terms.units === undefined || lenderOf(core, terms) !== undefined) continue;
    const shares = new Map([...ownShares(core, terms, GPU)].filter(([, count]) => count > 0));
    holders.push({ key, shares, hold, resident: terms.needs.shared?.executor });
  }
  for (const { name, load } of core.residents.values())
    holders.push({ key: residentKey(name), shares: sharesOf(load?.units, GPU), resident: name });
  return holders.filter(({ shares }) => shares.size > 0);
}

/** Whether a job holds a found card or waits for one. An idle resident executor and a client do not count. */
export function hasCardWork(core: Core): boolean {
  if (!core.policy.findsCards) return false;
  for (const { jobId, run } of core.holds.values()) if (jobId !== NO_JOB && usesCards(run.terms.needs)) return true;
  return awaitsCards(core);
}

/** A resident executor that waits for its first start counts as a job, because jobs may be waiting for its tasks. */
export function awaitsCards({ policy, gpus, holdWaiters, claims }: Core): boolean {
  if (!policy.findsCards) return false;
  if (gpus.hasShutOutJob) return true;
  for (const { needs } of holdWaiters.values()) if (needs.shared !== undefined && usesCards(needs)) return true;
  return claims.some(({ needs }) => usesCards(needs));
}

function usesCards(needs: Needs | null): boolean {
  return needs !== null && namesGpus(needs.uses);
}

/** Why the host can never grant `uses`, or undefined. Until its cards are known, it assumes that they will suffice. */
export function capacityFault({ policy, gpus }: Core, uses: ResourceCounts): string | undefined {
  const isDeclared = !policy.findsCards && namesGpus(policy.resources);
  if (isDeclared) return usesFault(uses, policy.resources);
  // Only the message reads this entry, to list the name for whoever has mistyped it.
  const named = countOf(policy.resources, GPU) > 0 ? { ...policy.resources, [GPU_GIB]: 0 } : policy.resources;
  if (!namesGpus(uses)) return usesFault(uses, named);
  const others = usesFault(withoutGpus(uses), named);
  if (others !== undefined || (policy.findsCards && gpus.cards === null)) return others;
  const cards = policy.findsCards ? [...(gpus.cards?.values() ?? [])] : [];
  if (cards.length === 0)
    return `${usesFault(uses, policy.resources)}; it has found no NVIDIA card, because ${policy.findsCards ? gpus.whyNone : NO_NVIDIA_SMI}`;
  const [count, gib] = [countOf(uses, GPU), countOf(uses, GPU_GIB)];
  const large = cards.filter((card) => gib === 0 || (card.totalMib !== null && sharesOfCard(card) >= gib));
  if (large.length >= Math.max(1, count)) return undefined;
  if (gib === 0) return `it uses ${count} of ${GPU}, but this host has ${cards.length}`;
  const sizes = cards.map((card) => (card.totalMib === null ? 'an unknown size' : `${sharesOfCard(card)} GiB`));
  const wanted = count > 1 ? `${count} cards of at least ${gib} GiB each` : `${gib} GiB of one card`;
  return `it uses ${wanted}, but this host's ${cards.length === 1 ? 'card has' : 'cards have'} ${sizes.join(', ')}`;
}

/**
 * Why the host refuses a job. Its task's `uses` count too, because no check of the configuration knows the sizes of the
 * cards. A host that has found none lets the task's jobs wait for them.
 */
export function jobCapacityFault(core: Core, { task, needs }: JobDefinition): string | undefined {
  const ofTask = core.policy.units.has(GPU) ? core.policy.tasks.get(task)?.needs : null;
  const all = mergeNeeds(needs, ofTask ?? null);
  return all === null ? undefined : capacityFault(core, all.uses);
}

/** Why no card of a loaded resident executor can hold this job, or undefined. Its process sees no other cards. */
export function residentCardFault({ policy, gpus, residents }: Core, needs: Needs | null): string | undefined {
  if (!policy.findsCards || needs?.shared === undefined || ownCount(needs, GPU_GIB) === 0) return undefined;
  const resident = residents.get(needs.shared.executor);
  if (resident?.isActive !== true) return undefined;
  const gib = countOf(needs.uses, GPU_GIB);
  const cards = [...sharesOf(resident.load?.units, GPU).keys()].map((index) => gpus.cards?.get(index));
  const isSmall = (card: Card | undefined): card is Card => card?.totalMib != null && sharesOfCard(card) < gib;
  if (cards.length === 0 || !cards.every(isSmall)) return undefined;
  const held = cards.map((card) => `GPU ${card.index}, which has ${sharesOfCard(card)} GiB`).join(', and ');
  const fix = `set ${GPU_GIB} = ${gib} in the executor's uses`;
  return `it uses ${gib} GiB of one card, but executor ${resident.name} runs on ${held}; ${fix}`;
}

/** Whether work must wait for the first query, which decides whether the units of a declared `gpu` are cards. */
export function awaitsFirstQuery({ policy, gpus }: Core, uses: ResourceCounts): boolean {
  return gpus.readAt === null && policy.gpus !== undefined && !policy.findsCards && countOf(uses, GPU) > 0;
}

/** Whether these units of `gpu` are NVIDIA cards, and how the host knows. Their program then sees only those cards. */
export function cardsOrigin({ policy, gpus }: Core, units: ResourceUnits | undefined): Execute['cards'] {
  if (policy.gpus === undefined || sharesOf(units, GPU).size === 0) return undefined;
  if (policy.findsCards) return 'found';
  const declared = [...(policy.units.get(GPU)?.keys() ?? [])];
  return namesSeveralCards(declared) && declared.every((unit) => gpus.cards?.has(unit)) ? 'declared' : undefined;
}

/** Records who holds the cards, and which have lost a holder. Call it before and after each round of dispatching. */
export function noteHolders(core: Core): void {
  if (!core.policy.findsCards) return;
  const held = new Map(
    cardHolders(core).map(({ key, shares, hold }) => [
      key,
      { cards: [...shares.keys()], isClient: hold?.jobId === NO_JOB },
    ]),
  );
  for (const [key, { cards }] of core.gpus.held) {
    for (const index of held.has(key) ? [] : cards) {
      core.gpus.leftAt.set(index, core.now.mono);
      // Only a new query can show whether the memory that was assumed to be this holder's has gone with it.
      const card = core.gpus.cards?.get(index);
      if (card?.unidentified.has(key) === true && card.foreign.assumedMib > 0) core.gpus.isCurrent = false;
    }
  }
  core.gpus.held = held;
}
