/** Finds an engine that can run benchmarks, and makes sure that no container of a dead executor is left in it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { enforcementProblem } from '@reelhost/containers/enforcement';
import { engineSockets, type FoundEngine, findEngine } from '@reelhost/containers/find';
import { generation, isFromEarlierBoot, isUseless, LABEL } from '@reelhost/containers/labels';
import { Removals } from '@reelhost/containers/removals';
import type { Logger } from '@reelhost/daemon';
import { createProgramGuard, type ProgramGuard } from '@reelhost/sdk/program-guard';
import { builtFile } from '@reelhost/session-ops/built-file';
import { preferredCpus } from './cpus.js';
import { ImageCache } from './image/cache.js';
import { Registries } from './image/registry.js';
import type { Options } from './options.js';

export const CONTAINER_KIND = 'benchmark';
const LOOK_MS = 5_000;

export interface ContainerHost extends FoundEngine {
  /** In the order of use. */
  readonly cpus: readonly number[];
}

/** What lives as long as this process, also while the engine is away. */
interface EngineServices {
  readonly removals: Removals;
  readonly images: ImageCache;
  /** Removes this process's containers when it is killed. */
  readonly guard: ProgramGuard;
}

export type ReadyHost = ContainerHost & EngineServices;

/** Changes nothing. @returns the host, or why there is none */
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

/** Reports the host, or why there is none, at first and at each change. Resolves after `signal`. */
export async function watchHost(
  options: Options,
  log: Logger,
  onChange: (host: ReadyHost | string) => void,
  signal: AbortSignal,
): Promise<void> {
  const registries = new Registries(options['allow-registry'], options['ca-file']);
  const bySocket = new Map<string, EngineServices>();
  const closed = new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
  let reported: ReadyHost | string | undefined;

  const look = async (): Promise<ReadyHost | string> => {
    if (typeof reported === 'object') {
      const { engine } = reported;
      await engine.once(() => engine.docker.ping(), { signal });
      return reported;
    }
    const found = await findHost(options, signal);
    if (typeof found === 'string') return found;
    const { socketPath } = found.engine;
    const services = bySocket.get(socketPath) ?? {
      removals: new Removals(found.engine, log),
      images: new ImageCache(found, registries, options, log),
      guard: createProgramGuard(
        builtFile('./guard-main.js', import.meta.url).href,
        socketPath,
        `${LABEL.generation}=${generation()}`,
      ),
    };
    bySocket.set(socketPath, services);
    const host = { ...found, ...services };
    await host.guard.start();
    await Promise.race([removeLeftovers(host, log, signal), closed]);
    await host.images.trim(signal);
    return host;
  };

  while (!signal.aborted) {
    const now = await look().catch((error: Error) => `the container engine failed: ${error.message}`);
    if (now !== reported && !signal.aborted) onChange(now);
    reported = now;
    await sleep(LOOK_MS, undefined, { signal }).catch(() => undefined);
  }
  registries.close();
  await Promise.all([...bySocket.values()].flatMap(({ removals, guard }) => [removals.close(), guard.stop()]));
}

async function removeLeftovers({ engine, removals }: ReadyHost, log: Logger, signal: AbortSignal): Promise<void> {
  const filters = { label: [`${LABEL.kind}=${CONTAINER_KIND}`] };
  const found = await engine.once((abortSignal) => engine.docker.listContainers({ all: true, filters, abortSignal }), {
    signal,
  });
  const left = found.filter((each) => isUseless(each.Labels, Date.now()) || isFromEarlierBoot(each));
  if (left.length > 0)
    log.warn({ event: 'box.swept', count: left.length }, 'removing containers left by a crash or reboot');
  await Promise.all(left.map(({ Id }) => removals.container(Id)));
}
