/** The outputs of a sandboxed job. Order of events: `open` → the program runs → `commit` after a success → `discard`. */
import { readdir, rename } from 'node:fs/promises';
import { relative } from 'node:path';
import { flushTree, MAX_DEPTH } from '@reelhost/daemon/internal';
import { TaskError } from '@reelhost/sdk';
import type { Delivery } from '../files/delivery.js';
import { type JobOut, OUT_FOLDER } from '../files/job-files.js';
import { outNameOf } from '../files/out-name.js';
import { entryAt } from '../files/output-moves.js';
import {
  type Copies,
  type Cover,
  entriesToCover,
  MAX_COVERED_ENTRIES,
  removeUnchanged,
  showEntries,
} from './folder-cover.js';
import { isAt, type JobView, type StandIn } from './job-view.js';
import type { Layout } from './layout.js';
import { type Pruned, prune } from './stand-in.js';

export interface Committed extends Pruned {
  /** Where the program has seen the names in `ignored`. */
  readonly folder: string;
  readonly warnings: readonly string[];
}

export interface OutputRequest {
  readonly out: JobOut;
  readonly delivery: Delivery;
  /** The real folders in which a program writes unasked: the one where it starts, and that of its file. */
  readonly workFolders: readonly (string | undefined)[];
  mayFollowLinks(): Promise<boolean>;
}

export class JobOutputs {
  private constructor(
    private readonly name: string,
    private readonly delivery: Delivery,
    private readonly standIn: StandIn,
    /** A second stand-in, through which the program can write to a granted folder of `out`. */
    private readonly cover: (Cover & { readonly copies: Copies }) | undefined,
    private readonly layout: Layout,
  ) {}

  /** Adds the stand-in to the view. @throws TaskError `invalid_args`, `output_blocked` */
  static async open(view: JobView, { out, delivery, workFolders, mayFollowLinks }: OutputRequest): Promise<JobOutputs> {
    const name = outNameOf(out.path);
    try {
      const folder = await delivery.prepare();
      const there = view.layout.mountOf(folder);
      const at = out.place === 'ownPath' ? undefined : OUT_FOLDER;
      const standIn = await view.addStandIn(out.path, await delivery.open(), mayFollowLinks, at);
      const isShown = there?.kind === 'shown';
      if (isShown && out.place === 'ownPath' && there.path === folder) await showInstallation(view, standIn, name);
      const needsCover = isShown && out.place === 'apartFromGrant' && workFolders.includes(folder);
      const entries = needsCover ? await entriesToCover(folder) : undefined;
      if (entries === undefined) return new JobOutputs(name, delivery, standIn, undefined, view.layout);
      const cover = { folder, from: await view.cover(folder, delivery.openSpare()) };
      const copies = await showEntries(view, cover, entries, name);
      return new JobOutputs(name, delivery, standIn, { ...cover, copies }, view.layout);
    } catch (error) {
      await delivery.discard().catch(() => undefined);
      throw error;
    }
  }

  /** Puts the outputs on the disk and into their place. @throws TaskError */
  async commit(mustFlush: boolean, signal: AbortSignal): Promise<Committed> {
    const { folder, from, path } = this.standIn;
    const leftInCover = await this.#takeFromCover();
    const { hasOutputs, ignored: left } = await this.#prune(this.standIn);
    const ignored = [...left, ...leftInCover];
    if (!(await isAt(from, path)))
      throw new TaskError(
        'output_blocked',
        `the outputs waited in ${folder}, but were moved or removed while the job ran`,
      );
    if (hasOutputs && mustFlush)
      await flushTree(path, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, () => true).catch(flushFailed);
    signal.throwIfAborted();
    return { hasOutputs, ignored, folder, warnings: hasOutputs ? await this.delivery.commit(this.standIn) : [] };
  }

  /** Call it while the view is open. Never rejects. */
  async discard(): Promise<void> {
    await this.delivery.discard(this.standIn.to).catch(() => undefined);
  }

  /** Moves the outputs that were written by their own paths to the others. @returns the names of what stays */
  async #takeFromCover(): Promise<string[]> {
    const { cover, standIn } = this;
    if (cover === undefined) return [];
    await removeUnchanged(cover.copies);
    const left = [...(await this.#prune(cover)).ignored];
    for (const name of await readdir(cover.from)) {
      const to = `${standIn.from}/${name}`;
      if ((await entryAt(to)) !== undefined) {
        const problem = `the task wrote ${name} both through {out} and directly in ${cover.folder}`;
        throw new TaskError('invalid_output', `${problem}; let it use only {out}`, { final: true });
      }
      await rename(`${cover.from}/${name}`, to);
    }
    return left;
  }

  #prune({ folder, from }: Cover): Promise<Pruned> {
    const scaffold = new Set([...this.layout.scaffoldIn(folder)].map((each) => relative(folder, each)));
    return prune(`${from}/.`, this.name, scaffold);
  }
}

/** The stand-in covers a folder of the program's installation, which the program still needs. */
async function showInstallation(view: JobView, standIn: StandIn, out: string): Promise<void> {
  const entries = await entriesToCover(standIn.folder);
  if (entries === undefined) {
    const problem = `out lies in ${standIn.folder}, which the task reads, and which has over ${MAX_COVERED_ENTRIES} entries`;
    throw new TaskError('invalid_args', `${problem}; choose another folder for out`);
  }
  const others = entries.filter(({ name }) => !name.startsWith(out));
  await showEntries(view, standIn, others, out);
}

function flushFailed(cause: Error): never {
  throw new TaskError('flush_failed', `the program succeeded, but its files may not be on disk: ${cause.message}`, {
    cause,
  });
}
