import { WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import type { JobOutcome } from '@reelhost/sdk';
import { setAwaited } from '../../client/state-dir/awaited-jobs.js';
import { runningHost } from '../../config/paths.js';
import { byWhom } from '../../core/canceller.js';
import { fieldsOf, numberOf } from '../../core/json-fields.js';
import { noticesOf } from '../../run/preset-result.js';
import { endOf } from '../../wait/job-end.js';
import { type Delay, isDiskFaultCode } from '../disks/disk-faults.js';
import type { FileIdentities } from '../records/file-identities.js';
import { jobsOf } from '../records/identity.js';
import { type Edit, type Memo, triesBefore, type WatchMemory } from '../records/memory.js';
import { stemOf } from '../records/out-names.js';
import { Records } from '../records/records.js';
import type { OldResults } from '../results/old-results.js';
import { fingerprintsAfter, outputsOf, resultFingerprints } from '../results/result-fingerprints.js';
import { TaskKeeping } from '../results/task-keeping.js';
import { DueFiles, type Work } from '../scan/due-files.js';
import { statFile, type WatchedFile } from '../scan/folder.js';
import type { Setup } from '../setup.js';
import { afterTaskFailure, DISK_UNAVAILABLE, isUnstarted, type NextStep } from './after-failure.js';
import { CurrentJobs } from './current-job.js';
import { EncodeAttempts } from './encode-attempts.js';

export type Attempt = Omit<Memo, 'state'>;

/**
 * If a file changes during this many successive jobs, the watch assumes that the task edits it. The limit is higher for
 * a task with `{out}`, which has its own output path and so is less likely to edit its input.
 */
const SUSPICIOUS_CHANGES = { withOut: 10, withoutOut: 2 } as const;

export class Backlog {
  readonly oldResults: OldResults;
  readonly currentJobs: CurrentJobs;
  /** Undefined for an encode, whose executor keeps what it replaces. */
  readonly keeping: TaskKeeping | undefined;
  readonly #stateDir: string;
  readonly #records: Records;
  readonly #memory: WatchMemory;
  readonly #identities: FileIdentities;
  readonly #encodes: EncodeAttempts;
  readonly #files: DueFiles;
  readonly #ended = { done: 0, failed: 0 };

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
    this.#stateDir = runningHost(options).stateDir;
    this.#records = new Records(setup, isDryRun);
    this.#memory = this.#records.memory;
    this.#identities = this.#records.identities;
    this.oldResults = this.#records.oldResults;
    this.#files = new DueFiles(setup, this.#records);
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
    return this.#ended.failed > 0 || this.#files.holdsFailedFile;
  }

  /** Whether the file's last job has failed, and the watch will not repeat it. */
  hasGivenUp(name: string): boolean {
    return this.#memory.of(name)?.state === 'failed';
  }

  get tally(): Record<'done' | 'failed' | 'skipped', number> {
    return { ...this.#ended, skipped: this.#files.skippedCount };
  }

  heldBack(running: ReadonlySet<string>): (Delay | undefined)[] {
    return this.#files.heldBack(running);
  }

  get msUntilScan(): number {
    return this.#files.msUntilScan;
  }

  get pauseMs(): number {
    return this.#files.pauseMs;
  }

  next(running: ReadonlySet<string>, slots: number): Promise<Work> {
    return this.#files.next(running, slots);
  }

  /** Records that the watched folder or the output folder is missing. Call this instead of `next` while that lasts. */
  noteMissingFolder(running: readonly Attempt[]): void {
    this.#files.forgetListing();
    this.#encodes.noteMissingFolder(running);
    const names = running.map(({ name }) => name);
    this.oldResults.noteListing([], names);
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
    this.#files.endRest(memo.identity);
    this.#remember({ ...memo, edit: mayEdit ? this.#editDuring(job, memo, inputCopy) : undefined }, job, outcome);
    setAwaited(this.#stateDir, job, false);
    // The order of a failed job stays for `reelhost retry`, until `CurrentJobs` records the next version's job.
    if (this.keeping !== undefined && (outcome.state === 'completed' || !this.setup.feed.overwrites))
      for (const id of jobsOf(memo)) new WatchedJob(this.#stateDir, id).remove();
    this.#files.noteEnd(memo);
  }

  #remember(memo: Attempt, job: string, outcome: JobOutcome): void {
    const { reporter, options } = this.setup;
    const about = { file: memo.name, job };
    if (options.task !== undefined) {
      const { error, state, result } = endOf(job, outcome);
      if (error === undefined) {
        this.#store({ ...memo, state: 'done' });
        this.#ended.done += 1;
        return reporter.report({ event: 'done', ...about, result: result?.value() ?? null });
      }
      if (state === 'failed' && isUnstarted(error)) return this.#failUnstarted(memo, job, error.message);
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
      this.#ended.done += 1;
      const durationMs = numberOf(result['durationMs']) ?? 0;
      return reporter.report({ event: 'done', ...about, outputs, durationMs, notices: noticesOf(result) });
    }
    const isCancelled = outcome.state === 'cancelled';
    const { next, counts } = this.#encodes.afterFailure(memo, { ...outcome.error, isCancelled });
    const message = isCancelled ? `it was cancelled${byWhom(outcome.error)}` : outcome.error.message;
    this.#fail({ ...memo, ...counts }, job, next, { type: outcome.error.type, message });
  }

  /** Nothing has run, so the rules for an encode's disk error apply, and the `edit` of the last job still holds. */
  #failUnstarted(memo: Attempt, job: string, message: string): void {
    const failure = { type: DISK_UNAVAILABLE, message, retryable: false, isCancelled: false };
    const { next, counts } = this.#encodes.afterFailure(memo, failure);
    this.#fail({ ...memo, ...counts, edit: this.#memory.of(memo.name)?.edit }, job, next, failure);
  }

  #fail(memo: Attempt, job: string, next: NextStep, { type, message }: { type: string; message: string }): void {
    const isDiskFault = isDiskFaultCode(type);
    if (next === 'failed') this.#store({ ...memo, state: 'failed' });
    else this.#store({ ...memo, state: 'again', attempt: memo.attempt + 1 });
    if (next === 'hold') return this.hold({ reason: message, isDiskFault });
    if (next === 'look') return;
    if (next === 'rest')
      this.#files.rest(memo, { reason: `${memo.name} is tried again every hour: ${message}`, isDiskFault });
    this.#ended.failed += 1;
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
}
