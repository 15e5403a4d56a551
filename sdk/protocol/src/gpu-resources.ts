/** Names the two resources that a host provides by itself if it finds NVIDIA cards. See docs/reference/gpus.md. */

type Counts = Readonly<Record<string, number>>;

/** Whole cards. The units of both resources are stored and sent under this name. */
export const GPU = 'gpu';
/** GiB of one card. Beside {@link GPU}, it is the least size of each card. */
export const GPU_GIB = 'gpu_gib';

/** Whether a table of resources, or of what a job uses, names either resource. */
export function namesGpus(table: object): boolean {
  return Object.hasOwn(table, GPU) || Object.hasOwn(table, GPU_GIB);
}

export function withoutGpus(uses: Counts): Counts {
  return Object.fromEntries(Object.entries(uses).filter(([name]) => name !== GPU && name !== GPU_GIB));
}

/** Whether the units of a declared `gpu` could be the indices of several cards. One unit may be a mere lock. */
export function namesSeveralCards(units: readonly string[]): boolean {
  return new Set(units).size > 1 && units.every((unit) => /^\d+$/.test(unit));
}
