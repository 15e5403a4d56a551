/** Scans a watched folder, and chooses the files that are due for a job. */
import { existsSync } from 'node:fs';
import type { Delay } from '../disks/disk-faults.js';
import type { Memo } from '../records/memory.js';
import type { Records } from '../records/records.js';
import { skippedText } from '../reporter.js';
import type { Setup } from '../setup.js';
import { millisecondsOf } from '../watch-options.js';
import { grown, isAsListed, oldestFirst, type Scan, SettleTracker, statFile, type WatchedFile } from './folder.js';
import { FolderChanges } from './folder-changes.js';
import { HiddenFiles } from './hidden-files.js';
import { CheckPace, cpuWait, ScanPace } from './scan-pace.js';
import { ProcSearch, writtenNow } from './writers.js';

/** What a watch can do now. */
export interface Work {
  /** The files to begin, oldest first. */
  readonly ready: readonly WatchedFile[];
  /** How many more files are completely written, and wait for a free slot. */
  readonly waiting: number;
  /** How many files may still be being written. */
  readonly growing: number;
}

const POLL_MS = 2_000;
const MIN_PAUSE_MS = 10;
/** A whole listing blocks the watch, so it waits for up to this long while a file is about to begin. */
const LISTING_DELAY_MS = 10_000;
/** Node's timers count whole milliseconds, so a pause until the next scan can end this much too early. */
const TIMER_SLACK_MS = 2;
/** The delay before retrying a file that has failed repeatedly for external causes. */
const COOLDOWN_MS = 3_600_000;
const OWN_EDIT =
  'it changed during its job and gets no further one, as the task seems to edit its files; if you saved it meanwhile, save it again';

export class DueFiles {
  readonly #settleTracker: SettleTracker;
  /** When a file may be tried again. The key identifies the file's version, see identity.ts. */
  readonly #cooldowns = new Map<string, Delay & { readonly name: string; readonly until: number }>();
  /**
   * The files that are completely written but not yet processed, as of the last listing. Keyed by name, oldest first.
   */
  #due = new Map<string, WatchedFile>();
  /** The files that may still be being written, by name. Only a new scan can move them to `#due`. */
  #growing = new Map<string, WatchedFile>();
  /** Undefined while there is no usable listing. */
  #changes: FolderChanges | undefined;
  /** Whether the last due file has ended since the last scan. */
  #isDrained = false;
  /** When the last scan began, in Unix milliseconds. */
  #scannedAt = 0;
  /** The skipped names, each with a message if a disk error is the cause. */
  readonly #skipped = new Map<string, string | undefined>();
  /** Undefined under `--once`, which must not wait for a disk. */
  readonly #hidden: HiddenFiles | undefined;
  #holdsFailedFile = false;
  readonly #pace = new ScanPace();
  readonly #checkPace = new CheckPace();
  readonly #search = new ProcSearch();

  constructor(
    private readonly setup: Setup,
    private readonly records: Records,
  ) {
    this.#settleTracker = new SettleTracker(millisecondsOf(setup.options.settle_sec));
    this.#hidden = setup.options.once === true ? undefined : new HiddenFiles(setup.folder);
  }

  get skippedCount(): number {
    return this.#skipped.size;
  }

  /** Whether the last listing has a file that failed in any run. */
  get holdsFailedFile(): boolean {
    return this.#holdsFailedFile;
  }

  /** One entry for each file that is left although it is not due: it rests for an hour, or its disk hides it. */
  heldBack(running: ReadonlySet<string>): (Delay | undefined)[] {
    const resting = [...this.#cooldowns].flatMap(([identity, cooldown]) => {
      const { name } = cooldown;
      const file = this.#due.has(name) || this.#growing.has(name) ? undefined : statFile(this.setup.folder, name);
      return file !== undefined && this.records.identities.of(file) === identity ? cooldown : [];
    });
    return [...resting, ...(this.#hidden?.delays(running) ?? [])];
  }

  /** The time until the next scan is allowed. Scans are spaced out to limit their cost, see scan-pace.ts. */
  get msUntilScan(): number {
    return this.#changes?.isReliable === true ? this.#checkPace.msUntilCheck : this.#pace.msUntilScan;
  }

  /** How long to sleep before calling `next` again, unless a job ends. The sleep ends when a file has settled. */
  get pauseMs(): number {
    const pollMs = Math.min(POLL_MS, millisecondsOf(this.setup.options.settle_sec) ?? POLL_MS);
    const wakeAt = Math.min(this.#scannedAt + pollMs, this.#settleTracker.nextAt);
    const wantedMs = this.#changes === undefined ? pollMs : Math.min(pollMs, wakeAt - Date.now());
    return Math.max(wantedMs, this.msUntilScan, MIN_PAUSE_MS);
  }

  /** Makes the next scan list the folder whole. */
  forgetListing(): void {
    this.#changes = undefined;
  }

  /** Delays this version of a file for an hour. */
  rest({ name, identity }: Pick<Memo, 'name' | 'identity'>, delay: Delay): void {
    this.#cooldowns.set(identity, { name, until: Date.now() + COOLDOWN_MS, ...delay });
  }

  endRest(identity: string): void {
    this.#cooldowns.delete(identity);
  }

  /** Call this after storing the outcome of the file's job. */
  noteEnd(memo: Pick<Memo, 'name' | 'begunAt'>): void {
    this.#dropIfSettled(memo.name);
    this.#search.noteJob(Date.now() - (memo.begunAt ?? 0));
  }

  /** Chooses up to `slots` files that are not `running`. Lists the folder only if its files may have changed. */
  async next(running: ReadonlySet<string>, slots: number): Promise<Work> {
    // A new file would only queue behind the ready ones, so short jobs in a row need no scan between them.
    const isNeedless = this.#hasReady(running, slots) && Math.abs(Date.now() - this.#scannedAt) < POLL_MS;
    if (this.#mustScan || (this.msUntilScan <= TIMER_SLACK_MS && !isNeedless)) await this.#scan(running, slots);
    const ready = await this.#choose(running, slots);
    if (ready.length === 0 && this.#mustScan) return this.next(running, slots);
    if (this.#due.size + this.#growing.size === 0) this.#search.forget();
    const others = (names: Pick<ReadonlySet<string>, 'size' | 'has'>): number =>
      names.size - [...running].filter((name) => names.has(name)).length;
    return { ready, waiting: others(this.#due) - ready.length, growing: others(this.#growing) };
  }

  get #mustScan(): boolean {
    return this.#changes === undefined || this.#isDrained;
  }

  /** Whether a due file waits for each free slot. */
  #hasReady(running: ReadonlySet<string>, slots: number): boolean {
    return slots > 0 && this.#due.size - [...running].filter((name) => this.#due.has(name)).length >= slots;
  }

  /** Checks a local folder for changes, and lists it whole if that is due. Any other folder is always listed whole. */
  async #scan(running: ReadonlySet<string>, slots: number): Promise<void> {
    const changes = this.#changes;
    const isOnce = this.setup.options.once === true;
    // Only a whole listing shows that no file at all is left to process. `--once` ends with one, whatever it costs.
    const needsListing = this.#isDrained && (isOnce || changes?.isSmall === true);
    this.#isDrained = false;
    this.#scannedAt = Date.now();
    this.#hidden?.noteStart();
    if (changes?.isReliable === true && !needsListing) {
      await this.#checkPace.run(() => this.#check(changes, running, slots));
      const isUrgent = this.#hasReady(running, Math.min(slots, 1)) || Number.isFinite(this.#settleTracker.nextAt);
      const delayMs = isUrgent ? LISTING_DELAY_MS : 0;
      const isDue = Math.max(changes.msUntilListing, this.#pace.msUntilScan) + delayMs <= 0;
      const isLast = isOnce && running.size + this.#due.size + this.#growing.size === 0;
      if (changes.isReliable && !isDue && !isLast) return;
    }
    const startedAt = performance.now();
    this.#pace.noteScan(startedAt, await this.#list(running, slots));
  }

  /**
   * Picks up to `slots` files for new jobs. The listing may be a minute old, so it checks again that each file is
   * unchanged and not open for writing.
   */
  async #choose(running: ReadonlySet<string>, slots: number): Promise<WatchedFile[]> {
    const chosen: WatchedFile[] = [];
    for (const file of this.#due.values()) {
      if (chosen.length >= slots) break;
      if (running.has(file.name)) continue;
      if (!isAsListed(file)) {
        this.#putBack(file);
        this.#hidden?.add(file);
      } else if (!this.#acceptOwnEdit(file)) chosen.push(file);
    }
    const written = await writtenNow(chosen, this.#search);
    if (written.size === 0) return chosen;
    for (const file of chosen) if (written.has(file.path)) this.#putBack(file);
    return this.#choose(running, slots);
  }

  /**
   * Keeps a task that edits its input file from triggering itself again. If the task seems to have made the file's
   * latest change, this stores the last job's outcome for the changed file too, and returns true.
   */
  #acceptOwnEdit(file: WatchedFile): boolean {
    const memo = this.records.memory.of(file.name);
    if (memo?.edit === undefined || memo.state === 'again') return false;
    const { job, identity, isOwn, copy } = memo.edit;
    if (identity !== this.records.identities.of(file) || !(isOwn || this.records.memory.editsInPlace)) return false;
    // Warn before storing the outcome, so that a crash in between cannot lose the warning.
    const isKept = copy !== undefined && existsSync(copy);
    const message = isKept ? `${OWN_EDIT}; as it was before its second run, it is kept as ${copy}` : OWN_EDIT;
    this.setup.reporter.report({ event: 'warning', file: file.name, job, message });
    this.records.memory.add({ ...memo, identity, attempt: 0, firstAttempt: 0 });
    this.#dropIfSettled(file.name);
    return true;
  }

  #putBack(file: WatchedFile): void {
    this.#due.delete(file.name);
    this.#growing.set(file.name, file);
  }

  /** @returns the milliseconds that the listing spent waiting for a CPU, see {@link cpuWait} */
  #list(running: ReadonlySet<string>, slots: number): Promise<number> {
    this.#changes = undefined;
    const listedAt = Date.now();
    const found = this.records.list(running);
    this.#skipped.clear();
    this.#holdsFailedFile = false;
    this.#reportSkipped(found);
    this.#changes = new FolderChanges(this.setup.folder, found, listedAt);
    return this.#sift(found.files, found.isShare, running, slots);
  }

  async #check(changes: FolderChanges, running: ReadonlySet<string>, slots: number): Promise<void> {
    // An upload in progress must not cause a scan of its folder at each poll.
    for (const file of this.#growing.values()) this.#growing.set(file.name, grown(file));
    // If this fails halfway, the next scan lists the folder whole.
    this.#changes = undefined;
    const found = this.records.listChanges(changes, this.#growing, running);
    this.#changes = changes;
    if (!changes.isReliable || (found === undefined && this.#growing.size === 0)) return;
    for (const name of found?.names ?? []) this.#skipped.delete(name);
    if (found !== undefined) this.#reportSkipped(found.scan);
    const unchanged = [...this.#due.values(), ...this.#growing.values()].filter(({ name }) => !found?.names.has(name));
    await this.#sift([...unchanged, ...(found?.scan.files ?? [])].sort(oldestFirst), false, running, slots);
  }

  #reportSkipped({ files, links, unnamed, skipped }: Scan): void {
    const { options, reporter } = this.setup;
    const advice = options.attached === true ? 'touch it to try again' : 'add --retry';
    const failed = files.filter(
      (file) => this.records.memory.of(file.name)?.state === 'failed' && this.#isSettled(file),
    );
    this.#holdsFailedFile ||= failed.length > 0;
    const earlier = failed
      .filter(({ name }) => this.records.memory.failedEarlier(name))
      .map(({ name }) => ({ file: name, reason: `it failed in an earlier run; ${advice}` }));
    for (const file of links) if (reporter.isNews(file, 'link')) reporter.report({ event: 'link', file });
    for (const file of unnamed) if (reporter.isNews(file, 'unnamed')) reporter.report({ event: 'unnamed', file });
    for (const { file, reason } of [...skipped, ...earlier]) {
      if (reporter.isNews(file, reason)) reporter.report({ event: 'skipped', file, reason });
    }
    for (const name of [...links, ...unnamed, ...[...skipped, ...earlier].map(({ file }) => file)])
      this.#skipped.set(name, undefined);
    for (const each of skipped) if (each.isDiskFault) this.#skipped.set(each.file, skippedText(each));
  }

  /**
   * Rebuilds `#due` and `#growing` from `files`, and reports the new ones.
   * @returns the milliseconds that it spent waiting for a CPU, see {@link cpuWait}
   */
  async #sift(
    files: readonly WatchedFile[],
    isShare: boolean,
    running: ReadonlySet<string>,
    slots: number,
  ): Promise<number> {
    const { reporter } = this.setup;
    const open = files.filter((file) => !this.#isSettled(file));
    const still = this.#settleTracker.sift(open, Date.now(), isShare);
    const fresh = still.filter((file) => this.#due.get(file.name) !== file);
    if (fresh.length > 0) this.#search.forget();
    // Check a newly due file even if none can begin, so that a stalled upload does not count as waiting.
    const unchecked = slots > 0 ? fresh : fresh.filter(({ name }) => !this.#due.has(name));
    // Store the listing before the `await` below, because a job may end meanwhile and update `#due`.
    const wasDue = this.#due;
    this.#due = new Map(still.map((file) => [file.name, file]));
    this.#growing = new Map(open.filter(({ name }) => !this.#due.has(name)).map((file) => [file.name, file]));
    this.#noteHidden(wasDue);
    const waited = cpuWait();
    const written = await writtenNow(unchecked, this.#search);
    const waitedMs = waited();
    for (const file of fresh) if (written.has(file.path)) this.#putBack(file);
    const arrivals = open.filter(
      ({ name }) => this.#growing.has(name) && !running.has(name) && reporter.isNews(name, 'growing'),
    );
    if (arrivals[0] !== undefined)
      reporter.report({ event: 'arrived', file: arrivals[0].name, more: arrivals.length - 1 });
    return waitedMs;
  }

  #noteHidden(wasDue: ReadonlyMap<string, WatchedFile>): void {
    for (const file of wasDue.values()) if (!this.#due.has(file.name)) this.#hidden?.add(file);
    const isComplete = this.#hidden?.update(this.#skipped, (file) => {
      if (this.#due.has(file.name) || this.#isSettled(file)) return 'seen';
      return this.#growing.get(file.name)?.mark === file.mark ? 'settling' : undefined;
    });
    if (isComplete === false) this.forgetListing();
  }

  #dropIfSettled(name: string): void {
    const file = this.#due.get(name);
    if (file !== undefined && this.#isSettled(file)) this.#due.delete(name);
    // The file may have changed in place during its job.
    if (file !== undefined) this.#changes?.follow(file);
    // Force a new scan, because only that can show that no file is left to process.
    this.#isDrained ||= this.#due.size === 0;
  }

  #isSettled(file: WatchedFile): boolean {
    const memo = this.records.memory.of(file.name);
    if (memo === undefined || memo.identity !== this.records.identities.of(file)) return false;
    return memo.state !== 'again' || (this.#cooldowns.get(memo.identity)?.until ?? 0) > Date.now();
  }
}
