/** The workspaces of this computer's sessions, in the container engine that was proven (see proof.ts). */

import { exists, generation, isOurs, isUseless, LABEL } from '@reelhost/containers/labels';
import { createProgramGuard, type ProgramGuard } from '@reelhost/sdk/program-guard';
import { builtFile } from '@reelhost/session-ops/built-file';
import { dialectOf } from '../core/dialect.js';
import { layoutFor, OWN_LAYOUT } from '../core/image-layout.js';
import type { Boxes, BoxOptions, BoxSession, Command, CommandEnd, OpenBoxes, Workspace } from './box.js';
import { commandsOf, runCommand } from './command.js';
import { throwAsTaskError } from './engine-errors.js';
import { type Keeper, type KeeperPlan, openKeeper, removeAll } from './keeper.js';
import { Proof, type Proven } from './proof.js';
import { imitateReelBolt } from './reelbolt-project.js';
import { type WorkspaceBox, workspace } from './workspace.js';

/** How often the folders of the sessions are looked at. */
const FOLDERS_MS = 1_000;
/** `close` is answered after this time, even if the engine hangs. */
const DESTROY_MS = 8_000;
/** The same when the executor stops. */
const LAST_DESTROY_MS = 4_000;
const GUARD = builtFile('./guard-main.js', import.meta.url).href;

/** Finds an engine and proves it. See OpenBoxes. */
export const openBoxes: OpenBoxes = async (options) => {
  const boxes = new EngineBoxes(options);
  await boxes.start();
  return boxes;
};

class EngineBoxes implements Boxes {
  readonly #keepers = new Map<string, Keeper>();
  /** Folders of sessions that have a workspace. */
  readonly #folders = new Set<string>();
  /** Those whose workspace is being removed. */
  readonly #ending = new Set<string>();
  /** By the engine's socket. */
  readonly #guards = new Map<string, ProgramGuard>();
  readonly #proof: Proof;
  #timer: NodeJS.Timeout | undefined;

  constructor(private readonly options: BoxOptions) {
    const hasOpenSession = async (): Promise<boolean> => (await options.hasOpenSession?.()) ?? this.#folders.size > 0;
    this.#proof = new Proof({ ...options, hasOpenSession }, (proven, signal) => this.#sweep(proven, signal));
  }

  async start(): Promise<void> {
    this.#timer = setInterval(() => this.#lookAtFolders(), FOLDERS_MS);
    await this.#proof.start();
  }

  async open(session: BoxSession, signal: AbortSignal): Promise<Workspace> {
    let keeper: Promise<Keeper> | undefined;
    const open = (): Promise<Keeper> => {
      keeper ??= this.#keeper(session, box, signal).catch(throwAsTaskError);
      return keeper;
    };
    const box: WorkspaceBox = {
      dialect: dialectOf(session.spec),
      imageHas: async (landmark) => (await this.#proof.when(signal)).landmarks.has(landmark),
      ask: async (op, args, body) => (await open()).link.ask(op, args, signal, body).catch(throwAsTaskError),
      run: async (command) => this.#run(session, await open(), command).catch(throwAsTaskError),
      processes: () => this.#processes(session, signal),
      destroy: async () => void (await this.#destroy(session.dir)),
    };
    return workspace(box);
  }

  /** The keeper of a session. It is opened by the first op that needs it, so `close` never waits for one. */
  async #keeper(session: BoxSession, box: WorkspaceBox, signal: AbortSignal): Promise<Keeper> {
    const proven = await this.#proof.when(signal);
    this.#folders.add(session.dir);
    const known = this.#keepers.get(session.dir);
    const layout = layoutFor(proven.landmarks, box.dialect);
    const adapt: KeeperPlan['adapt'] = async (link) => {
      if (box.dialect !== 'reelbolt' || layout !== OWN_LAYOUT) return;
      await imitateReelBolt(workspace({ ...box, ask: (op, args, body) => link.ask(op, args, signal, body) }));
    };
    const keeper = known ?? (await openKeeper(proven, session, { ...proven, layout, adapt }, signal));
    this.#keepers.set(session.dir, keeper);
    return keeper;
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    for (const { link } of this.#keepers.values()) link.close();
    // When this host stops, its sessions end a moment before. Nobody may come later to remove their workspaces.
    const ended = [...this.#folders].filter((folder) => !exists(folder));
    await Promise.all(ended.map((folder) => this.#destroy(folder, LAST_DESTROY_MS)));
    await this.#proof.close();
    await Promise.all([...this.#guards.values()].map((guard) => guard.stop()));
  }

  async #run(session: BoxSession, keeper: Keeper, command: Command): Promise<CommandEnd> {
    const proven = await this.#proof.when(command.signal);
    await this.#guard(proven.engine.socketPath);
    const place = { ...proven, whenProven: (signal: AbortSignal) => this.#proof.when(signal) };
    return runCommand(place, session, keeper, command);
  }

  /** Only this process watches what a command writes, so no command may outlive it. */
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
      // It may have ended in the meantime.
      const top = await engine.call((abortSignal) => container.top({ abortSignal }), { signal }).catch(() => undefined);
      count += top?.Processes.length ?? 0;
    }
    return count;
  }

  /**
   * Removes the workspace of a session. An engine that hangs or is away does it later: when the folder of the session is
   * gone, this is tried until it succeeds.
   * @returns whether all is gone
   */
  async #destroy(folder: string, withinMs = DESTROY_MS): Promise<boolean> {
    this.#folders.add(folder);
    this.#keepers.get(folder)?.link.close();
    this.#keepers.delete(folder);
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

  /** A session that was cancelled has no other sign of its end than its folder. */
  #lookAtFolders(): void {
    for (const folder of this.#folders) {
      if (exists(folder) || this.#ending.has(folder)) continue;
      this.#ending.add(folder);
      void this.#destroy(folder).then((isGone) => {
        this.#ending.delete(folder);
        if (isGone) this.#folders.delete(folder);
      });
    }
  }

  /** Removes what ended sessions and dead executors have left, and nothing of others. */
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
