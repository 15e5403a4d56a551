/**
 * Stages and delivers the outputs of a sandboxed job. Order of events: `open` → the program runs → `commit` after a
 * success → `discard`.
 */
import { mkdir } from 'node:fs/promises';
import { relative } from 'node:path';
import { MAX_DEPTH } from '@reelhost/daemon/cache/pins';
import { flushTree } from '@reelhost/daemon/fs/program-output';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { TaskError } from '@reelhost/sdk';
import type { Delivery } from '../files/delivery.js';
import { type JobOut, OUT_FOLDER } from '../files/job-files.js';
import { outNameOf } from '../files/out-name.js';
import { showCompanions } from './database-companions.js';
import { type CoverRequest, FolderCover } from './folder-cover.js';
import { isAt, type JobView, type StandIn } from './job-view.js';
import type { Layout } from './layout.js';
import { type Pruned, prune } from './stand-in.js';

export interface Committed extends Pruned {
  /** The path at which the program saw the staging folder. The names in `ignored` are relative to it. */
  readonly folder: string;
  /** What the program has written into the sandbox's private copies of the output folder's subfolders. */
  readonly strays: readonly string[];
  readonly warnings: readonly string[];
}

export interface OutputRequest extends Pick<CoverRequest, 'cwd' | 'file'> {
  readonly out: JobOut;
  readonly delivery: Delivery;
  /** The real paths of the files that the sandbox shows one by one. */
  readonly singleFiles: readonly string[];
  mayFollowLinks(): Promise<boolean>;
}

export class JobOutputs {
  private constructor(
    private readonly name: string,
    private readonly delivery: Delivery,
    private readonly standIn: StandIn,
    private readonly cover: FolderCover | undefined,
    private readonly layout: Layout,
  ) {}

  /**
   * Creates the staging folder, and mounts it in the job's sandbox as the folder of `out`.
   * @throws TaskError `invalid_args`, `output_blocked`
   */
  static async open(view: JobView, request: OutputRequest): Promise<JobOutputs> {
    const { out, delivery, cwd, file, singleFiles, mayFollowLinks } = request;
    const name = outNameOf(out.path);
    try {
      const folder = await delivery.prepare();
      const there = view.layout.mountOf(folder);
      // Add the mount point to a copy, because `prepare` may have only just created the folder.
      if (there?.copy !== undefined) await mkdir(there.copy + folder.slice(there.path.length), { recursive: true });
      const at = out.place === 'ownPath' ? undefined : OUT_FOLDER;
      const standIn = await view.addStandIn(out.path, await delivery.open(), mayFollowLinks, at);
      await showCompanions(view, singleFiles);
      const grant = at === undefined && there?.kind === 'shown' ? there.path : undefined;
      const cover =
        grant === undefined ? undefined : await FolderCover.open(view, standIn, { grant, out: name, cwd, file });
      return new JobOutputs(name, delivery, standIn, cover, view.layout);
    } catch (error) {
      await delivery.discard().catch(() => undefined);
      throw error;
    }
  }

  /** Flushes the outputs if `mustFlush` is set, and moves them into the real output folder. @throws TaskError */
  async commit(mustFlush: boolean, signal: AbortSignal): Promise<Committed> {
    const { folder, from, path } = this.standIn;
    const scaffold = new Set([...this.layout.scaffoldIn(folder)].map((each) => relative(folder, each)));
    const strays = (await this.cover?.copies.remove()) ?? [];
    const { hasOutputs, ignored } = await prune(`${from}/.`, this.name, scaffold);
    if (!(await isAt(from, path)))
      throw new TaskError(
        'output_blocked',
        `the outputs waited in ${folder}, but were moved or removed while the job ran`,
      );
    const unseen = (await this.cover?.check(ignored)) ?? [];
    if (hasOutputs && mustFlush)
      await flushTree(path, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, () => true).catch(flushFailed);
    signal.throwIfAborted();
    const replaced = hasOutputs ? await this.delivery.commit(this.standIn) : [];
    return { hasOutputs, ignored, folder, strays, warnings: [...unseen, ...replaced] };
  }

  /** Removes the staging folder. Call it before the `JobView` is closed. Never rejects. */
  async discard(): Promise<void> {
    await this.delivery.discard(this.standIn.to).catch(() => undefined);
  }
}

function flushFailed(cause: Error): never {
  throw new TaskError(
    'flush_failed',
    `the program succeeded, but its files may not be on disk: ${fileErrorMessage(cause)}`,
    {
      cause,
    },
  );
}
