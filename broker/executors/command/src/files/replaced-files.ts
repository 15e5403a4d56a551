/**
 * Keeps the files that the outputs of a sandbox or a fleet replace with other bytes. A watch's job follows the watch's
 * order. Any other job keeps each file that the same job did not make. See "Existing files" in
 * docs/reference/task-sandbox.md.
 *
 * Order of events: `keep` → the outputs are renamed into place → `noteDelivered`.
 */
import type { BigIntStats } from 'node:fs';
import { lstat } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { markOf } from '@reelhost/daemon/encodes/local-run';
import { throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { type ByteName, byteName, shownPath } from '@reelhost/daemon/kept/byte-paths';
import { limitEdited } from '@reelhost/daemon/kept/edited-copies';
import { type CopyKind, type KeepError, moveToKept, nameAsCopy, shownCopy } from '@reelhost/daemon/kept/kept-copies';
import { KIND_OF, nameMarkOf, originRule } from '@reelhost/daemon/kept/origins';
import { limitSpares, sweepSpares } from '@reelhost/daemon/kept/spare-copies';
import { flushFolder } from '@reelhost/daemon/platform/flush';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import type { KeepOrder, WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import type { TaskContext } from '@reelhost/sdk';
import { DeliveredFiles } from './delivered-files.js';
import { MAX_OUTPUTS } from './output-rule.js';
import { watchedJobOf } from './watch-order.js';

export type DeliveringJob = Pick<TaskContext, 'jobId' | 'task' | 'umask'> &
  Partial<Pick<TaskContext, 'rawArgs' | 'cwd' | 'terms' | 'isForeign'>>;

export interface ReplacedFile {
  /** The path below the output folder, with a leading slash. */
  readonly name: string;
  /** Whether it is kept even if the same job has made it. */
  readonly isProtected: boolean;
}

export class ReplacedFiles {
  /** The folder that holds the kept folder. */
  readonly #parent: string;
  readonly #watched: { readonly files: WatchedJob; readonly order: KeepOrder } | undefined;
  readonly #delivered: DeliveredFiles | undefined;
  readonly #replacedMarks = new Set<string>();
  readonly #copies: ByteName[] = [];
  readonly #kept: string[] = [];

  /** @param folder the real path of the output folder */
  constructor(
    private readonly folder: string,
    job: DeliveringJob,
  ) {
    const watched = watchedJobOf(job);
    const out = watched?.order.out?.folder;
    this.#watched = out !== undefined || watched?.order.keepsNothing === true ? watched : undefined;
    // A subfolder of the watch's output folder may be a link to another place.
    this.#parent = out !== undefined && isWithin(folder, out) ? out : folder;
    const { task, rawArgs, cwd } = job;
    const stateDir = stateDirOf(job.terms);
    // The folder of a session is new for each job, so a record of it would only take space.
    const isRecorded = stateDir !== undefined && !isWithin(folder, job.terms?.sessionsDir ?? '/');
    this.#delivered =
      isRecorded && rawArgs !== undefined ? new DeliveredFiles(stateDir, folder, { task, rawArgs, cwd }) : undefined;
  }

  /** Whether a watch's rules apply. They then override `replace = true`, and the watch reports the copies. */
  get isWatched(): boolean {
    return this.#watched !== undefined;
  }

  /** Removes old spare copies. Call it before the job. */
  sweep(): Promise<void> {
    return sweepSpares(this.#parent);
  }

  /**
   * Keeps those files that need it, by a hard link or a rename.
   * @param through a path to the output folder
   * @returns the path of each file's copy, if it has one
   */
  async keep(files: readonly ReplacedFile[], through: string): Promise<Map<string, string>> {
    const kindOf = this.#rule();
    const originals = [];
    for (const file of files) {
      const stats = await lstat(through + file.name, { bigint: true }).catch(throwIfDiskError);
      const kind = stats === undefined ? 'none' : kindOf(file, stats);
      if (stats !== undefined) this.#replacedMarks.add(markOf(stats)).add(nameMarkOf(this.folder + file.name));
      const name = byteName(relative(this.#parent, this.folder + file.name));
      if (kind !== 'none') originals.push({ file, name, kind, through: through + file.name });
    }
    const copies = await moveToKept(this.#parent, originals).catch(
      (error: KeepError) => throwIfDiskError(error.cause) ?? error.copies,
    );
    const paths = new Map<string, string>();
    for (const [at, { file, kind }] of originals.entries()) {
      const copy = copies[at];
      if (copy !== undefined) this.#copies.push(copy);
      if (copy !== undefined) paths.set(file.name, shownCopy(this.#parent, copy));
      else if (kind !== 'spare') paths.set(file.name, await this.#keepBeside(file.name, through));
    }
    this.#kept.push(...paths.values());
    return paths;
  }

  /** Records the delivered files, so that the next job can tell whose they are. Never throws. */
  async noteDelivered(names: readonly string[], through: string): Promise<void> {
    const marks = new Map<string, string>();
    for (const name of names) {
      const stats = await lstat(through + name, { bigint: true }).catch(() => undefined);
      if (stats?.isFile() === true) marks.set(name, markOf(stats));
    }
    await limitEdited(this.#parent, this.#copies);
    if (this.#watched === undefined) return this.#delivered?.add(marks);
    await limitSpares(this.#parent, this.#copies);
    const { files, order } = this.#watched;
    const report = files.readReport();
    const { results, inherited = [] } = report?.known ?? order.known;
    const gone = new Set([...this.#replacedMarks, ...inherited]);
    const older = order.hasLeft ? [] : results.filter((mark) => !gone.has(mark)).slice(-2 * MAX_OUTPUTS);
    const made = [...marks].flatMap(([name, mark]) => [mark, nameMarkOf(this.folder + name)]);
    const known = { results: [...new Set([...older, ...made])] };
    files.writeReport({ ...report, known, kept: [...(report?.kept ?? []), ...this.#kept] });
  }

  #rule(): (file: ReplacedFile, stats: BigIntStats) => CopyKind | 'none' {
    if (this.#watched === undefined)
      return ({ name, isProtected }, stats) => {
        const maker = this.#delivered?.makerOf(name, markOf(stats)) ?? 'other';
        if (maker === 'other') return 'lasting';
        if (maker === 'editor') return 'edited';
        return maker === 'task' || isProtected ? 'spare' : 'none';
      };
    const { files, order } = this.#watched;
    if (order.keepsNothing) return () => 'none';
    const report = files.readReport();
    const originOf = originRule(report?.known ?? order.known, order.hasLeft);
    // The watch has made copies itself if the task was not yet declared when it submitted the job.
    const copied = new Map(report?.before?.files.map(({ name, mark, copy }) => [name, copy && mark]));
    return ({ name }, stats) => {
      if (copied.get(byteName(relative(this.#parent, this.folder + name))) === markOf(stats)) return 'none';
      return KIND_OF[originOf(this.folder + name, stats)];
    };
  }

  /** The kept folder's name may be taken, or the disk too full for a folder. A rename in place needs neither. */
  async #keepBeside(name: string, through: string): Promise<string> {
    const stem = byteName(join('.', dirname(name), `.reelhost-${basename(name)}`));
    const copy = await nameAsCopy(through + name, through, stem);
    await flushFolder(through + dirname(name));
    return join(shownPath(this.folder, copy));
  }
}
