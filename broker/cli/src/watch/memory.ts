/**
 * Remembers which films of a watched folder were done or have failed. The broker forgets old jobs, but the films stay in
 * the folder. Each current job and each outcome is one line at the end of a file; the last line of a film counts.
 */

import { dirname } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/private-folder';
import { CommandError, ExitCode } from '../exit-codes.js';
import { StateFile } from './state-file.js';

/** A line of its own states it. A file without that line is version 1, and releases that wrote none pass over it. */
const VERSION = 1;
const HEADER = JSON.stringify({ version: VERSION });

/** What became of a film. */
export interface Memo {
  readonly name: string;
  /** Identifies the film as it was, see identity.ts. */
  readonly identity: string;
  /** See `WatchedFile`. Since 0.9.0. */
  readonly birth?: string;
  /** See `WatchedFile`. Since 0.12.0. */
  readonly inode?: string;
  /** See `WatchedFile`. Since 0.13.0. */
  readonly mark?: string;
  /** When the watch began this attempt, in Unix milliseconds. Since 0.13.0. */
  readonly begunAt?: number;
  /** `again`: this attempt has no outcome yet. Its job may exist, see current-job.ts. */
  readonly state: 'done' | 'failed' | 'again';
  /** How often it was tried before. It is a part of the job id. */
  readonly attempt: number;
  /** Lower attempts date from before this version was restored, and do not count. Since 0.12.0. */
  readonly firstAttempt?: number | undefined;
  /** When the broker created the last job of this name's earlier versions, in Unix milliseconds. Since 0.12.0. */
  readonly supersededUpTo?: number | undefined;
  /** This file was moved back over another one, whose results need a backup. Since 0.12.0. */
  readonly displaces?: boolean | undefined;
  /** Marks of its results. */
  readonly results: readonly string[];
  /** Those of them that belong to segments of an earlier file of this name, see result-fingerprints.ts. Since 0.13.0. */
  readonly inherited?: readonly string[] | undefined;
  /** Set if the file changed during this job of a task. Since 0.8.0. */
  readonly edit?: Edit | undefined;
  /** How many of its encodes have failed with a disk error, see encode-attempts.ts. Since 0.11.0. */
  readonly diskErrors?: number | undefined;
  /** The same for shortages of memory. Since 0.13.0. */
  readonly shortages?: number | undefined;
  /** A folder of the watch was missing during this attempt, which has no outcome yet. Since 0.11.0. */
  readonly lostFolder?: boolean;
  /**
   * Its job was already done when its name returned, so another file may have replaced the results since. Since 0.11.0.
   * From 0.12.0 it is false for a new job, which a restarted watch could otherwise take for an old one.
   */
  readonly wasDone?: boolean | undefined;
}

/** How often the file was tried since it last changed. */
export function triesBefore({ attempt, firstAttempt = 0 }: Omit<Memo, 'state'>): number {
  return attempt - firstAttempt;
}

/** A change of a file during its job. No file system records whether the task has made it, or a person. */
export interface Edit {
  readonly job: string;
  /** Of the file as it was at the job's end. */
  readonly identity: string;
  /** During how many successive jobs the file has changed. Release 0.8.0 did not count. */
  readonly count?: number;
  /** It counts as the task's own work, and so gets no job. */
  readonly isOwn: boolean;
  /** An earlier job has left its file unchanged. It is repeated here, because only a file's last line is kept. */
  readonly isUnusual: boolean;
}

/** A line about files that have left the folder, or whose results need no backup any more. See old-results.ts. */
interface PresenceChange {
  readonly gone?: readonly string[];
  readonly back?: readonly string[];
}

/** The fields of all three kinds of line in the file: a memo, a movement and the header. */
export type StoredLine = Memo & PresenceChange & { readonly version?: number };

/** The memory of one watched folder with one command. */
export class WatchMemory {
  readonly #file: StateFile;
  readonly #memos = new Map<string, Memo>();
  readonly #added = new Set<string>();
  readonly #gone = new Set<string>();
  #hasOwnEdit = false;
  #hasLeftAlone = false;

  /** @param retries failed films count as not tried @throws CommandError for the state of a newer release */
  constructor(file: string, retries: boolean) {
    makePrivateFolder(dirname(file));
    this.#file = new StateFile(file);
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
    // Appended, because a rewrite could lose a line that another watch is adding.
    if (!lines.includes(HEADER)) this.#file.append(`${lines.length === 0 ? '' : '\n'}${HEADER}`);
    const failed = retries ? [...this.#memos.values()].filter(({ state }) => state === 'failed') : [];
    for (const memo of failed) this.#memos.set(memo.name, { ...memo, state: 'again', attempt: memo.attempt + 1 });
    if (failed.length === 0 && lines.length <= 2 * this.#memos.size + 2) return;
    const gone: PresenceChange[] = this.#gone.size === 0 ? [] : [{ gone: [...this.#gone] }];
    const text = [...this.#memos.values(), ...gone].map((line) => `${JSON.stringify(line)}\n`).join('');
    this.#file.replace(`${HEADER}\n${text}`);
  }

  /** Every successful job has changed its file, and one file has changed too often in a row for a person's saves. */
  get editsInPlace(): boolean {
    return this.#hasOwnEdit && !this.#hasLeftAlone;
  }

  /** Whether any job has succeeded and left its file as it was. */
  get hasLeftAlone(): boolean {
    return this.#hasLeftAlone;
  }

  /** The last outcome of a film of this name. */
  of(name: string): Memo | undefined {
    return this.#memos.get(name);
  }

  /** The same from the file, to which another watch of the folder may have added. */
  readStored(name: string): Memo | undefined {
    if (this.#file.hasOnlyOwnChanges()) return this.of(name);
    const quoted = JSON.stringify(name);
    return parse(this.#file.readLines().findLast((line) => line.includes(quoted) && parse(line)?.name === name) ?? '');
  }

  /** All names: first the files that are done, and the latest first. */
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

  hasGone(name: string): boolean {
    return this.#gone.has(name);
  }

  /** Whether the last outcome is a failure from before this watch began. */
  failedEarlier(name: string): boolean {
    return this.of(name)?.state === 'failed' && !this.#added.has(name);
  }

  /** Adds an outcome. */
  add(memo: Memo): void {
    this.addAll([memo]);
  }

  /** Adds several with one flush. */
  addAll(memos: readonly Memo[]): void {
    for (const memo of memos) {
      this.#take(memo);
      this.#added.add(memo.name);
    }
    // A kill may have cut the last line, so each one begins with a line break.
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
    // Keeps them in the order of their last outcomes.
    this.#memos.delete(memo.name);
    this.#memos.set(memo.name, memo);
    this.#hasOwnEdit ||= memo.edit?.isOwn === true;
    this.#hasLeftAlone ||= memo.edit?.isUnusual ?? memo.state === 'done';
  }
}

function parse(line: string): StoredLine | undefined {
  try {
    return line === '' ? undefined : (JSON.parse(line) as Memo);
  } catch {
    return undefined;
  }
}
