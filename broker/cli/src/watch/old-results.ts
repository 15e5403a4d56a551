/**
 * Protects the results of a file that has left the watched folder. They may be its only remaining copy, and the job of
 * a new file with the same name would overwrite them. See docs/reference/schedules-and-watches.md, A file name that
 * returns.
 *
 * The watch records the name as gone, backs up the results when another file has the name, and then clears the record.
 * The ffmpeg executor makes an encode's backups, because it knows which files it replaces. A task's backups are made
 * here, before its job.
 *
 * A queued task reads its file when it starts. If another file has taken the name by then, that run makes no backup.
 */
import { dirname, join } from 'node:path';
import { keptResultsText } from '@reelhost/daemon/fs/backups';
import { isMedia } from './file-kinds.js';
import { missingFiles, statFile, type WatchedFile } from './folder.js';
import type { Memo, WatchMemory } from './memory.js';
import type { OutNames } from './out-names.js';
import { knowsResults, type Setup } from './setup.js';
import { backUpResults } from './task-backups.js';
import { removeAbandonedCopies } from './unfinished-copies.js';

export class OldResults {
  #hasListed = false;
  /**
   * The files from earlier runs that were missing when the watch started. They are written to the state file only at
   * the first listing, because a full disk during the start would end the watch. A failed listing is retried instead,
   * except under `--once`.
   */
  #goneAtStart: readonly string[] = [];
  /** The stored records of files that were replaced by another file of the same name while no watch ran. */
  readonly #replacedUnseen = new WeakSet<Memo>();

  constructor(
    private readonly setup: Setup,
    private readonly memory: WatchMemory,
    private readonly outNames: OutNames | undefined,
    private readonly identityOf: (file: WatchedFile) => string,
  ) {}

  /**
   * Whether the existing results for this file name need a backup, because they may come from another file. Always
   * false with `--no-backup`. For `displaces`, see `Memo.displaces`.
   */
  needBackup(name: string, displaces = false): boolean {
    return this.setup.options.backup !== false && (displaces || this.memory.hasGone(name));
  }

  /** Whether the file has left the folder, or was replaced while no watch ran, as when memory cards are swapped. */
  mayHaveGone(memo: Memo): boolean {
    return this.memory.hasGone(memo.name) || this.#replacedUnseen.has(memo);
  }

  /**
   * Removes the unfinished backups of a killed watch. Call this at the start, because the next backup, which also
   * removes them, may never happen.
   */
  async removeAbandonedCopies(): Promise<void> {
    const { folder, out } = this.setup;
    const subfolders = new Set(this.outNames?.namesIn(folder).map(dirname));
    for (const subfolder of subfolders) await removeAbandonedCopies(join(out, subfolder));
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
    if (this.#hasListed) return;
    for (const file of files) {
      const memo = this.memory.of(file.name);
      if (memo !== undefined && this.#isDifferentFile(file, memo)) this.#replacedUnseen.add(memo);
    }
    this.#hasListed = true;
  }

  /** Records whether the file has left the folder or returned. Call this after storing the outcome of its job. */
  noteOutcome(name: string): void {
    const file = statFile(this.setup.folder, name);
    this.#note(file === undefined ? [] : [file], [name]);
  }

  /**
   * Backs up the existing results for a file name before its task runs, and removes the name from the `gone` list.
   * @throws the file system's error
   */
  async backUpForTask(file: string, job: string, outName: string): Promise<void> {
    const backups = await backUpResults(join(this.setup.out, outName));
    if (backups.length > 0)
      this.setup.reporter.report({ event: 'warning', file, job, message: keptResultsText(backups) });
    this.memory.move({ back: [file] });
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
    if (gone.length > 0) this.memory.move({ gone: [...new Set(gone)] });
    if (back.length > 0) this.memory.move({ back: back.map(({ name }) => name) });
  }

  /**
   * Whether another media file has taken this name while no watch ran. Other kinds of files do not count, because
   * editors and rsync usually save by renaming, which looks the same.
   */
  #wasExchanged(file: WatchedFile): boolean {
    if (this.#hasListed || !isMedia(file.name)) return false;
    const memo = this.memory.of(file.name);
    if (memo === undefined) return (this.outNames?.birthAtClaim(file.path) ?? file.birth) !== file.birth;
    return this.#isDifferentFile(file, memo);
  }

  #isDifferentFile(file: WatchedFile, memo: Memo): boolean {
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
