/**
 * Tracks which files have left the watched folder. Their results may be their only remaining copy, so the job of a new
 * file with the same name keeps those for good. See docs/reference/schedules-and-watches.md, Kept results.
 *
 * The watch records the name as gone, and clears that record when the present file's job has succeeded. For a task, the
 * record moves into `Memo.displaces` when the job is submitted, because the task may remove its file.
 */
import { join } from 'node:path';
import { WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import { runningHost } from '../../config/paths.js';
import { jobsOf } from '../records/identity.js';
import type { WatchMemory } from '../records/memory.js';
import type { OutNames } from '../records/out-names.js';
import { isMedia } from '../scan/file-kinds.js';
import { missingFiles, statFile, type WatchedFile } from '../scan/folder.js';
import { knowsResults, type Setup } from '../setup.js';

export class OldResults {
  #hasListed = false;
  /**
   * The files from earlier runs that were missing when the watch started. They are written to the state file only at
   * the first listing, because a full disk during the start would end the watch. A failed listing is retried instead,
   * except under `--once`.
   */
  #goneAtStart: readonly string[] = [];

  constructor(
    private readonly setup: Setup,
    private readonly memory: WatchMemory,
    private readonly outNames: OutNames | undefined,
    private readonly identityOf: (file: WatchedFile) => string,
  ) {}

  /**
   * Whether the existing results for this file name need lasting copies, because they may come from another file.
   * Always false with `--no-backup`. For `displaces`, see `Memo.displaces`.
   */
  needBackup(name: string, displaces = false): boolean {
    return this.setup.options.backup !== false && (displaces || this.memory.hasGone(name));
  }

  /**
   * Notes which files known from earlier runs are missing. Call this before reporting the start: the first listing may
   * wait for a host, and new files may take the missing files' names meanwhile.
   */
  noteStart(): void {
    const expected = [...new Set(this.#knownNames())].filter((name) => !this.memory.hasGone(name));
    if (knowsResults(this.setup)) this.#goneAtStart = missingFiles(this.setup.folder, expected);
  }

  /**
   * Records which known files have left the folder or returned. Call this with each listing, and with an empty listing
   * while a folder of the watch is missing.
   */
  noteListing(files: readonly WatchedFile[], running: Iterable<string>): void {
    if (this.#goneAtStart.length > 0) this.memory.move({ gone: this.#goneAtStart });
    this.#goneAtStart = [];
    this.#note(files, [...this.#knownNames(), ...running]);
    this.#hasListed = true;
  }

  /** Like `noteListing`, for a scan that has examined only `names`. */
  noteChanges(files: readonly WatchedFile[], names: Iterable<string>, running: ReadonlySet<string>): void {
    const isClaimed = (name: string): boolean => this.outNames?.outOf(join(this.setup.folder, name)) !== undefined;
    const known = [...names].filter(
      (name) => running.has(name) || this.memory.of(name) !== undefined || isClaimed(name),
    );
    this.#note(files, known);
  }

  /** Records whether the file has left the folder or returned. Call this after storing the outcome of its job. */
  noteOutcome(name: string): void {
    const file = statFile(this.setup.folder, name);
    this.#note(file === undefined ? [] : [file], [name]);
  }

  /** Clears the name's record. Call this once its job is recorded with `Memo.displaces`. */
  noteDisplaced(name: string): void {
    if (this.memory.hasGone(name)) this.memory.move({ back: [name] });
  }

  #knownNames(): string[] {
    // Include the names in `outNames`, because a watch before 0.12.0 stored no record until the job had ended.
    const claimed = this.outNames?.namesIn(this.setup.folder) ?? [];
    return [...this.memory.unsortedNames(), ...claimed];
  }

  #note(files: readonly WatchedFile[], known: readonly string[]): void {
    if (!knowsResults(this.setup)) return;
    const { folder } = this.setup;
    const listed = new Map(files.map((file) => [file.name, file]));
    // Check an unlisted file with `stat`, because a listing omits files that are briefly empty, or that `--ext` or
    // `--exclude` leaves out.
    const hasLeft = (name: string): boolean => {
      const file = listed.get(name) ?? statFile(folder, name);
      // A file that is unreadable through a disk error counts as gone, which costs at most a needless backup.
      return file === undefined || this.#wasExchanged(file);
    };
    const gone = known.filter((name) => !this.memory.hasGone(name) && hasLeft(name));
    const back = files.filter((file) => this.memory.hasGone(file.name) && this.#ownsResults(file));
    for (const name of gone) this.#tellOpenJobs(name);
    if (gone.length > 0) this.memory.move({ gone: [...new Set(gone)] });
    if (back.length > 0) this.memory.move({ back: back.map(({ name }) => name) });
  }

  #tellOpenJobs(name: string): void {
    const memo = this.memory.of(name);
    if (this.outNames === undefined || memo === undefined || memo.state === 'done') return;
    for (const id of jobsOf(memo)) new WatchedJob(runningHost(this.setup.options).stateDir, id).noteInputLeft();
  }

  /**
   * Whether another media file has taken this name while no watch ran. Other kinds of files do not count, because
   * editors and rsync usually save by renaming, which looks the same.
   */
  #wasExchanged(file: WatchedFile): boolean {
    if (this.#hasListed || !isMedia(file.name)) return false;
    const memo = this.memory.of(file.name);
    if (memo === undefined) return (this.outNames?.birthAtClaim(file.path) ?? file.birth) !== file.birth;
    return memo.birth !== file.birth && memo.identity !== this.identityOf(file);
  }

  /**
   * Whether the existing results were made from this file. Either its job has just made them, or the file was only
   * temporarily missing, as on a disk that is mounted late.
   */
  #ownsResults(file: WatchedFile): boolean {
    const memo = this.memory.of(file.name);
    return memo?.state === 'done' && memo.wasDone !== true && memo.identity === this.identityOf(file);
  }
}
