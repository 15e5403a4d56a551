/** Finds the sandboxes that work on this host, for tests. */
import type { Sandbox } from './sandbox.js';
import { type SelectionParts, trials } from './select.js';

/** Returns the sandboxes that pass their self-test here, best first, keyed by their names in `candidates`. */
export async function usableSandboxes(parts: SelectionParts): Promise<ReadonlyMap<string, Sandbox>> {
  const usable = new Map<string, Sandbox>();
  for await (const { name, tried } of trials(parts)) {
    if (typeof tried === 'string') parts.note(name, tried);
    else usable.set(name, tried);
  }
  return usable;
}
