/** Finds an engine that by its own report can run benchmarks, and the CPUs that they get. */
import { enforcementProblem } from '@reelhost/containers/enforcement';
import { engineSockets, type FoundEngine, findEngine } from '@reelhost/containers/find';
import { preferredCpus } from './cpus.js';
import type { Options } from './options.js';

export interface ContainerHost extends FoundEngine {
  /** The CPUs that benchmarks may use, in order of preference. */
  readonly cpus: readonly number[];
}

/** Finds a suitable engine without changing anything in it. @returns the host, or the reason why there is none */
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
