/** Finds a container engine that reports the features which benchmarks need, and chooses the CPUs for benchmarks. */
import { enforcementProblem } from '@reelhost/containers/enforcement';
import { engineSockets, type FoundEngine, findEngine } from '@reelhost/containers/find';
import { preferredCpus } from './cpus.js';
import type { Options } from './options.js';

export interface ContainerHost extends FoundEngine {
  /** The CPUs that benchmarks may use, in order of preference. */
  readonly cpus: readonly number[];
}

/**
 * Finds a container engine that can enforce a benchmark's limits. It only queries the engine, and starts no container.
 * @returns the engine with the CPUs that benchmarks may use, or a message that says why no engine is suitable
 */
export async function findHost(
  options: Options,
  signal: AbortSignal,
  variables?: NodeJS.ProcessEnv,
): Promise<ContainerHost | string> {
  const found = await findEngine(engineSockets(options.engine, variables), signal);
  if (typeof found === 'string') return found;
  const online = preferredCpus(found);
  const missing = options.cpus?.find((cpu) => !online.includes(cpu));
  if (missing !== undefined) return `--cpus names CPU ${missing}, which the container engine does not have`;
  const cpus = online.filter((cpu) => options.cpus?.includes(cpu) ?? true);
  return enforcementProblem(found, 'CPUSet') ?? { ...found, cpus };
}
