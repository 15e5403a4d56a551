/**
 * Tracks which files of a watched folder need a job, and records how their jobs have ended.
 *
 * A task that edits in place runs again on a file whose job has outlived the watch.
 */
import { existsSync } from 'node:fs';
import { WatchedJob } from '@reelhost/daemon/contracts/watched-job';
import type { JobOutcome } from '@reelhost/sdk';
import { setAwaited } from '../client/state-dir/awaited-jobs.js';
import { runningHost } from '../config/paths.js';
import { byWhom } from '../core/canceller.js';
import { fieldsOf, numberOf } from '../core/json-fields.js';
import { noticesOf } from '../run/preset-result.js';
import { endOf } from '../wait/job-end.js';
import { afterTaskFailure, type NextStep } from './after-failure.js';
import { CurrentJobs } from './current-job.js';
import { type Delay, isDiskFaultCode } from './disk-faults.js';
import { EncodeAttempts } from './encode-attempts.js';
import type { FileIdentities } from './file-identities.js';
import { grown, isAsListed, oldestFirst, type Scan, SettleTracker, statFile, type WatchedFile } from './folder.js';
import { FolderChanges } from './folder-changes.js';
import { jobsOf } from './identity.js';
import { type Edit, type Memo, triesBefore, type WatchMemory } from './memory.js';
import type { OldResults } from './old-results.js';
import { stemOf } from './out-names.js';
import { ReadLeases } from './read-leases.js';
import { Records } from './records.js';
import { fingerprintsAfter, outputsOf, resultFingerprints } from './result-fingerprints.js';
import { CheckPace, cpuWait, ScanPace } from './scan-pace.js';
import type { Setup } from './setup.js';
import { TaskKeeping } from './task-keeping.js';
import { ProcSearch, writtenNow } from './writers.js';

export type Attempt = Omit<Memo, 'state'>;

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
/**
 * If a file changes during this many successive jobs, the watch assumes that the task edits it. The limit is higher for
 * a task with `{out}`, which has its own output path and so is less likely to edit its input.
 */
const SUSPICIOUS_CHANGES = { withOut: 10, withoutOut: 2 } as const;
const OWN_EDIT =
  'it changed during its job and gets no further one, as the task seems to edit its files; if you saved it meanwhile, save it again';

export class Backlog {
  readonly tally = { done: 0, failed: 0, skipped: 0 };
  readonly oldResults: OldResults;
  readonly currentJobs: CurrentJobs;
  /** Undefined for an encode, whose executor keeps what it replaces. */
  readonly keeping: TaskKeeping | undefined;
  readonly #settleTracker: SettleTracker;
  readonly #stateDir: string;
  readonly #records: Records;
  readonly #memory: WatchMemory;
  readonly #identities: FileIdentities;
  readonly #encodes: EncodeAttempts;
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
  readonly #skipped = new Set<string>();
  #holdsFailedFile = false;
  readonly #pace = new ScanPace();
  readonly #checkPace = new CheckPace();
  readonly #leases = new ReadLeases();
  readonly #search = new ProcSearch();

  /**
   * @param hold called after a failure that the file did not cause, to delay the jobs of all files
   * @param isDryRun writes no record
   */
  constructor(
    private readonly setup: Setup,
    private readonly hold: (delay: Delay) => void,
    isDryRun = false,
  ) {
    const { options } = setup;
    this.#settleTracker = new SettleTracker(options.settle);
    this.#stateDir = runningHost(options).stateDir;
    this.#records = new Records(setup, isDryRun);
    this.#memory = this.#records.memory;
    this.#identities = this.#records.identities;
    this.oldResults = this.#records.oldResults;
    this.#encodes = new EncodeAttempts(setup, this.#memory);
    const { outNames } = this.#records;
    this.keeping =
      options.task === undefined ? undefined : new TaskKeeping(setup, this.#memory, outNames, this.#stateDir);
    this.currentJobs = new CurrentJobs(setup, this.#memory, this.keeping, this.#stateDir);
    this.oldResults.noteStart();
  }

  get hasRecords(): boolean {
    return !this.#memory.isEmpty;
  }

  /** Whether a file has failed during this run, or the last listing has a file that failed in any run. */
  get hasFailures(): boolean {
    return this.tally.failed > 0 || this.#holdsFailedFile;
  }

  /** Why each file waits that will be tried again much later. `next` does not count those files. */
  get resting(): Delay[] {
    return [...this.#cooldowns].flatMap(([identity, cooldown]) => {
      const { name } = cooldown;
      const file = this.#due.has(name) || this.#growing.has(name) ? undefined : statFile(this.setup.folder, name);
      return file !== undefined && this.#identities.of(file) === identity ? cooldown : [];
    });
  }

  /** The time until the next scan is allowed. Scans are spaced out to limit their cost, see scan-pace.ts. */
  get msUntilScan(): number {
    return this.#changes?.isReliable === true ? this.#checkPace.msUntilCheck : this.#pace.msUntilScan;
  }

  /** How long to sleep before calling `next` again, unless a job ends. The sleep ends when a file has settled. */
  get pauseMs(): number {
    const pollMs = Math.min(POLL_MS, this.setup.options.settle ?? POLL_MS);
    const wakeAt = Math.min(this.#scannedAt + pollMs, this.#settleTracker.nextAt);
    const wantedMs = this.#changes === undefined ? pollMs : Math.min(pollMs, wakeAt - Date.now());
    return Math.max(wantedMs, this.msUntilScan, MIN_PAUSE_MS);
  }

  /** Records that the watched folder or the output folder is missing. Call this instead of `next` while that lasts. */
  noteMissingFolder(running: readonly Attempt[]): void {
    this.#changes = undefined;
    this.#encodes.noteMissingFolder(running);
    const names = running.map(({ name }) => name);
    this.oldResults.noteListing([], names);
  }

  /** Chooses up to `slots` files that are not `running`. Lists the folder only if its files may have changed. */
  async next(running: ReadonlySet<string>, slots: number): Promise<Work> {
    // A new file would only queue behind the ready ones, so short jobs in a row need no scan between them.
    const isNeedless = this.#hasReady(running, slots) && Math.abs(Date.now() - this.#scannedAt) < POLL_MS;
    if (this.#mustScan || (this.msUntilScan <= TIMER_SLACK_MS && !isNeedless)) await this.#scan(running, slots);
    const ready = await this.#choose(running, slots);
    if (ready.length === 0 && this.#mustScan) return this.next(running, slots);
    if (this.#due.size + this.#growing.size === 0) this.close();
    const others = (names: Pick<ReadonlySet<string>, 'size' | 'has'>): number =>
      names.size - [...running].filter((name) => names.has(name)).length;
    return { ready, waiting: others(this.#due) - ready.length, growing: others(this.#growing) };
  }

  /** Ends the process that `next` starts to find writers. Call this before exiting. */
  close(): void {
    this.#leases.close();
    this.#search.forget();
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
      if (!isAsListed(file)) this.#putBack(file);
      else if (!this.#acceptOwnEdit(file)) chosen.push(file);
    }
    const written = await writtenNow(chosen, this.#leases, this.#search);
    if (written.size === 0) return chosen;
    for (const file of chosen) if (written.has(file.path)) this.#putBack(file);
    return this.#choose(running, slots);
  }

  /**
   * Keeps a task that edits its input file from triggering itself again. If the task seems to have made the file's
   * latest change, this stores the last job's outcome for the changed file too, and returns true.
   */
  #acceptOwnEdit(file: WatchedFile): boolean {
    const memo = this.#memory.of(file.name);
    if (memo?.edit === undefined || memo.state === 'again') return false;
    const { job, identity, isOwn, copy } = memo.edit;
    if (identity !== this.#identities.of(file) || !(isOwn || this.#memory.editsInPlace)) return false;
    // Warn before storing the outcome, so that a crash in between cannot lose the warning.
    const isKept = copy !== undefined && existsSync(copy);
    const message = isKept ? `${OWN_EDIT}; as it was before its second run, it is kept as ${copy}` : OWN_EDIT;
    this.setup.reporter.report({ event: 'warning', file: file.name, job, message });
    this.#memory.add({ ...memo, identity, attempt: 0, firstAttempt: 0 });
    this.#dropIfSettled(file.name);
    return true;
  }

  /**
   * Returns an `Edit` if the file has changed while its job ran. A single change may come from a person, so the task is
   * held responsible only once a file has changed during several successive jobs.
   */
  #editDuring(job: string, { name, identity: before }: Attempt, inputCopy: string | undefined): Edit | undefined {
    const file = statFile(this.setup.folder, name);
    const identity = file && this.#identities.of(file);
    if (identity === undefined || identity === before) return undefined;
    const last = this.#memory.of(name)?.edit;
    const count = last?.identity === before ? (last.count ?? 1) + 1 : 1;
    const limit = SUSPICIOUS_CHANGES[this.setup.feed.overwrites ? 'withOut' : 'withoutOut'];
    const isOwn = this.#memory.editsInPlace || count >= limit;
    const copy = (count > 1 ? last?.copy : undefined) ?? inputCopy;
    return { job, identity, count, isOwn, isUnusual: this.#memory.hasLeftAlone, copy };
  }

  #putBack(file: WatchedFile): void {
    this.#due.delete(file.name);
    this.#growing.set(file.name, file);
  }

  /** @returns the milliseconds that the listing spent waiting for a CPU, see {@link cpuWait} */
  #list(running: ReadonlySet<string>, slots: number): Promise<number> {
    this.#changes = undefined;
    const listedAt = Date.now();
    const found = this.#records.list(running);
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
    const found = this.#records.listChanges(changes, this.#growing, running);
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
    const failed = files.filter((file) => this.#memory.of(file.name)?.state === 'failed' && this.#isSettled(file));
    this.#holdsFailedFile ||= failed.length > 0;
    const earlier = failed
      .filter(({ name }) => this.#memory.failedEarlier(name))
      .map(({ name }) => ({ file: name, reason: `it failed in an earlier run; ${advice}` }));
    for (const file of links) if (reporter.isNews(file, 'link')) reporter.report({ event: 'link', file });
    for (const file of unnamed) if (reporter.isNews(file, 'unnamed')) reporter.report({ event: 'unnamed', file });
    for (const { file, reason } of [...skipped, ...earlier]) {
      if (reporter.isNews(file, reason)) reporter.report({ event: 'skipped', file, reason });
    }
    for (const name of [...links, ...unnamed, ...[...skipped, ...earlier].map(({ file }) => file)])
      this.#skipped.add(name);
    this.tally.skipped = this.#skipped.size;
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
    this.#due = new Map(still.map((file) => [file.name, file]));
    this.#growing = new Map(open.filter(({ name }) => !this.#due.has(name)).map((file) => [file.name, file]));
    const waited = cpuWait();
    const written = await writtenNow(unchecked, this.#leases, this.#search);
    const waitedMs = waited();
    for (const file of fresh) if (written.has(file.path)) this.#putBack(file);
    const arrivals = open.filter(
      ({ name }) => this.#growing.has(name) && !running.has(name) && reporter.isNews(name, 'growing'),
    );
    if (arrivals[0] !== undefined)
      reporter.report({ event: 'arrived', file: arrivals[0].name, more: arrivals.length - 1 });
    return waitedMs;
  }

  /** Returns the file's `{out}`, relative to the output folder. If a task uses `{out}`, this reserves the name. */
  outNameOf({ path, name, birth }: WatchedFile): string {
    return this.#records.outNames?.claim(path, name, birth) ?? stemOf(name);
  }

  attemptAt(file: WatchedFile): Attempt {
    const { name, birth, inode, mark } = file;
    const identity = this.#identities.of(file);
    const known = this.#memory.of(name);
    const ofVersion: Partial<Memo> = known?.identity === identity ? known : {};
    const { attempt = 0, firstAttempt, supersededUpTo, diskErrors, shortages, wasDone, displaces } = ofVersion;
    const history = { attempt, firstAttempt, supersededUpTo, diskErrors, shortages, wasDone, displaces };
    const fingerprints = { results: known?.results ?? [], inherited: known?.inherited, madeDuring: known?.madeDuring };
    return { name, identity, birth, inode, mark, begunAt: Date.now(), ...history, ...fingerprints };
  }

  /**
   * Records that the watch has retried an earlier job of the file. A restarted watch then waits for that job instead of
   * retrying it again.
   */
  returnTo(memo: Attempt): void {
    this.#memory.add({ ...memo, state: 'again' });
  }

  /** Records that the file's job cannot be continued, so that the next poll submits a new job. */
  startAfresh(memo: Attempt, job: string): void {
    this.#memory.add({ ...memo, state: 'again', attempt: memo.attempt + 1 });
    setAwaited(this.#stateDir, job, false);
  }

  /**
   * Stores and reports the job's outcome.
   * @param mayEdit whether the job was able to change its file
   * @param inputCopy the path of the file's copy from before the job
   */
  record(memo: Attempt, job: string, outcome: JobOutcome, mayEdit = false, inputCopy?: string): void {
    // Clear any retry delay for this version of the file. It would otherwise apply again if the file is changed and
    // later restored to this version.
    this.#cooldowns.delete(memo.identity);
    this.#remember({ ...memo, edit: mayEdit ? this.#editDuring(job, memo, inputCopy) : undefined }, job, outcome);
    setAwaited(this.#stateDir, job, false);
    // The order of a failed job stays for `reelhost retry`, until `CurrentJobs` records the next version's job.
    if (this.keeping !== undefined && (outcome.state === 'completed' || !this.setup.feed.overwrites))
      for (const id of jobsOf(memo)) new WatchedJob(this.#stateDir, id).remove();
    this.#dropIfSettled(memo.name);
    this.#search.noteJob(Date.now() - (memo.begunAt ?? 0));
  }

  #dropIfSettled(name: string): void {
    const file = this.#due.get(name);
    if (file !== undefined && this.#isSettled(file)) this.#due.delete(name);
    // The file may have changed in place during its job.
    if (file !== undefined) this.#changes?.follow(file);
    // Force a new scan, because only that can show that no file is left to process.
    this.#isDrained ||= this.#due.size === 0;
  }

  #remember(memo: Attempt, job: string, outcome: JobOutcome): void {
    const { reporter, options } = this.setup;
    const about = { file: memo.name, job };
    if (options.task !== undefined) {
      const { error, state, result } = endOf(job, outcome);
      if (error === undefined) {
        this.#store({ ...memo, state: 'done' });
        this.tally.done += 1;
        return reporter.report({ event: 'done', ...about, result: result?.value() ?? null });
      }
      const isSent = fieldsOf(error.details)['sentTo'] !== undefined;
      const failure = { ...error, isSent, isCancelled: state === 'cancelled' };
      return this.#fail(memo, job, afterTaskFailure(failure, triesBefore(memo), options.once === true), error);
    }
    if (outcome.state === 'completed') {
      const result = fieldsOf(outcome.result);
      const outputs = outputsOf(result);
      const own = resultFingerprints(this.#stateDir, job, result, memo.results);
      const fingerprints = fingerprintsAfter(memo, own, result, this.oldResults.needBackup(memo.name, memo.displaces));
      this.#store({ ...memo, ...fingerprints, state: 'done' });
      this.tally.done += 1;
      const durationMs = numberOf(result['durationMs']) ?? 0;
      return reporter.report({ event: 'done', ...about, outputs, durationMs, notices: noticesOf(result) });
    }
    const isCancelled = outcome.state === 'cancelled';
    const { next, counts } = this.#encodes.afterFailure(memo, { ...outcome.error, isCancelled });
    const message = isCancelled ? `it was cancelled${byWhom(outcome.error)}` : outcome.error.message;
    this.#fail({ ...memo, ...counts }, job, next, { type: outcome.error.type, message });
  }

  #fail(memo: Attempt, job: string, next: NextStep, { type, message }: { type: string; message: string }): void {
    const isDiskFault = isDiskFaultCode(type);
    if (next === 'failed') this.#store({ ...memo, state: 'failed' });
    else this.#store({ ...memo, state: 'again', attempt: memo.attempt + 1 });
    if (next === 'hold') return this.hold({ reason: message, isDiskFault });
    if (next === 'look') return;
    const { name, identity } = memo;
    const later = `${name} is tried again every hour: ${message}`;
    if (next === 'rest')
      this.#cooldowns.set(identity, { name, until: Date.now() + COOLDOWN_MS, reason: later, isDiskFault });
    this.tally.failed += 1;
    const reason = next === 'rest' ? `${message}; retrying in an hour` : message;
    this.setup.reporter.report({ event: 'failed', file: memo.name, job, reason });
  }

  /**
   * Stores a job's outcome, and checks whether its file is still in the folder. Call this before reporting the outcome,
   * because a script that reads the report may replace the file at once.
   */
  #store(outcome: Memo): void {
    this.#memory.add(outcome);
    this.oldResults.noteOutcome(outcome.name);
  }

  #isSettled(file: WatchedFile): boolean {
    const memo = this.#memory.of(file.name);
    if (memo === undefined || memo.identity !== this.#identities.of(file)) return false;
    return memo.state !== 'again' || (this.#cooldowns.get(memo.identity)?.until ?? 0) > Date.now();
  }
}
