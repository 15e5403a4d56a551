/**
 * Decides which units of a resource an execution gets. They are part of its terms, so they are as durable as its hold
 * and never change while it runs.
 *
 * A reload can make the two disagree. A held unit that the policy no longer lists takes nothing from the listed ones.
 * An execution that began before its resource had names still counts. Its program probably uses the default device, so
 * the first free units are left to it.
 */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { ExecutionTerms } from '../model/job.js';
import { countOf, type Needs, unitsOf } from '../model/needs.js';
import type { Core } from '../state.js';

/** Picks free units for needs that the budget has granted. Undefined if none of the resources has names. */
export function pickUnits(core: Core, needs: Needs): ResourceUnits | undefined {
  const picked = Object.entries(needs.uses).flatMap(([name, count]) =>
    core.policy.units.has(name) ? [[name, freeUnits(core, name).slice(0, count)] as const] : [],
  );
  return picked.length === 0 ? undefined : Object.fromEntries(picked);
}

export function freeUnits(core: Core, name: string): string[] {
  const free = new Set(core.policy.units.get(name));
  let unnamed = 0;
  for (const { run } of core.holds.values()) {
    const held = unitsOf(run.terms.units, name);
    for (const unit of held) free.delete(unit);
    unnamed += countOf(run.terms.needs?.uses ?? {}, name) - held.length;
  }
  return [...free].slice(unnamed);
}

/** What a holder takes of the capacity that the policy has now. */
export function countedNeeds({ policy }: Core, { needs, units }: ExecutionTerms): Needs | null {
  if (needs === null || units === undefined) return needs;
  const uses = { ...needs.uses };
  for (const [name, held] of Object.entries(units)) {
    const listed = policy.units.get(name) ?? held;
    uses[name] = countOf(uses, name) - held.filter((unit) => !listed.includes(unit)).length;
  }
  return { ...needs, uses };
}
