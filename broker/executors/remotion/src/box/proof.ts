/**
 * Finds a container engine, probes it, and monitors it. "Proven" means that an engine has passed the probe.
 *
 * Once an engine is found, the leftovers of dead executors are removed and the runtime image is looked up. The probe
 * then checks the sandbox and detects the image's layout, and the sandbox is offered. When the engine's event stream
 * ends, the engine has stopped or is restarting, so these steps are repeated while ops wait.
 *
 * The offer is withdrawn if the engine stays unavailable. It is also withdrawn if the engine's disk is full
 * (engine-space.ts), but that engine stays proven, so that workspaces can still be removed.
 */

import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { enforcementProblem, needsBuiltinSeccomp } from '@reelhost/containers/enforcement';
import { type Engine, statusOf } from '@reelhost/containers/engine';
import { engineSockets, type FoundEngine, findEngine } from '@reelhost/containers/find';
import { labels } from '@reelhost/containers/labels';
import { probe } from '@reelhost/containers/probe';
import { Removals } from '@reelhost/containers/removals';
import { backoffMs } from '@reelhost/daemon/backoff';
import { TaskError } from '@reelhost/sdk';
import { abortReason } from '@reelhost/session-ops/ops/op';
import type { ImageInspectInfo } from 'dockerode';
import { commandLimits } from '../core/command-limits.js';
import { commandSlice } from '../core/command-slice.js';
import { announcedDigest } from '../core/image-digest.js';
import { MARKER_PATHS, type MarkerPaths, missingImage, validateImage } from '../core/image-layout.js';
import type { Quota } from './agent/protocol.js';
import type { BoxOptions, Containment } from './box.js';
import { EngineSpace } from './engine-space.js';

/** How long an engine may be unavailable before the executor stops offering workspaces. An op waits somewhat longer. */
const AWAY_MS = 30_000;
const OP_WAITS_MS = 45_000;
const AGAIN_MS = 500;
/** How often to check again for a missing engine or image. */
const POLL_MS = 15_000;
/** The delay after a failed probe doubles between these limits, because the probe costs seconds. */
const PROBE_RETRY = { firstMs: 15_000, maxMs: 300_000 };
const SPACE_POLL_MS = 15_000;

/** An engine that has passed the probe, with the image and settings for the commands that run in it. */
export interface Proven {
  readonly engine: Engine;
  readonly removals: Removals;
  /** Id of the runtime image. */
  readonly image: string;
  readonly markerPaths: MarkerPaths;
  readonly quota: Quota;
  readonly memoryBytes: number;
  readonly processes: number;
  readonly cores: number;
  readonly builtinSeccomp: boolean;
  /**
   * The systemd slice of commands. The volume container and the probe stay in the default slice, because their timeouts
   * are too short for a lower CPU priority.
   */
  readonly commandSlice: string | undefined;
}

/** The result of a successful probe. */
interface Passed {
  readonly proven: Proven;
  readonly containment: Containment;
  readonly events: Readable;
  readonly space: EngineSpace;
}

/** Tracks this host's container engine, and whether it has passed the probe. */
export class Proof {
  readonly #closed = new AbortController();
  readonly #removals = new Map<string, Removals>();
  #proven: Proven | undefined;
  #waiting = new Set<() => void>();
  #reported = '';
  #reason = 'the container engine was not looked for yet';
  #monitoring: Promise<void> = Promise.resolve();
  /** Whether the latest attempt got as far as the probe. */
  #hasProbed = false;
  #failedProbes = 0;

  /**
   * `onFound` is called for each engine that is found. It runs before the probe, so that leftover volumes are removed
   * even if the probe fails.
   */
  constructor(
    private readonly options: BoxOptions,
    private readonly onFound: (found: Pick<Proven, 'engine' | 'removals'>, signal: AbortSignal) => Promise<void>,
  ) {}

  /** Starts monitoring, and resolves after the first check. */
  start(): Promise<void> {
    return new Promise((resolve) => {
      this.#monitoring = this.#monitor(resolve);
    });
  }

  /**
   * Waits until an engine has passed the probe.
   * @throws TaskError `container_unavailable`, or the reason of `signal`
   */
  async when(signal: AbortSignal): Promise<Proven> {
    const late = AbortSignal.any([signal, this.#closed.signal, AbortSignal.timeout(OP_WAITS_MS)]);
    while (this.#proven === undefined) {
      if (signal.aborted) throw abortReason(signal);
      if (late.aborted) throw new TaskError('container_unavailable', this.#reason, { retryable: true });
      await new Promise<void>((resolve) => {
        const go = (): void => {
          this.#waiting.delete(go);
          late.removeEventListener('abort', go);
          resolve();
        };
        this.#waiting.add(go);
        late.addEventListener('abort', go);
      });
    }
    return this.#proven;
  }

  /** Stops monitoring the engine. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.#monitoring;
    await Promise.all([...this.#removals.values()].map((removals) => removals.close()));
  }

  async #monitor(onFirst: () => void): Promise<void> {
    const { signal } = this.#closed;
    let graceUntil = 0;
    while (!signal.aborted) {
      const result = await this.#prove().catch((error: Error) => `the container engine failed: ${error.message}`);
      if (signal.aborted) break;
      if (typeof result === 'string') {
        this.#reason = result;
        const isInGracePeriod = performance.now() < graceUntil;
        if (!isInGracePeriod) this.#report({ container: 'none', containerReason: result });
        onFirst();
        await this.#sleep(isInGracePeriod ? AGAIN_MS : this.#takeRetryDelayMs(), signal);
        continue;
      }
      const { proven, events } = result;
      this.#failedProbes = 0;
      this.#proven = proven;
      for (const go of [...this.#waiting]) go();
      const changed = new AbortController();
      void this.#offerWhileSpaceLasts(result, changed.signal, onFirst);
      await this.#untilChanged(proven, events).catch(() => undefined);
      changed.abort();
      this.#proven = undefined;
      this.#reason = 'the container engine is unreachable';
      graceUntil = performance.now() + AWAY_MS;
    }
    onFirst();
  }

  #takeRetryDelayMs(): number {
    if (!this.#hasProbed) return POLL_MS;
    this.#failedProbes += 1;
    return backoffMs(PROBE_RETRY, this.#failedProbes - 1);
  }

  async #offerWhileSpaceLasts(
    { containment, space }: Passed,
    signal: AbortSignal,
    onReport: () => void,
  ): Promise<void> {
    while (!signal.aborted) {
      const containerReason = await space.withdrawalReason();
      if (signal.aborted) return;
      this.#report(containerReason === undefined ? containment : { container: 'none', containerReason });
      onReport();
      await this.#sleep(SPACE_POLL_MS, signal);
    }
  }

  /** Resolves early when `signal` aborts. */
  #sleep(ms: number, signal: AbortSignal): Promise<void> {
    return (this.options.sleep?.(ms, signal) ?? sleep(ms, undefined, { signal })).catch(() => undefined);
  }

  #report(containment: Containment): void {
    const text = JSON.stringify(containment);
    if (text === this.#reported) return;
    this.#reported = text;
    this.options.onContainment(containment);
  }

  async #prove(): Promise<Passed | string> {
    const { signal } = this.#closed;
    this.#hasProbed = false;
    const found = await findEngine(engineSockets(this.options.engine), signal);
    if (typeof found === 'string') return found;
    const { engine } = found;
    const removals = this.#removals.get(engine.socketPath) ?? new Removals(engine, this.options.log);
    this.#removals.set(engine.socketPath, removals);
    await this.onFound({ engine, removals }, signal);
    const { image, pairing, workspaceBytes, workspaceFiles, reserveBytes } = this.options;
    const known = await this.#image(engine);
    if (known === undefined) return missingImage(image, pairing);
    const markerPaths = new Set<string>();
    const proven: Proven = {
      engine,
      removals,
      image: known.Id,
      markerPaths,
      quota: { workspaceBytes, workspaceFiles, reserveBytes },
      ...commandLimits(this.options, pairing, found),
      cores: found.cores,
      builtinSeccomp: needsBuiltinSeccomp(found),
      commandSlice: commandSlice(this.options.priority, found),
    };
    const unfit = memoryProblem(found, proven) ?? enforcementProblem(found, 'CpuCfsQuota', proven);
    if (unfit !== undefined) return unfit;
    const hasOpenSession = async (): Promise<boolean> => (await this.options.hasOpenSession?.()) === true;
    const space = new EngineSpace(found.localRootDir, reserveBytes, hasOpenSession);
    // Open the event stream before the probe, so that a restart of the engine cannot go unnoticed.
    const events = await this.#events(engine);
    try {
      this.#hasProbed = true;
      const problem =
        (await this.#probe(proven, found.container, markerPaths)) ?? validateImage(image, markerPaths, pairing).problem;
      if (problem !== undefined) throw new Error(problem);
    } catch (error) {
      events.destroy();
      // Report a full disk in place of the probe's own error, which would not say what to do about it.
      return (await space.shortage()) ?? (error as Error).message;
    }
    const { container, containerMode } = found;
    const { caveat } = validateImage(image, markerPaths, pairing);
    const offer = { container, containerMode, runtimeImageDigest: announcedDigest(image, known) };
    const containment = { ...offer, ...(caveat !== undefined && { containerCaveat: caveat }) };
    return { proven, containment, events, space };
  }

  /** Runs the probe, and adds the marker paths that the image has to `markerPaths`. */
  #probe(proven: Proven, container: FoundEngine['container'], markerPaths: Set<string>): Promise<string | undefined> {
    const allowsUserNamespaces = container === 'podman';
    const plan = { ...proven, allowsUserNamespaces, labels: labels('probe', 60) };
    const looksFor = { paths: MARKER_PATHS, onFound: (path: string) => void markerPaths.add(path) };
    return probe(proven, { ...plan, needs: ['sleep', 'cp'], looksFor }, this.#closed.signal);
  }

  async #image(engine: Engine): Promise<ImageInspectInfo | undefined> {
    const image = engine.docker.getImage(this.options.image);
    try {
      return await engine.once(() => image.inspect(), { signal: this.#closed.signal });
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw error;
    }
  }

  /**
   * Opens a stream of the events that can change which image a name refers to. The stream ends when the engine stops.
   */
  async #events(engine: Engine): Promise<Readable> {
    const filters = { type: ['image' as const], event: ['tag', 'untag', 'delete'] };
    const events = await engine.once((abortSignal) => engine.docker.getEvents({ filters, abortSignal }), {
      signal: this.#closed.signal,
    });
    // Keep an error from crashing the process. The code that reads the stream later still receives it.
    return (events as Readable).on('error', () => undefined);
  }

  /** Returns when the engine has stopped, or when the runtime image's name no longer refers to the probed image. */
  async #untilChanged({ engine, image }: Proven, events: Readable): Promise<void> {
    const { signal } = this.#closed;
    const stop = (): void => void events.destroy();
    signal.addEventListener('abort', stop, { once: true });
    try {
      for await (const _event of events) if ((await this.#image(engine))?.Id !== image) return;
    } finally {
      signal.removeEventListener('abort', stop);
      stop();
    }
  }
}

function memoryProblem({ memoryBytes }: FoundEngine, plan: Proven): string | undefined {
  if (memoryBytes === 0 || memoryBytes >= plan.memoryBytes) return undefined;
  const gib = (bytes: number): string => `${(bytes / 1024 ** 3).toFixed(1)} GiB`;
  return `the container engine has ${gib(memoryBytes)} of memory, and a command may need ${gib(plan.memoryBytes)}; lower --op-memory-bytes`;
}
