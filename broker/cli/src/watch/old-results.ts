/**
 * Protects the results of a file that has left the watched folder, because they may be all that remains of it, and
 * another file may come under its name. docs/reference/schedules-and-watches.md, A file name that returns.
 *
 * Order of events: the file is seen to be gone → that is remembered → another file has the name → backups → forgotten.
 * The ffmpeg executor makes an encode's backups, because it knows what it replaces. A task's are made here, before its job.
 */
import { dirname, join } from 'node:path';
import { keptResultsText } from '@reelhost/daemon/internal';
import { isMedia } from './file-kinds.js';
import { missingFiles, statFile, type WatchedFile } from './folder.js';
import type { Memo, WatchMemory } from './memory.js';
import type { OutNames } from './out-names.js';
import { knowsResults, type Setup } from './setup.js';
import { backUpResults } from './task-backups.js';
import { removeAbandonedCopies } from './unfinished-copies.js';

export class OldResults {
  #hasListed = false;
  /** The first listing stores these names. On a full disk it is tried again, whereas a failed start ends the watch. */
  #goneAtStart: readonly string[] = [];
  /** The records of files whose name another file had taken when this watch began. */
  readonly #replacedUnseen = new WeakSet<Memo>();

  constructor(
    private readonly setup: Setup,
    private readonly memory: WatchMemory,
    private readonly outNames: OutNames | undefined,
    private readonly identityOf: (file: WatchedFile) => string,
  ) {}

  /** Whether the results under this name may be those of another file, and the watch keeps backups. */
  needBackup(name: string, displaces = false): boolean {
    return this.setup.options.backup !== false && (displaces || this.memory.hasGone(name));
  }

  /** Whether the file has gone, or was replaced while no watch ran, which is how a swap of two cards looks. */
  mayHaveGone(memo: Memo): boolean {
    return this.memory.hasGone(memo.name) || this.#replacedUnseen.has(memo);
  }

  /** Call it at the start. An earlier watch may have been killed during a backup, and its file may never return. */
  async removeAbandonedCopies(): Promise<void> {
    const { folder, out } = this.setup;
    const subfolders = new Set(this.outNames?.namesIn(folder).map(dirname));
    for (const subfolder of subfolders) await removeAbandonedCopies(join(out, subfolder));
  }

  /** Call it before the start is reported, because the first listing waits for a host, and files may arrive meanwhile. */
  noteStart(): void {
    const expected = [...new Set(this.#knownNames())].filter((name) => !this.memory.hasGone(name));
    if (knowsResults(this.setup)) this.#goneAtStart = missingFiles(this.setup.folder, expected);
  }

  /** Call it with each listing, and with an empty one while the folder itself is away. */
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

  /** Call it when the outcome of the file's job is remembered. */
  noteOutcome(name: string): void {
    const file = statFile(this.setup.folder, name);
    this.#note(file === undefined ? [] : [file], [name]);
  }

  /** @throws the error of the file system */
  async backUpForTask(file: string, job: string, outName: string): Promise<void> {
    const backups = await backUpResults(join(this.setup.out, outName));
    if (backups.length > 0)
      this.setup.reporter.report({ event: 'warning', file, job, message: keptResultsText(backups) });
    this.memory.move({ back: [file] });
  }

  #knownNames(): string[] {
    // A job that has outlived a watch before 0.12.0 has a claim, but no record.
    const claimed = this.outNames?.namesIn(this.setup.folder) ?? [];
    return [...this.memory.unsortedNames(), ...claimed];
  }

  #note(files: readonly WatchedFile[], known: readonly string[]): void {
    if (!knowsResults(this.setup)) return;
    const { folder } = this.setup;
    const listed = new Map(files.map((file) => [file.name, file]));
    // A listing also lacks a file that is empty while it is saved, or that `--ext` leaves out.
    const hasLeft = (name: string): boolean => {
      const file = listed.get(name) ?? statFile(folder, name);
      // A file that a disk error hides counts as gone, which costs at most a needless backup.
      return file === undefined || this.#wasExchanged(file);
    };
    const gone = known.filter((name) => !this.memory.hasGone(name) && hasLeft(name));
    const back = files.filter((file) => this.memory.hasGone(file.name) && this.#ownsResults(file));
    if (gone.length > 0) this.memory.move({ gone: [...new Set(gone)] });
    if (back.length > 0) this.memory.move({ back: back.map(({ name }) => name) });
  }

  /**
   * Whether another recording has taken this name while no watch ran. A save by renaming looks the same, and editors
   * and rsync save like that all the time, so other kinds of files do not count.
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

  /** Its job has made them, or it was only away, as on a disk that is mounted late. */
  #ownsResults(file: WatchedFile): boolean {
    const memo = this.memory.of(file.name);
    return memo?.state === 'done' && memo.wasDone !== true && memo.identity === this.identityOf(file);
  }
}
