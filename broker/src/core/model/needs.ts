/** What a job takes of its host, and the owner's rules that add to it. */
import {
  type ExecutorPolicy,
  type HostPolicy,
  type ResourceCounts,
  readUses,
  type TaskPolicy,
} from '@reelhost/protocol';

/** Null stands for no needs. */
export interface Needs {
  readonly uses: ResourceCounts;
  readonly exclusive: boolean;
}

/** Reads checked options or rules. */
export function needsOf({ uses, exclusive = false }: TaskPolicy): Needs | null {
  if (uses === undefined && !exclusive) return null;
  const counts = readUses(uses ?? []) as ResourceCounts;
  return exclusive || Object.keys(counts).length > 0 ? { uses: counts, exclusive } : null;
}

export function countOf(counts: ResourceCounts, name: string): number {
  return Object.hasOwn(counts, name) ? (counts[name] as number) : 0;
}

/** Job, task and executor describe the same work, so the largest count applies and not the sum. */
export function mergeNeeds(a: Needs | null, b: Needs | null): Needs | null {
  if (a === null || b === null) return a ?? b;
  const uses = { ...a.uses };
  for (const [name, count] of Object.entries(b.uses)) uses[name] = Math.max(count, countOf(a.uses, name));
  return { uses, exclusive: a.exclusive || b.exclusive };
}

export type Rules = ExecutorPolicy & { readonly needs: Needs | null };

export const NO_RULES: Rules = { needs: null };

/** A checked policy, prepared for look-up. */
export class Policy {
  readonly resources: ResourceCounts;
  readonly draining: boolean;
  readonly tasks: ReadonlyMap<string, Rules>;
  readonly executors: ReadonlyMap<string, Rules>;

  constructor({ resources = {}, draining = false, tasks = {}, executors = {} }: HostPolicy) {
    this.resources = resources;
    this.draining = draining;
    this.tasks = rulesByName(tasks);
    this.executors = rulesByName(executors);
  }
}

function rulesByName(table: Readonly<Record<string, ExecutorPolicy>>): Map<string, Rules> {
  return new Map(Object.entries(table).map(([name, rules]) => [name, { ...rules, needs: needsOf(rules) }]));
}
