/**
 * Stores which files of a watched folder are done or have failed, because the broker removes old jobs while the files
 * stay in the folder. Each current job and each outcome is appended to a state file as one line, and the last line for
 * a file name wins.
 */

import { dirname } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import type { KnownResults } from '@reelhost/daemon/tasks/watched-job';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { StateFile } from './state-file.js';

/**
 * The state file's format version, stored in a header line. A file without a header is version 1. Releases from before
 * the header was introduced ignore that line.
 */
const VERSION = 1;
const HEADER = JSON.stringify({ version: VERSION });

/** The watch's state could not be read or written, so the job must not be submitted yet. */
export class UnrecordedJobError extends CommandError {}

export function stateError(stateDir: string, access: 'read' | 'write', cause: unknown): UnrecordedJobError {
  const problem = `cannot ${access} the watch's state in ${stateDir}: ${fileErrorMessage(cause)}`;
  return new UnrecordedJobError(ExitCode.unhealthy, `${problem}; check that disk`, { cause });
}

/** The stored record of a watched file's latest attempt. */
export interface Memo {
  readonly name: string;
  /** Identifies the version of the file that was processed, see identity.ts. */
  readonly identity: string;
  /** The file's creation time, or else its inode number, see `WatchedFile`. Since 0.9.0. */
  readonly birth?: string;
  /** The file's inode number. Since 0.12.0. */
  readonly inode?: string;
  /** The watched file's size and mtime, see `WatchedFile`. Since 0.13.0. */
  readonly mark?: string;
  /** When the watch began this attempt, in Unix milliseconds. Since 0.13.0. */
  readonly begunAt?: number;
  /** `again` means that this attempt has no outcome yet. Its job may already be submitted, see current-job.ts. */
  readonly state: 'done' | 'failed' | 'again';
  /** How often this version of the file was tried before. The job id is derived from this number. */
  readonly attempt: number;
  /**
   * The attempt number at which this version of the file started. It is above 0 if the file was changed and then
   * restored, because this version's old jobs have used the lower numbers. Those do not count as tries. Since 0.12.0.
   */
  readonly firstAttempt?: number | undefined;
  /** When the broker created the last job for an earlier version of the file, in Unix milliseconds. Since 0.12.0. */
  readonly supersededUpTo?: number | undefined;
  /**
   * True if this file has replaced another file of the same name, whose results now need lasting copies. Since 0.12.0.
   */
  readonly displaces?: boolean | undefined;
  /** The fingerprints and names of the outputs made for this file name, see `KnownResults`. */
  readonly results: readonly string[];
  /**
   * The fingerprints in `results` of the files that an earlier file with the same name has left, such as a playlist's
   * segments. Their copies are lasting. Since 0.13.0.
   */
  readonly inherited?: readonly string[] | undefined;
  /** Identifies a task's new results in a large output folder, which have no fingerprints yet. */
  readonly madeDuring?: KnownResults['madeDuring'];
  /**
   * Set if the watched file changed while its last `--task` job ran. The record of a new job keeps this value until
   * that job ends, so that successive changes can be counted. Since 0.8.0.
   */
  readonly edit?: Edit | undefined;
  /** How many of the file's jobs have failed with a disk error, see encode-attempts.ts. Since 0.11.0. */
  readonly diskErrors?: number | undefined;
  /** How many of the file's encodes have failed with a memory shortage. Since 0.13.0. */
  readonly shortages?: number | undefined;
  /** A folder of the watch was missing during this attempt, which has no outcome yet. Since 0.11.0. */
  readonly lostFolder?: boolean;
  /**
   * True if the file is done, but the outputs may belong to another file that had this name. Since 0.11.0.
   *
   * `--mark-done` stores true if the name has gone, because the outputs may then belong to the file that has left.
   */
  readonly wasDone?: boolean | undefined;
  /**
   * True if `--mark-done` has recorded the file, and no job has run for its name. Such a record does not show whether the
   * task edits its files. Since 0.15.0.
   */
  readonly neverRan?: boolean | undefined;
}

/** How often the file was tried since it last changed. */
export function triesBefore({ attempt, firstAttempt = 0 }: Omit<Memo, 'state'>): number {
  return attempt - firstAttempt;
}

/** A change of a file during its job. No file system records whether the task has made it, or a person. */
export interface Edit {
  readonly job: string;
  /** Identifies the version of the file that existed at the end of the job, see identity.ts. */
  readonly identity: string;
  /** During how many successive jobs the file has changed. Release 0.8.0 did not count. */
  readonly count?: number;
  /** Whether the change is attributed to the task, so that it triggers no new job. */
  readonly isOwn: boolean;
  /**
   * Whether an earlier job of this watch has succeeded without changing its file, which shows that the task does not
   * edit every file. Each `Edit` stores this, because compacting the state file may drop that job's record.
   */
  readonly isUnusual: boolean;
  /** The first copy of the file that was kept during these successive jobs. */
  readonly copy?: string | undefined;
}

/**
 * A line of the state file. `gone` lists the files that have left the folder, whose outputs need lasting copies before
 * they are overwritten. `back` removes names from that list. See old-results.ts.
 */
interface PresenceChange {
  readonly gone?: readonly string[];
  readonly back?: readonly string[];
}

/** The fields of all three kinds of line in the file: a memo, a presence change and the header. */
export type StoredLine = Memo & PresenceChange & { readonly version?: number };

/** The latest `Memo` of each file that one watch has processed, kept in the watch's state file. */
export class WatchMemory {
  readonly #file: StateFile;
  readonly #memos = new Map<string, Memo>();
  readonly #added = new Set<string>();
  readonly #gone = new Set<string>();
  #hasOwnEdit = false;
  #hasLeftAlone = false;

  /**
   * @param retries whether failed files get another attempt
   * @param isDryRun keeps all changes in memory, so that no file is written
   * @throws CommandError if the state has the format of a newer release
   */
  constructor(file: string, retries: boolean, isDryRun = false) {
    if (!isDryRun) makePrivateFolder(dirname(file));
    this.#file = new StateFile(file, isDryRun);
    const lines = this.#file.readLines();
    for (const line of lines) {
      const memo = parse(line);
      if ((memo?.version ?? VERSION) > VERSION) {
        const cause = `${file} has version ${memo?.version}, and this reelhost reads up to ${VERSION}`;
        throw new CommandError(ExitCode.unhealthy, `${cause}; upgrade reelhost`);
      }
      if (memo?.name !== undefined) this.#take(memo);
      else this.#applyPresenceChange(memo ?? {});
    }
    // Append the header, because rewriting the file could lose a line that another watch is adding.
    if (!lines.includes(HEADER)) this.#file.append(`${lines.length === 0 ? '' : '\n'}${HEADER}`);
    const failed = retries ? [...this.#memos.values()].filter(({ state }) => state === 'failed') : [];
    for (const memo of failed) this.#memos.set(memo.name, { ...memo, state: 'again', attempt: memo.attempt + 1 });
    if (failed.length === 0 && lines.length <= 2 * this.#memos.size + 2) return;
    const gone: PresenceChange[] = this.#gone.size === 0 ? [] : [{ gone: [...this.#gone] }];
    const text = [...this.#memos.values(), ...gone].map((line) => `${JSON.stringify(line)}\n`).join('');
    this.#file.replace(`${HEADER}\n${text}`);
  }

  /**
   * Whether the task seems to edit all its input files. That requires both that no job has succeeded without changing
   * its file, and that a change has been attributed to the task (`Edit.isOwn`).
   */
  get editsInPlace(): boolean {
    return this.#hasOwnEdit && !this.#hasLeftAlone;
  }

  /** Whether any job has succeeded and left its file as it was. */
  get hasLeftAlone(): boolean {
    return this.#hasLeftAlone;
  }

  get isEmpty(): boolean {
    return this.#memos.size === 0;
  }

  /** The latest record for this file name. */
  of(name: string): Memo | undefined {
    return this.#memos.get(name);
  }

  /** Like `of`, but includes the records that another watch of the folder has added to the state file. */
  readStored(name: string): Memo | undefined {
    if (this.#file.hasOnlyOwnChanges()) return this.of(name);
    const quoted = JSON.stringify(name);
    return parse(this.#file.readLines().findLast((line) => line.includes(quoted) && parse(line)?.name === name) ?? '');
  }

  /** All file names, with the done files first. Within each group, the latest record comes first. */
  names(): string[] {
    const rank = ({ state }: Memo): number => Number(state !== 'done');
    return [...this.#memos.values()]
      .reverse()
      .sort((a, b) => rank(a) - rank(b))
      .map(({ name }) => name);
  }

  unsortedNames(): Iterable<string> {
    return this.#memos.keys();
  }

  goneNames(): string[] {
    return [...this.#gone];
  }

  hasGone(name: string): boolean {
    return this.#gone.has(name);
  }

  /** Whether the last outcome is a failure from before this watch began. */
  failedEarlier(name: string): boolean {
    return this.of(name)?.state === 'failed' && !this.#added.has(name);
  }

  add(memo: Memo): void {
    this.addAll([memo]);
  }

  /** Appends several records with one flush. */
  addAll(memos: readonly Memo[]): void {
    for (const memo of memos) {
      this.#take(memo);
      this.#added.add(memo.name);
    }
    // Begin each record with a line break, because a kill may have truncated the last line.
    this.#file.append(memos.map((memo) => `\n${JSON.stringify(memo)}`).join(''));
  }

  move(change: PresenceChange): void {
    this.#applyPresenceChange(change);
    this.#file.append(`\n${JSON.stringify(change)}`);
  }

  #applyPresenceChange({ gone = [], back = [] }: PresenceChange): void {
    for (const name of gone) this.#gone.add(name);
    for (const name of back) this.#gone.delete(name);
  }

  #take(memo: Memo): void {
    // Delete the entry first, so that the map stays in the order of the latest records.
    this.#memos.delete(memo.name);
    this.#memos.set(memo.name, memo);
    this.#hasOwnEdit ||= memo.edit?.isOwn === true;
    this.#hasLeftAlone ||= memo.edit?.isUnusual ?? (memo.state === 'done' && memo.neverRan !== true);
  }
}

function parse(line: string): StoredLine | undefined {
  try {
    return line === '' ? undefined : (JSON.parse(line) as Memo);
  } catch {
    return undefined;
  }
}
