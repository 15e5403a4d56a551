/**
 * Stores what a watch and an executor tell each other about the job of a watched task. The watch writes the order before
 * it submits the job. Whoever keeps the job's earlier results writes the report, which the watch reads after the job.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { readOwnedFile } from '../fs/owned-file.js';
import { makePrivateFolder } from '../fs/private-folder.js';
import { writeWhole } from '../fs/whole-file.js';
import type { ByteName } from '../kept/byte-paths.js';
import type { ResultPlace } from '../kept/task-results.js';

/**
 * What a watch knows about the results under one input's name. A file's content is identified by its `fileMark`, and its
 * name by its `nameMarkOf`. A file with a known name and other content has been edited.
 */
export interface KnownResults {
  /** The contents and, since 0.17.0, the names of the files that the watch's jobs have made. */
  readonly results: readonly string[];
  /** Those of `results` whose input has left, and the names under which an unrecorded job may have written. */
  readonly inherited?: readonly string[] | undefined;
  /**
   * Set if the output folder was too large to list after the last job. A file that was last written within this time, in
   * Unix milliseconds, then counts as that job's, unless it is in `except`.
   */
  readonly madeDuring?: { readonly from: number; readonly to: number; readonly except: readonly string[] } | undefined;
}

export interface KeepOrder {
  /** Undefined for a task without `{out}`. */
  readonly out?: ResultPlace | undefined;
  readonly known: KnownResults;
  /** The existing results come from an input that has left. */
  readonly hasLeft: boolean;
  /** The watch has `--no-backup`. */
  readonly keepsNothing: boolean;
  /** Set if the task may have edited this input during its last job. `name` is relative to the watched `folder`. */
  readonly input?: { readonly folder: string; readonly name: string } | undefined;
  /** The free space in the state directory under which the host takes no work. Since 0.17.0. */
  readonly reserveBytes?: number | undefined;
}

/** Whose a file is. `edited` and `own` ones come from an input that is still there, and `inherited` ones do not. */
export type Origin = 'own' | 'edited' | 'inherited' | 'foreign';

/** Whose kept folder holds a copy: that of the state directory, or that of the file's own folder. */
export type Place = 'state' | 'kept';

/** A file as it was before the job. */
export interface EarlierFile {
  readonly name: ByteName;
  readonly mark: string;
  readonly origin: Origin;
  /** The path of its copy below the kept folder. */
  readonly copy?: ByteName | undefined;
  /** If this is unset, the copy lies as with `kept`, but may be an earlier job's, so it never moves. Since 0.17.0. */
  readonly place?: Place | undefined;
}

export interface KeepReport {
  /** Set from the copying until the job has ended and its equal copies are dropped. */
  readonly before?: {
    readonly at: number;
    /** The output folder's disk. Since 0.17.0. */
    readonly device?: number | undefined;
    readonly files: readonly EarlierFile[];
    readonly input?: EarlierFile | undefined;
  };
  /** Set once the job has ended. */
  readonly known?: KnownResults | undefined;
  /** The paths of the copies that stay. */
  readonly kept: readonly string[];
  /** The paths of the files that the job has changed, which were too large or unreadable for a lasting copy. */
  readonly uncopied?: readonly string[] | undefined;
  readonly inputCopy?: string | undefined;
}

const FOLDER = 'watched-jobs';

export class WatchedJob {
  constructor(
    readonly stateDir: string,
    readonly id: string,
  ) {}

  /** Stores the order durably. @throws the error of the file system */
  writeOrder(order: KeepOrder): void {
    makePrivateFolder(join(this.stateDir, FOLDER));
    writeWhole(this.#file('order'), JSON.stringify(order));
  }

  hasOrder(): boolean {
    return existsSync(this.#file('order'));
  }

  /** Returns undefined unless a watch has submitted the job. @throws if the order cannot be read */
  readOrder(): KeepOrder | undefined {
    if (!this.hasOrder()) return undefined;
    const order = JSON.parse(readOwnedFile(this.#file('order'))) as KeepOrder;
    return existsSync(this.#file('left')) ? { ...order, hasLeft: true } : order;
  }

  /** Records that the input has left while the job waits, because the task will read whichever file has its name. */
  noteInputLeft(): void {
    if (this.hasOrder()) writeWhole(this.#file('left'), '');
  }

  /** Never throws. Without a report, equal copies stay and the next job's copies are not spare, so nothing is lost. */
  writeReport(report: KeepReport): void {
    try {
      if (this.hasOrder()) writeWhole(this.#file('report'), JSON.stringify(report), { flush: false });
    } catch {
      // The disk of the state directory is full.
    }
  }

  readReport(): KeepReport | undefined {
    try {
      return JSON.parse(readOwnedFile(this.#file('report'))) as KeepReport;
    } catch {
      return undefined;
    }
  }

  /** Call it when the job will not run again. Never throws. */
  remove(): void {
    try {
      for (const kind of ['order', 'left', 'report'] as const) rmSync(this.#file(kind), { force: true });
    } catch {
      // The files are small, and nobody reads them again.
    }
  }

  #file(kind: 'order' | 'left' | 'report'): string {
    return join(this.stateDir, FOLDER, `${this.id}.${kind}`);
  }
}
