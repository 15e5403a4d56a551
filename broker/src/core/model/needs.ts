/** Defines the resources that a job needs, and the owner's policy, whose rules can add to them. */
import {
  type ExecutorPolicy,
  type HostPolicy,
  type ResourceCounts,
  readUses,
  type TaskPolicy,
} from '@reelhost/protocol';
import { capacityOf, GPU, GPU_GIB, namesGpus, type ResourceUnits, sharesByUnit } from '@reelhost/protocol/internal';
import { type Card, sharesOfCard } from './gpus.js';
import { countShares, type Shares } from './shares.js';

/** The resources that work uses, and whether it needs the whole host. Work without needs has null instead. */
export interface Needs {
  readonly uses: ResourceCounts;
  readonly exclusive: boolean;
  /** The part of `uses` that a resident executor holds. All its jobs share it. */
  readonly shared?: { readonly executor: string; readonly uses: ResourceCounts };
}

/** The needs of waiting work. A client names the units that it wants, and takes all their shares. */
export type Wanted = Needs & { readonly units?: ResourceUnits | undefined };

/** Reads the needs from validated job options or policy rules. */
export function needsOf({ uses, exclusive = false }: TaskPolicy): Needs | null {
  if (uses === undefined && !exclusive) return null;
  const counts = readUses(uses ?? []) as ResourceCounts;
  return exclusive || Object.keys(counts).length > 0 ? { uses: counts, exclusive } : null;
}

export function countOf(counts: ResourceCounts, name: string): number {
  return Object.hasOwn(counts, name) ? (counts[name] as number) : 0;
}

export function unitsOf(units: ResourceUnits | undefined, name: string): readonly string[] {
  return units !== undefined && Object.hasOwn(units, name) ? (units[name] as readonly string[]) : [];
}

export function sharesOf(units: ResourceUnits | undefined, name: string): Shares {
  return countShares(unitsOf(units, name));
}

/**
 * Merges the needs of a job, its task or its executor. They describe the same work, so the larger count applies and not
 * the sum.
 */
export function mergeNeeds(a: Needs | null, b: Needs | null): Needs | null {
  if (a === null || b === null) return a ?? b;
  const uses = { ...a.uses };
  for (const [name, count] of Object.entries(b.uses)) uses[name] = Math.max(count, countOf(a.uses, name));
  const shared = a.shared ?? b.shared;
  return { uses, exclusive: a.exclusive || b.exclusive, ...(shared && { shared }) };
}

/** Returns how much of a resource a job needs in addition to what its resident executor already holds. */
export function ownCount({ uses, shared }: Pick<Needs, 'uses' | 'shared'>, name: string): number {
  return Math.max(0, countOf(uses, name) - countOf(shared?.uses ?? {}, name));
}

/** The names of the resources in which `a` and `b` have a unit in common. */
export function sharedUnits(a: ResourceUnits | undefined, b: ResourceUnits | undefined): string[] {
  return Object.keys(a ?? {}).filter((name) =>
    [...sharesOf(a, name).keys()].some((unit) => sharesOf(b, name).has(unit)),
  );
}

export type Rules = ExecutorPolicy & { readonly needs: Needs | null; readonly retries?: number | undefined };

export const NO_RULES: Rules = { needs: null };

/** A checked policy, prepared for look-up. */
export class Policy {
  /** The capacity of each resource, including the resources whose units have names. Found cards count as whole ones. */
  readonly resources: ResourceCounts;
  readonly units: ReadonlyMap<string, Shares>;
  /** The resources that have a unit with several shares. */
  readonly divided: ReadonlySet<string>;
  readonly gpus: HostPolicy['gpus'];
  /** Whether `gpu` and `gpu_gib` are the cards that `nvidia-smi` lists. */
  readonly findsCards: boolean;
  readonly queues: ReadonlyMap<string, number>;
  readonly draining: boolean;
  readonly startsOwnJobs: boolean;
  readonly tasks: ReadonlyMap<string, Rules>;
  readonly executors: ReadonlyMap<string, Rules>;
  /** The names of the resident executors. */
  readonly residents: readonly string[];

  constructor(
    readonly source: HostPolicy,
    cards: ReadonlyMap<string, Card> | null = null,
  ) {
    const { units = {}, queues = {}, draining = false, starts_own_jobs = false, tasks = {}, executors = {} } = source;
    const declared = capacityOf(source);
    const named = new Map(Object.entries(units).map(([name, each]) => [name, sharesByUnit(each)]));
    const divided = new Set([...named].flatMap(([name, { size }]) => (size < countOf(declared, name) ? name : [])));
    this.gpus = source.gpus;
    this.findsCards = source.gpus !== undefined && !namesGpus(declared);
    const found = this.findsCards ? [...(cards?.values() ?? [])] : [];
    if (this.findsCards) divided.add(GPU);
    if (found.length > 0) named.set(GPU, new Map(found.map((card) => [card.index, sharesOfCard(card)])));
    this.resources = found.length > 0 ? { ...declared, [GPU]: found.length } : declared;
    this.units = named;
    this.divided = divided;
    this.queues = new Map(Object.entries(queues));
    this.draining = draining;
    this.startsOwnJobs = starts_own_jobs;
    this.tasks = rulesByName(tasks);
    this.executors = rulesByName(executors);
    this.residents = Object.keys(executors).filter((name) => executors[name]?.resident_id !== undefined);
  }

  /** Whether this resource is the found cards. */
  isCards(name: string): boolean {
    return this.findsCards && (name === GPU || name === GPU_GIB);
  }

  /** The resources that `uses` draws on. Both `gpu` and `gpu_gib` draw on the found cards, which go by the first name. */
  resourcesOf(uses: ResourceCounts): string[] {
    const names = Object.keys(uses);
    return this.findsCards ? [...new Set(names.map((name) => (this.isCards(name) ? GPU : name)))] : names;
  }

  drawsOn(uses: ResourceCounts | undefined, name: string): boolean {
    if (uses === undefined) return false;
    return this.isCards(name) ? countOf(uses, GPU) > 0 || countOf(uses, GPU_GIB) > 0 : countOf(uses, name) > 0;
  }
}

function rulesByName(table: Readonly<Record<string, ExecutorPolicy>>): Map<string, Rules> {
  return new Map(Object.entries(table).map(([name, rules]) => [name, { ...rules, needs: needsOf(rules) }]));
}
