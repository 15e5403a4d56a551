/** Defines `[resources]`, and validates what other tables say about resources. */

import { NO_NVIDIA_SMI } from '@reelhost/daemon/gpus/listing';
import { gpuQueryOf } from '@reelhost/daemon/gpus/nvidia-smi';
import { nearest } from '@reelhost/daemon/nearest';
import { jobPlaceholdersOf } from '@reelhost/daemon/tasks/command-task';
import { readJobPlaceholder } from '@reelhost/daemon/tasks/job-placeholders';
import { type HostPolicy, MAX_RESOURCE_COUNT, RESOURCE_NAME, type ResourceCounts, usesFault } from '@reelhost/protocol';
import {
  capacityOf,
  GPU,
  GPU_GIB,
  namesGpus,
  namesSeveralCards,
  unitsFault,
  withoutGpus,
} from '@reelhost/protocol/internal';
import { z } from 'zod';

const Count = z.int().min(1).max(MAX_RESOURCE_COUNT);

const Resource = z.unknown().transform((value, context): number | readonly string[] => {
  const wrongCount = (): string | undefined =>
    Count.safeParse(value).success
      ? undefined
      : `must be a whole number in 1..${MAX_RESOURCE_COUNT}, or a list of units such as ["0", "1"]`;
  const message = Array.isArray(value) ? unitsFault(value) : wrongCount();
  if (message !== undefined) context.addIssue({ code: 'custom', message });
  return value as number | readonly string[];
});

/** The `[resources]` table, which gives each resource a count or a list of unit names. */
export const Resources = z.record(
  z.string().regex(RESOURCE_NAME, 'must be up to 64 letters, digits, ".", "_" and "-"'),
  Resource,
);

export type ResourceTable = z.infer<typeof Resources>;

/** Converts `[resources]` to the form that it has in the broker's policy. */
export function resourcePolicy(table: ResourceTable): Pick<HostPolicy, 'resources' | 'units'> {
  const resources: Record<string, number> = {};
  const units: Record<string, readonly string[]> = {};
  for (const [name, value] of Object.entries(table)) {
    if (typeof value === 'number') resources[name] = value;
    else units[name] = value;
  }
  return Object.keys(units).length === 0 ? { resources } : { resources, units };
}

/** Whether `gpu` and `gpu_gib` are the cards that `nvidia-smi` lists, however many those are. */
export function findsCards(table: ResourceTable): boolean {
  return !namesGpus(table) && gpuQueryOf() !== undefined;
}

/** Whether work with these `uses` gets found cards. */
export function usesFoundCards(uses: ResourceCounts, table: ResourceTable): boolean {
  return namesGpus(uses) && findsCards(table);
}

/** How the broker asks for the cards. It need not ask if `gpu` is declared, unless its units could be several cards. */
export function gpuPolicy(table: ResourceTable): HostPolicy['gpus'] {
  const declared = table[GPU];
  return !namesGpus(table) || (Array.isArray(declared) && namesSeveralCards(declared)) ? gpuQueryOf() : undefined;
}

/** Why the host can never grant `uses`, or undefined. */
export function usesProblem(all: ResourceCounts, table: ResourceTable): string | undefined {
  const uses = usesFoundCards(all, table) ? withoutGpus(all) : all;
  const fault = usesFault(uses, capacityOf(resourcePolicy(table)));
  const unknown = Object.keys(uses).find((name) => !Object.hasOwn(table, name));
  return fault && unknown !== undefined ? `${fault}; ${adviceFor(unknown, '1', table)}` : fault;
}

/** Why a placeholder in the templates of a task can never be filled, or undefined. */
export function placeholderProblem(templates: readonly string[], table: ResourceTable): string | undefined {
  for (const name of jobPlaceholdersOf(templates)) {
    const found = readJobPlaceholder(name);
    if (found?.kind === 'after' && found.number === 0) return `has {${name}}, but dependencies count from 1`;
    if (found?.kind !== 'uses') continue;
    const { resource } = found;
    if (resource === GPU && findsCards(table)) continue;
    if (!Object.hasOwn(table, resource))
      return `has {${name}}, but there is no resource ${resource}; ${adviceFor(resource, '["0"]', table)}`;
    if (typeof table[resource] === 'number')
      return `has {${name}}, but ${resource} has no named units; list them in [resources]: ${resource} = ["0", "1"]`;
  }
  return undefined;
}

/**
 * Returns an error if an environment variable of an `[[executor]]` has a `{uses.…}` placeholder for named units, and
 * otherwise undefined. The units differ from job to job, but the variable is set once for the whole process.
 */
export function processVariableProblem(value: string, table: ResourceTable): string | undefined {
  const meant = jobPlaceholdersOf([value]).find((name) => {
    const found = readJobPlaceholder(name);
    return (
      found?.kind === 'uses' && (Array.isArray(table[found.resource]) || (found.resource === GPU && findsCards(table)))
    );
  });
  return meant && `has {${meant}}, but one process runs many jobs; read the units of each job in its handler`;
}

/** Why a placeholder of a resident executor cannot be filled at its start, or undefined. */
export function residentProblem(
  templates: readonly string[],
  uses: ResourceCounts,
  table: ResourceTable,
): string | undefined {
  const other = jobPlaceholdersOf(templates).find((name) => {
    const found = readJobPlaceholder(name);
    if (found?.kind !== 'uses') return true;
    return !Object.hasOwn(uses, found.resource) && !(found.resource === GPU && usesFoundCards(uses, table));
  });
  return (
    placeholderProblem(templates, table) ??
    (other && `has {${other}}, but its process learns only the units of its own uses`)
  );
}

function adviceFor(unknown: string, value: string, table: ResourceTable): string {
  if (unknown === GPU_GIB && findsCards(table)) return `{uses.${GPU}} names the card`;
  const meant = nearest(unknown, [...Object.keys(table), ...(findsCards(table) ? [GPU, GPU_GIB] : [])]);
  if (meant !== undefined && unknown !== GPU_GIB) return `did you mean ${meant}?`;
  const advice = value === '1' ? `add "${unknown} = 1" to [resources]` : `add ${unknown} = ${value} to [resources]`;
  if (unknown !== GPU && unknown !== GPU_GIB) return advice;
  const why = namesGpus(table) ? `[resources] declares ${Object.hasOwn(table, GPU) ? GPU : GPU_GIB}` : NO_NVIDIA_SMI;
  return `${advice}; the host finds no cards by itself, because ${why}`;
}
