/**
 * Submits the jobs of a watch's files, follows them to their end, and holds the connection to the host for that.
 *
 * A file's job (feed.ts) has an id derived from both folders, the command, the attempt number, and the file's name,
 * size, mtime and inode (no inode on a share or FAT). So after a crash the next poll finds the same job at the broker
 * instead of submitting another, and two watches with the same folders and command share their jobs. current-job.ts
 * orders the jobs of a file's successive versions.
 */
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { removeSpares, sweepSpares } from '@reelhost/daemon/kept/spare-copies';
import { copyFailureText, UNSTARTED } from '@reelhost/daemon/kept/task-copies';
import { type BrokerClient, BrokerError, type JobHandle, type JobOutcome } from '@reelhost/sdk';
import { untilLost } from '../../client/host/local-host.js';
import { shortId } from '../../client/jobs/job-ids.js';
import { EndlessWait } from '../../client/progress/endless-wait.js';
import { followProgress } from '../../client/progress/job-progress.js';
import { skippedStepsText } from '../../client/steps/step-replays.js';
import { readStepWarnings } from '../../client/steps/step-warnings.js';
import { CommandError } from '../../exit-codes.js';
import { type Confinement, readConfinement } from '../../run/confinement.js';
import { withoutFigures, withShortIds } from '../../terminal/wait-reasons.js';
import { stateOf } from '../../wait/job-end.js';
import { hasFilledDisk, isOnOutDisk } from '../disks/filled-disk.js';
import { printFirstRunHint } from '../first-run-hint.js';
import { jobIdOf } from '../records/identity.js';
import { stemOf } from '../records/out-names.js';
import type { WatchedFile } from '../scan/folder.js';
import type { Setup } from '../setup.js';
import type { Attempt, Backlog } from './backlog.js';
import { continueSteps, findRetried, hasChangedStep, submitOnce } from './file-job.js';

/** The key in `Reporter.isNews` for the warning that there is no sandbox. */
const UNCONFINED = '/sandbox';

/** What the jobs ask of the watch's poll loop, and what they tell it. */
export interface JobsWatcher {
  /** Returns a message if a folder of the watch is missing. */
  checkFolders(): string | undefined;
  onSubmitted(): void;
  /** A job could not be submitted. If this throws, the watch ends. */
  onRefusal(error: CommandError | BrokerError): void;
  /** A task has failed whose results go to the output folder's disk. */
  onSuspectDisk(): void;
  onFreeSlot(): void;
  onDeadlock(error: CommandError | undefined): void;
}

export class RunningJobs {
  readonly #running = new Map<string, Promise<unknown>>();
  readonly #open = new Map<Attempt, string>();
  #client: BrokerClient | undefined;
  #watch: ReturnType<typeof untilLost> | undefined;
  readonly #stopping = new AbortController();
  #isOpening = false;
  #hasBegun = false;

  constructor(
    private readonly setup: Setup,
    private readonly backlog: Backlog,
    private readonly watcher: JobsWatcher,
  ) {}

  get size(): number {
    return this.#running.size;
  }

  /** The names of the files that occupy a slot now. */
  get names(): Set<string> {
    return new Set(this.#running.keys());
  }

  /** The running attempts whose outcome is not recorded yet. */
  get open(): Attempt[] {
    return [...this.#open.keys()];
  }

  /** The ids of their jobs. */
  get openIds(): string[] {
    return [...this.#open.values()];
  }

  /** Whether `connect` is waiting for the host. */
  get isOpening(): boolean {
    return this.#isOpening;
  }

  /** Gives up any further wait for the host. */
  stop(): void {
    this.#stopping.abort();
  }

  /** Submits the file's job, or finds it again, and follows it. @param waiting how many files come after it */
  async begin(file: WatchedFile, waiting: number): Promise<void> {
    const { out, feed, options, reporter } = this.setup;
    const { name } = file;
    let memo = this.backlog.attemptAt(file);
    try {
      const client = await this.connect();
      // Check the folders again, because the host may have taken long to start. The next poll reports a missing one.
      if (this.watcher.checkFolders() !== undefined) return;
      const takeover = await this.backlog.currentJobs.takeOver(client, memo);
      if ('waitFor' in takeover) return this.#waitForEarlier(client, takeover.waitFor, name);
      memo = takeover;
      const id = jobIdOf(memo.identity, memo.attempt);
      const outName = this.backlog.outNameOf(file);
      let retried = await findRetried(client, memo);
      const continued = retried === undefined ? await continueSteps(client, memo, options) : undefined;
      if (continued !== undefined) {
        memo = continued.memo;
        this.backlog.returnTo(memo);
        retried = client.attach(jobIdOf(memo.identity, memo.attempt));
      }
      const needsBackup = this.backlog.oldResults.needBackup(name, memo.displaces);
      const inherited = options.backup === false ? undefined : memo.inherited;
      const arrival = { id, file, out, outName, results: memo.results, needsBackup, inherited };
      if (needsBackup && feed.overwrites) memo = { ...memo, displaces: true };
      if (options.task === undefined) await sweepSpares(out);
      else if (retried === undefined && !(await this.#orderCopies(client, memo, id, outName))) return;
      if (!this.#hasBegun && !this.backlog.hasRecords) printFirstRunHint(this.setup);
      this.#hasBegun = true;
      await this.backlog.currentJobs.expect(client, memo, retried?.jobId ?? id);
      if (needsBackup && feed.overwrites) this.backlog.oldResults.noteDisplaced(name);
      const job = retried ?? (await submitOnce(client, feed, arrival));
      this.watcher.onSubmitted();
      const confinement = await this.#reportConfinement(client);
      const skips = continued && skippedStepsText(job.jobId, continued.skipped);
      reporter.report({
        event: 'begins',
        file: name,
        job: job.jobId,
        waiting,
        ...(outName !== stemOf(name) && { outName }),
        note: skips && `it ${skips}`,
        ...confinement,
      });
      this.#open.set(memo, job.jobId);
      const followed = this.#follow(client, job, memo, continued !== undefined).finally(() => this.#open.delete(memo));
      this.#occupySlot(name, followed);
    } catch (error) {
      if (error === this.#stopping.signal.reason) return;
      if (!(error instanceof CommandError || error instanceof BrokerError)) throw error;
      if (error instanceof BrokerError && error.code === 'job_expired') {
        const message = 'its job was removed before this watch saw the result';
        const removed = { type: error.code, message, retryable: false };
        return this.backlog.record(memo, jobIdOf(memo.identity, memo.attempt), { state: 'discarded', error: removed });
      }
      this.watcher.onRefusal(error);
    }
  }

  /** Occupies one slot of `--at-once` for this file name until `work` ends. */
  #occupySlot(name: string, work: Promise<unknown>): void {
    const ended = work.finally(() => {
      this.#running.delete(name);
      this.setup.reporter.forget(name);
      this.watcher.onFreeSlot();
    });
    this.#running.set(name, ended);
  }

  /**
   * Waits for the job of the file's earlier version to end, so that a later poll can begin the current version. That
   * job's outcome is not reported, because it says nothing about the current version.
   */
  #waitForEarlier(client: BrokerClient, job: JobHandle, file: string): void {
    const reason = `waiting for the job of its earlier version; to skip that: reelhost cancel ${shortId({ id: job.jobId })}`;
    this.setup.reporter.report({ event: 'waiting', file, job: job.jobId, reason });
    this.#occupySlot(file, this.#outcomeOf(client, job, file));
  }

  /**
   * Has the earlier results kept that a task's job may overwrite. If a copy fails although both folders exist, that
   * is recorded as the outcome of the job.
   * @returns whether the job may be submitted, which is false if a lasting copy has failed or a folder is missing
   */
  async #orderCopies(client: BrokerClient, memo: Attempt, id: string, outName: string): Promise<boolean> {
    const { keeping } = this.backlog;
    const order = await keeping?.order(client, memo, id, outName);
    if (order === undefined) return true;
    try {
      await keeping?.copy(id, order);
      return this.watcher.checkFolders() === undefined;
    } catch (cause) {
      if (this.watcher.checkFolders() !== undefined) return false;
      const details = isDiskError(cause) && { details: UNSTARTED };
      const error = { type: 'file_error', message: copyFailureText(cause), retryable: false, ...details };
      this.backlog.record(memo, id, { state: 'discarded', error });
      await this.#checkOutDisk(memo.name);
      return false;
    }
  }

  async #outcomeOf(client: BrokerClient, job: JobHandle, file: string): Promise<JobOutcome | undefined> {
    const { reporter } = this.setup;
    const shown = followProgress(job, ({ stage, percent, detail, ...fields }) => {
      if (stage === 'waiting' && detail !== undefined && reporter.isNews(file, withoutFigures(detail)))
        reporter.report({ event: 'waiting', file, job: job.jobId, reason: withShortIds(detail) });
      reporter.progress(file, percent, detail, fields);
    });
    const endless = this.setup.options.once === true ? new EndlessWait(client, () => job.jobId) : undefined;
    void endless?.found.then(() => this.watcher.onDeadlock(endless.error));
    // The outcome rejects if the client was closed. The next poll then finds the job again.
    const outcome = await job.outcome.catch(() => undefined);
    endless?.stop();
    await shown;
    return outcome;
  }

  async #follow(client: BrokerClient, job: JobHandle, memo: Attempt, isContinued: boolean): Promise<void> {
    const { reporter } = this.setup;
    const outcome = await this.#outcomeOf(client, job, memo.name);
    if (outcome === undefined) return;
    const collected = await this.backlog.keeping?.collect(client, memo, job.jobId);
    const ended = collected?.memo ?? memo;
    if (isContinued && outcome.state === 'discarded' && (await hasChangedStep(client, job.jobId).catch(() => false)))
      return this.backlog.startAfresh(ended, job.jobId);
    for (const message of this.setup.options.task === undefined ? [] : await readStepWarnings(client, [job.jobId]))
      reporter.report({ event: 'warning', file: memo.name, job: job.jobId, message });
    const { out, options } = this.setup;
    if (options.task === undefined && (await hasFilledDisk(outcome, out, memo.name))) await removeSpares(out);
    const mayEdit = await this.setup.feed.mayEdit(client);
    // The job may have failed because a folder is missing. Check before recording the outcome, so that an encode's
    // disk error does not count against the file.
    if (outcome.state === 'discarded') this.watcher.checkFolders();
    this.#open.delete(memo);
    this.backlog.record(ended, job.jobId, outcome, mayEdit, collected?.inputCopy);
    if (stateOf(outcome) === 'failed') await this.#checkOutDisk(memo.name);
    // Check ffmpeg's sandbox again, because a paused host may have started its executor only after the submission.
    await this.#reportConfinement(client);
  }

  /**
   * Has the output folder's disk tested after a task with `{out}` has failed, because its exit code does not tell why.
   * A full disk alone stops nothing, as the task may free space or write nothing there.
   */
  async #checkOutDisk(name: string): Promise<void> {
    const { out, feed } = this.setup;
    if (!feed.overwrites || !this.backlog.hasGivenUp(name) || this.watcher.checkFolders() !== undefined) return;
    if (await isOnOutDisk(out, name)) this.watcher.onSuspectDisk();
  }

  /**
   * Warns once per cause that ffmpeg has no sandbox. A task gets no warning, because it is the user's own program, for
   * which no sandbox is promised.
   */
  async #reportConfinement(client: BrokerClient): Promise<Confinement | undefined> {
    const { options, reporter } = this.setup;
    if (options.task !== undefined) return undefined;
    const confinement = await readConfinement(client);
    const { sandbox, unconfined: reason } = confinement;
    const isNews = sandbox !== null && reporter.isNews(UNCONFINED, reason ?? sandbox);
    if (isNews && reason !== undefined) reporter.report({ event: 'unconfined', reason });
    return confinement;
  }

  async connect(): Promise<BrokerClient> {
    if (this.#client?.isConnected === false) await this.leaveHost();
    if (this.#client === undefined) {
      this.#isOpening = true;
      const client = await this.setup.feed.open(this.#stopping.signal).finally(() => {
        this.#isOpening = false;
      });
      this.#client = client;
      this.#watch = untilLost(client);
      void this.#watch.lost.then(() => this.leaveHost());
    }
    return this.#client;
  }

  /** Disconnects, and waits until no job is followed any more. The jobs themselves keep running. */
  async leaveHost(): Promise<void> {
    this.#watch?.end();
    await this.#client?.close();
    this.#client = undefined;
    await Promise.all(this.#running.values());
  }
}
