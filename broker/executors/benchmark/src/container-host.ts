/**
 * Finds and monitors a container engine that can run benchmarks. It checks the features that the engine reports,
 * removes the containers of dead executors, runs a trial container, and only then reports the host as ready. These
 * steps are repeated when a job fails because of the engine.
 */

import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FoundEngine } from '@reelhost/containers/find';
import { generation, isFromEarlierBoot, isUseless, LABEL } from '@reelhost/containers/labels';
import { Removals } from '@reelhost/containers/removals';
import { backoffMs } from '@reelhost/daemon/backoff';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { createProgramGuard, type ProgramGuard } from '@reelhost/sdk/program-guard';
import { builtFile } from '@reelhost/session-ops/built-file';
import { CONTAINER_KIND } from './container-plan.js';
import { type ContainerHost, findHost } from './find-host.js';
import { ImageCache } from './image/cache.js';
import { Registries } from './image/registry.js';
import type { Options } from './options.js';
import { type Finding, type Passed, runTrial } from './trial.js';

const POLL_MS = 5_000;
/** The maximum wait before another trial container is run after a failed one. The wait doubles with each failure. */
const TRIAL_AGAIN_MS = 60_000;

/** The services of one engine. They live as long as this process, even while the engine is unavailable. */
interface EngineServices {
  readonly removals: Removals;
  readonly images: ImageCache;
  /** Removes this process's containers if the process is killed. */
  readonly guard: ProgramGuard;
}

export type ReadyHost = ContainerHost & EngineServices & Passed;

/**
 * Monitors the container engine. After the first check and after each change, it calls `onChange` with the usable
 * engine, or with the reason why benchmarks cannot run.
 */
export class HostWatch {
  readonly #registries: Registries;
  readonly #bySocket = new Map<string, EngineServices>();
  readonly #closed: Promise<unknown>;
  #reported: ReadyHost | Finding | undefined;
  #checking: Promise<void> = Promise.resolve();
  #failedTrials = 0;

  constructor(
    private readonly options: Options,
    private readonly log: Logger,
    private readonly onChange: (host: ReadyHost | Finding) => void,
    private readonly signal: AbortSignal,
  ) {
    this.#registries = new Registries(options['allow-registry'], options['ca-file']);
    this.#closed = once(signal, 'abort');
  }

  /** Polls the engine until `signal` aborts, and then cleans up. */
  async run(): Promise<void> {
    const { signal } = this;
    while (!signal.aborted) {
      await this.#checkInTurn(false);
      const waitMs = backoffMs({ firstMs: POLL_MS, maxMs: TRIAL_AGAIN_MS }, this.#failedTrials - 1);
      await sleep(waitMs, undefined, { signal }).catch(() => undefined);
    }
    await this.#checking;
    this.#registries.close();
    await Promise.all([...this.#bySocket.values()].flatMap(({ removals, guard }) => [removals.close(), guard.stop()]));
  }

  /** Whether the last check found no usable container engine. */
  get hasFault(): boolean {
    return this.#reported !== undefined && 'fix' in this.#reported;
  }

  /** Runs the trial container again. If the outcome has changed, `onChange` is called before this resolves. */
  recheck(): Promise<void> {
    return this.#checkInTurn(true);
  }

  #checkInTurn(isDoubted: boolean): Promise<void> {
    this.#checking = this.#checking.then(async () => {
      const before = this.#reported;
      const now = await this.#check(isDoubted).catch((error: Error) => ({
        message: `the container engine failed: ${error.message}`,
        fix: null,
      }));
      this.#reported = now;
      const isSame = now === before || (before && 'fix' in before && 'fix' in now && before.message === now.message);
      if (!isSame && !this.signal.aborted) this.onChange(now);
    });
    return this.#checking;
  }

  async #check(isDoubted: boolean): Promise<ReadyHost | Finding> {
    const { options, log, signal } = this;
    const known = this.#reported;
    if (known !== undefined && 'engine' in known && !isDoubted) {
      await known.engine.once(() => known.engine.docker.ping(), { signal });
      return known;
    }
    const failedBefore = this.#failedTrials;
    this.#failedTrials = 0;
    const found = await findHost(options, signal);
    if (typeof found === 'string') return { message: found, fix: null };
    const host = { ...found, ...this.#servicesOf(found) };
    await host.guard.start();
    await Promise.race([removeLeftovers(host, log, signal), this.#closed]);
    await host.images.trim(signal);
    const trial = await runTrial(host, options, signal);
    if ('extras' in trial) return { ...host, ...trial };
    this.#failedTrials = failedBefore + 1;
    return trial;
  }

  #servicesOf(found: FoundEngine): EngineServices {
    const { socketPath } = found.engine;
    const services = this.#bySocket.get(socketPath) ?? {
      removals: new Removals(found.engine, this.log),
      images: new ImageCache(found, this.#registries, this.options, this.log),
      guard: createProgramGuard(
        builtFile('./guard-main.js', import.meta.url).href,
        socketPath,
        `${LABEL.generation}=${generation()}`,
      ),
    };
    this.#bySocket.set(socketPath, services);
    return services;
  }
}

async function removeLeftovers(
  { engine, removals }: FoundEngine & EngineServices,
  log: Logger,
  signal: AbortSignal,
): Promise<void> {
  const filters = { label: [`${LABEL.kind}=${CONTAINER_KIND}`] };
  const found = await engine.once((abortSignal) => engine.docker.listContainers({ all: true, filters, abortSignal }), {
    signal,
  });
  const left = found.filter((each) => isUseless(each.Labels, Date.now()) || isFromEarlierBoot(each));
  if (left.length > 0)
    log.warn({ event: 'box.swept', count: left.length }, 'removing containers left by a crash or reboot');
  await Promise.all(left.map(({ Id }) => removals.container(Id)));
}
