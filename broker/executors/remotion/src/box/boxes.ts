/** Manages the workspaces of this host's sessions, in a container engine that has passed the probe (proof.ts). */

import { exists, generation, isOurs, isUseless, LABEL } from '@reelhost/containers/labels';
import { createProgramGuard, type ProgramGuard } from '@reelhost/sdk/program-guard';
import { builtFile } from '@reelhost/session-ops/built-file';
import { dialectOf } from '../core/dialect.js';
import { layoutFor, OWN_LAYOUT } from '../core/image-layout.js';
import type { Boxes, BoxOptions, BoxSession, Command, CommandEnd, OpenBoxes, Workspace } from './box.js';
import { commandsOf, runCommand } from './command.js';
import { throwAsTaskError } from './engine-errors.js';
import { Proof, type Proven } from './proof.js';
import { imitateReelBolt } from './reelbolt-project.js';
import { openVolumeContainer, removeAll, type VolumeContainer, type VolumeContainerPlan } from './volume-container.js';
import { type WorkspaceBox, workspace } from './workspace.js';

/** How often the session folders are polled to detect ended sessions. */
const FOLDERS_MS = 1_000;
/** How long the op `close` waits for a workspace's removal, so that the op replies even if the engine hangs. */
const DESTROY_MS = 8_000;
/** How long the executor waits for a workspace's removal when it stops. */
const LAST_DESTROY_MS = 4_000;
const GUARD = builtFile('./guard-main.js', import.meta.url).href;

/** Finds an engine and probes it. See OpenBoxes. */
export const openBoxes: OpenBoxes = async (options) => {
  const boxes = new EngineBoxes(options);
  await boxes.start();
  return boxes;
};

class EngineBoxes implements Boxes {
  readonly #volumeContainers = new Map<string, VolumeContainer>();
  /** Folders of sessions that have a workspace. */
  readonly #folders = new Set<string>();
  /** The folders whose workspace is being removed. */
  readonly #ending = new Set<string>();
  /** The guard of each engine, by socket path. */
  readonly #guards = new Map<string, ProgramGuard>();
  readonly #proof: Proof;
  #timer: NodeJS.Timeout | undefined;

  constructor(private readonly options: BoxOptions) {
    const hasOpenSession = async (): Promise<boolean> => (await options.hasOpenSession?.()) ?? this.#folders.size > 0;
    this.#proof = new Proof({ ...options, hasOpenSession }, (proven, signal) => this.#sweep(proven, signal));
  }

  async start(): Promise<void> {
    this.#timer = setInterval(() => this.#removeEndedWorkspaces(), FOLDERS_MS);
    await this.#proof.start();
  }

  async open(session: BoxSession, signal: AbortSignal): Promise<Workspace> {
    let volumeContainer: Promise<VolumeContainer> | undefined;
    const open = (): Promise<VolumeContainer> => {
      volumeContainer ??= this.#volumeContainer(session, box, signal).catch(throwAsTaskError);
      return volumeContainer;
    };
    const box: WorkspaceBox = {
      dialect: dialectOf(session.spec),
      imageHas: async (markerPath) => (await this.#proof.when(signal)).markerPaths.has(markerPath),
      ask: async (op, args, body) => (await open()).link.ask(op, args, signal, body).catch(throwAsTaskError),
      run: async (command) => this.#run(session, await open(), command).catch(throwAsTaskError),
      processes: () => this.#processes(session, signal),
      destroy: async () => void (await this.#destroy(session.dir)),
    };
    return workspace(box);
  }

  /**
   * Opens a session's volume container. This is deferred until an op needs the container, so that the op `close` never
   * waits for one to start.
   */
  async #volumeContainer(session: BoxSession, box: WorkspaceBox, signal: AbortSignal): Promise<VolumeContainer> {
    const proven = await this.#proof.when(signal);
    this.#folders.add(session.dir);
    const known = this.#volumeContainers.get(session.dir);
    const layout = layoutFor(proven.markerPaths, box.dialect);
    const adapt: VolumeContainerPlan['adapt'] = async (link) => {
      if (box.dialect !== 'reelbolt' || layout !== OWN_LAYOUT) return;
      await imitateReelBolt(workspace({ ...box, ask: (op, args, body) => link.ask(op, args, signal, body) }));
    };
    const volumeContainer = known ?? (await openVolumeContainer(proven, session, { ...proven, layout, adapt }, signal));
    this.#volumeContainers.set(session.dir, volumeContainer);
    return volumeContainer;
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    for (const { link } of this.#volumeContainers.values()) link.close();
    // Remove the workspaces of sessions that have just ended, which happens when the host stops. There may be no later
    // executor to remove them.
    const ended = [...this.#folders].filter((folder) => !exists(folder));
    await Promise.all(ended.map((folder) => this.#destroy(folder, LAST_DESTROY_MS)));
    await this.#proof.close();
    await Promise.all([...this.#guards.values()].map((guard) => guard.stop()));
  }

  async #run(session: BoxSession, volumeContainer: VolumeContainer, command: Command): Promise<CommandEnd> {
    const proven = await this.#proof.when(command.signal);
    await this.#guard(proven.engine.socketPath);
    const place = { ...proven, whenProven: (signal: AbortSignal) => this.#proof.when(signal) };
    return runCommand(place, session, volumeContainer, command);
  }

  /**
   * Starts a guard that removes the commands' containers if this process dies, because nothing else would watch how
   * much they write.
   */
  async #guard(socketPath: string): Promise<void> {
    if (this.options.guardsCommands !== true) return;
    const guard =
      this.#guards.get(socketPath) ??
      createProgramGuard(GUARD, socketPath, `${LABEL.kind}=command`, `${LABEL.generation}=${generation()}`);
    this.#guards.set(socketPath, guard);
    await guard.start();
  }

  /** Counts the processes of the commands that run now. */
  async #processes(session: BoxSession, signal: AbortSignal): Promise<number> {
    const { engine } = await this.#proof.when(signal);
    let count = 0;
    for (const id of await commandsOf(engine, session, signal)) {
      const container = engine.docker.getContainer(id);
      // Ignore errors, because the command may have ended in the meantime.
      const top = await engine.call((abortSignal) => container.top({ abortSignal }), { signal }).catch(() => undefined);
      count += top?.Processes.length ?? 0;
    }
    return count;
  }

  /**
   * Removes a session's workspace, and waits at most `withinMs`. If the engine hangs or is unavailable, the removal is
   * retried once the session's folder is gone, until it succeeds.
   * @returns whether the workspace was removed in time
   */
  async #destroy(folder: string, withinMs = DESTROY_MS): Promise<boolean> {
    this.#folders.add(folder);
    this.#volumeContainers.get(folder)?.link.close();
    this.#volumeContainers.delete(folder);
    const late = AbortSignal.timeout(withinMs);
    const removed = this.#proof
      .when(late)
      .then((proven) => removeAll(proven, folder, undefined, late))
      .then(
        () => true,
        () => false,
      );
    return Promise.race([
      removed,
      new Promise<false>((resolve) => late.addEventListener('abort', () => resolve(false))),
    ]);
  }

  /** Removes the workspaces whose session folder is gone, which is the only sign that a cancelled session has ended. */
  #removeEndedWorkspaces(): void {
    for (const folder of this.#folders) {
      if (exists(folder) || this.#ending.has(folder)) continue;
      this.#ending.add(folder);
      void this.#destroy(folder).then((isGone) => {
        this.#ending.delete(folder);
        if (isGone) this.#folders.delete(folder);
      });
    }
  }

  /**
   * Removes the containers and volumes left by ended sessions and dead executors. It tracks this host's remaining
   * workspaces, to remove them when their sessions end.
   */
  async #sweep({ engine, removals }: Pick<Proven, 'engine' | 'removals'>, signal: AbortSignal): Promise<void> {
    const { docker } = engine;
    const filters = { label: [LABEL.kind] };
    const containers = await engine.call((abortSignal) => docker.listContainers({ all: true, filters, abortSignal }), {
      signal,
    });
    const volumes = await engine.call((abortSignal) => docker.listVolumes({ filters, abortSignal }), { signal });
    const now = Date.now();
    const gone: Promise<void>[] = [];
    for (const { Id, Labels } of containers) {
      if (isUseless(Labels, now)) gone.push(removals.container(Id));
      else if (isOurs(Labels)) this.#folders.add(Labels[LABEL.folder] as string);
    }
    for (const { Name, Labels } of volumes.Volumes ?? []) {
      if (isUseless(Labels ?? {}, now)) gone.push(removals.volume(Name));
      else if (isOurs(Labels ?? {})) this.#folders.add(Labels[LABEL.folder] as string);
    }
    await Promise.all(gone);
    if (gone.length > 0)
      this.options.log.warn(
        { event: 'box.swept', count: gone.length },
        'removed containers and volumes that ended sessions had left',
      );
  }
}
