/**
 * Runs `reelhost watch FOLDER --out FOLDER`, which encodes each file that arrives in a folder, or passes it to a task.
 * The watch itself never changes a watched file, but a `--task` job may.
 *
 * A file's job (feed.ts) has an id derived from both folders, the command, the attempt number, and the file's name,
 * size, mtime and inode (no inode on a share or FAT). So after a crash the next poll finds the same job at the broker
 * instead of submitting another, and two watches with the same folders and command share their jobs. current-job.ts
 * orders the jobs of a file's successive versions.
 *
 * The watch submits the job once the file has stopped changing and has no writer, and then stores the outcome. A file
 * that fails is reported, and ignored until it changes or until `--retry`. If the cause is external, such as a full
 * disk or a missing ffmpeg, all files wait. The watch also waits for a folder whose disk was removed.
 */

import { removeSpares, sweepSpares } from '@reelhost/daemon/kept/spare-copies';
import { copyFailureText } from '@reelhost/daemon/kept/task-copies';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { type BrokerClient, BrokerError, type JobHandle, type JobOutcome } from '@reelhost/sdk';
import { asCommandError } from '../client/connect/broker-access.js';
import { untilLost } from '../client/host/local-host.js';
import { shortId } from '../client/jobs/job-ids.js';
import { EndlessWait } from '../client/progress/endless-wait.js';
import { followProgress, INTERRUPTED } from '../client/progress/job-progress.js';
import { skippedStepsText } from '../client/steps/step-replays.js';
import { readStepWarnings } from '../client/steps/step-warnings.js';
import { takeOwnerUmask } from '../config/owner-umask.js';
import { watchParentPipe } from '../config/parent-pipe.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type Confinement, readConfinement } from '../run/confinement.js';
import { withoutFigures, withShortIds } from '../terminal/wait-reasons.js';
import { type Attempt, Backlog, type Work } from './backlog.js';
import { type Delay, isDiskFault } from './disk-faults.js';
import { feedOf } from './feed.js';
import { continueSteps, findRetried, hasChangedStep, submitOnce } from './file-job.js';
import { hasFilledDisk } from './filled-disk.js';
import { printFirstRunHint } from './first-run-hint.js';
import type { WatchedFile } from './folder.js';
import { FolderPresence } from './folder-presence.js';
import { jobIdOf } from './identity.js';
import { LeftFiles } from './left-files.js';
import { UnrecordedJobError } from './memory.js';
import { mountPoints } from './out-mount.js';
import { stemOf } from './out-names.js';
import { OutageCount } from './outage-count.js';
import { reporterFor } from './reporter.js';
import { RETRY_MS, resolvePaths, type Setup, type WatchOptions } from './setup.js';
import { lockForWatch } from './watch-lock.js';

/** How often a watch without work removes old spare copies. */
const SWEEP_MS = 3_600_000;
/** How long all files wait after a failure that the file did not cause. */
const HELD_MS = 60_000;
/** The key in `Reporter.isNews` for the reason why all files wait. No file can have this name. */
const HELD = '/';
/** The key in `Reporter.isNews` for the warning that there is no sandbox. */
const UNCONFINED = '/sandbox';

/**
 * Runs a watch until it is stopped or, with `--once`, until it has processed all files.
 * @returns the exit code, which is 0, or under `--once` 130 after a stop and 1 if a file has failed in any run
 */
export async function watch(folder: string, words: readonly string[], options: WatchOptions): Promise<number> {
  const feed = feedOf(words, { ...options, wait: options.once });
  const reporter = reporterFor(options);
  watchParentPipe();
  if (options.attached === true) takeOwnerUmask();
  const left = new LeftFiles(folder, feed, options);
  const outage = new OutageCount(left);
  const paths = await resolvePaths(folder, { feed, options, reporter }, async (expected, reason, isOutMissing) => {
    await outage.update({ ...expected, feed, options, reporter }, new Set(), isOutMissing);
    left.publish(expected.folder, 0, { reason, isDiskFault: true });
  }).finally(() => outage.close());
  const setup = { ...paths, feed, options, reporter };
  left.publish(paths.folder, 0, undefined);
  const unlock = await lockForWatch(setup);
  const watcher = new Watcher(setup, left, outage);
  const endSignals = onStopSignal(() => watcher.stop());
  reporter.report({ event: 'watching', ...paths, command: feed.title });
  return watcher.run().finally(endSignals).finally(unlock);
}

class Watcher {
  readonly #backlog: Backlog;
  readonly #presence: FolderPresence;
  readonly #running = new Map<string, Promise<unknown>>();
  /** The running attempts whose outcome is not recorded yet. */
  readonly #open = new Set<Attempt>();
  #client: BrokerClient | undefined;
  #watch: ReturnType<typeof untilLost> | undefined;
  #heldUntil = 0;
  /** Why all files wait, until `#heldUntil`. */
  #held: Delay | undefined;
  #isOutMissing = false;
  #isStopped = false;
  readonly #stopping = new AbortController();
  #isOpening = false;
  #hasBegun = false;
  /**
   * The error that ends a deadlocked watch, which is detected only under `--once`. A deadlock occurs if the watch runs
   * inside a job, and a file's job cannot start until that outer job ends. The file's job stays queued.
   */
  #deadlockError: CommandError | undefined;
  /** Set when a job ends or the watch stops, so that the poll loop skips its next sleep. */
  #isWoken = false;
  #endPause: () => void = () => undefined;

  constructor(
    private readonly setup: Setup,
    private readonly left: LeftFiles,
    private readonly outage: OutageCount,
  ) {
    this.#backlog = new Backlog(setup, (delay) => this.#hold(delay));
    left.ended = () => this.#backlog.tally.done + this.#backlog.tally.failed;
    this.#presence = new FolderPresence(setup.options);
  }

  /** Ends the watch. Jobs that were submitted keep running. */
  stop(): void {
    if (this.#isStopped) process.exit(INTERRUPTED);
    // Exit without waiting for a host that is still starting, because the watch's state is already on disk.
    if (this.#isOpening) process.exit(this.#stoppedCode);
    this.#isStopped = true;
    this.#stopping.abort();
    this.#wake();
  }

  async run(): Promise<number> {
    // An open connection would keep the process alive after an error.
    await this.#poll()
      .finally(() => this.#backlog.close())
      .finally(() => this.outage.close())
      .finally(() => this.#leaveHost());
    if (this.#isStopped) return this.#stoppedCode;
    return this.#backlog.hasFailures ? ExitCode.unexpected : ExitCode.done;
  }

  /** A script may remove its inputs after `--once` has exited with 0. For any other watch, a stop is the normal end. */
  get #stoppedCode(): number {
    return this.setup.options.once === true ? INTERRUPTED : ExitCode.done;
  }

  async #poll(): Promise<void> {
    const { folder, out, options, reporter } = this.setup;
    const needsMount = options.once === true && mountPoints().includes(folder);
    // Connect now, so that a missing ffmpeg is reported at once. A watch under `reelhost up` retries later instead.
    if (options.attached !== true && !this.#isStopped) await this.#host();
    let wasBusy = false;
    let sweepAt = 0;
    while (!this.#isStopped) {
      if (performance.now() >= sweepAt) {
        for (const parent of [folder, out].filter(Boolean)) await sweepSpares(parent, { isBeforeJob: false });
        sweepAt = performance.now() + SWEEP_MS;
      }
      // Count the running jobs before the scan, which leaves out their files. If a job ended during the scan, a later
      // count would miss its file too, and the watch could wrongly seem idle.
      const inWork = this.#running.size;
      const wasHeld = this.#isHeld();
      if (!wasHeld) this.#held = undefined;
      const { ready, waiting, growing } = await this.#scan(wasHeld ? 0 : options.atOnce - inWork);
      // Check the mount, because the empty mount point of a removed memory card would look as if all files were done.
      if (needsMount && !mountPoints().includes(folder))
        throw new CommandError(ExitCode.unhealthy, `${folder} is no longer mounted`);
      // Publish before a job can end, so that `wait` knows of the further files however short that job is.
      if (this.#running.size === 0 && !wasBusy) this.#publish();
      for (const [at, file] of (this.#isHeld() ? [] : ready).entries()) {
        if (!this.#isStopped) await this.#begin(file, waiting + ready.length - at - 1);
      }
      this.#publish();
      const isBusy = inWork + ready.length + waiting + growing + this.left.count > 0;
      if (!isBusy && (wasBusy || options.once === true)) reporter.report({ event: 'idle', ...this.#backlog.tally });
      if (!isBusy && options.once === true) break;
      wasBusy = isBusy;
      // Disconnect while no job runs, because an idle host may exit.
      if (this.#running.size === 0) await this.#leaveHost();
      await this.#pause(this.#backlog.pauseMs);
    }
    if (this.#deadlockError !== undefined) throw this.#deadlockError;
    // `reelhost up` reports its own stop, so its watches do not.
    const shouldReport = options.attached !== true && (options.once !== true || this.#isStopped);
    if (shouldReport) reporter.report({ event: 'ends', running: this.#running.size });
  }

  #publish(): void {
    const delays = [this.#held, ...this.#backlog.resting];
    const delay = delays.find((each) => each?.isDiskFault) ?? delays.find(Boolean);
    this.left.publish(this.setup.folder, this.#running.size, delay);
  }

  #isHeld(): boolean {
    return Date.now() < this.#heldUntil;
  }

  /**
   * Checks that the watched folder and the output folder exist. If one is missing, records that in the backlog and
   * returns a message for the user.
   */
  #checkFolders(): string | undefined {
    const missing = this.#presence.findMissing(this.setup);
    this.#isOutMissing = missing?.which === 'out';
    if (missing === undefined) return undefined;
    this.#backlog.noteMissingFolder([...this.#open]);
    return missing.reason ?? `${this.setup[missing.which]} no longer exists`;
  }

  #requireFolders(): void {
    const reason = this.#checkFolders();
    if (reason !== undefined) throw new CommandError(ExitCode.unhealthy, reason);
  }

  async #scan(slots: number): Promise<Work> {
    const { folder, options } = this.setup;
    const [running, ended] = [new Set(this.#running.keys()), this.left.ended()];
    try {
      this.#requireFolders();
      const work = await this.#backlog.next(running, slots).catch((error: unknown) => {
        // The folder may have gone during the listing.
        this.#requireFolders();
        throw error;
      });
      const others = running.size + this.#backlog.resting.length;
      if (others + work.ready.length + work.waiting < this.left.count && options.once !== true) {
        // Files have gone without a job, perhaps with their disk.
        this.#requireFolders();
        const unmounted = this.left.unmountedReason(folder);
        if (unmounted !== undefined) throw new CommandError(ExitCode.unhealthy, unmounted);
      }
      this.outage.close();
      this.left.noteScan(folder, work, others, ended);
      return work;
    } catch (error) {
      if (options.once === true) throw error;
      this.#hold({ reason: (error as Error).message, isDiskFault: true }, RETRY_MS);
      await this.outage.update(this.setup, new Set(this.#running.keys()), this.#isOutMissing);
      return { ready: [], waiting: 0, growing: 1 };
    }
  }

  async #begin(file: WatchedFile, waiting: number): Promise<void> {
    const { out, feed, options, reporter } = this.setup;
    const { name } = file;
    let memo = this.#backlog.attemptAt(file);
    try {
      const client = await this.#host();
      // Check the folders again, because the host may have taken long to start. The next poll reports a missing one.
      if (this.#checkFolders() !== undefined) return;
      const takeover = await this.#backlog.currentJobs.takeOver(client, memo);
      if ('waitFor' in takeover) return this.#waitForEarlier(client, takeover.waitFor, name);
      memo = takeover;
      const id = jobIdOf(memo.identity, memo.attempt);
      const outName = this.#backlog.outNameOf(file);
      let retried = await findRetried(client, memo);
      const continued = retried === undefined ? await continueSteps(client, memo, options.timeout) : undefined;
      if (continued !== undefined) {
        memo = continued.memo;
        this.#backlog.returnTo(memo);
        retried = client.attach(jobIdOf(memo.identity, memo.attempt));
      }
      const needsBackup = this.#backlog.oldResults.needBackup(name, memo.displaces);
      const inherited = options.backup === false ? undefined : memo.inherited;
      const arrival = { id, file, out, outName, results: memo.results, needsBackup, inherited };
      if (needsBackup && feed.overwrites) memo = { ...memo, displaces: true };
      if (options.task === undefined) await sweepSpares(out);
      else if (retried === undefined && !(await this.#orderCopies(client, memo, id, outName))) return;
      if (!this.#hasBegun && !this.#backlog.hasRecords) printFirstRunHint(this.setup);
      this.#hasBegun = true;
      await this.#backlog.currentJobs.expect(client, memo, retried?.jobId ?? id);
      if (needsBackup && feed.overwrites) this.#backlog.oldResults.noteDisplaced(name);
      const job = retried ?? (await submitOnce(client, feed, arrival));
      reporter.forget(HELD);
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
      this.#open.add(memo);
      const followed = this.#follow(client, job, memo, continued !== undefined).finally(() => this.#open.delete(memo));
      this.#occupySlot(name, followed);
    } catch (error) {
      if (error === this.#stopping.signal.reason) return;
      if (!(error instanceof CommandError || error instanceof BrokerError)) throw error;
      if (error instanceof BrokerError && error.code === 'job_expired') {
        const message = 'its job was removed before this watch saw the result';
        const removed = { type: error.code, message, retryable: false };
        return this.#backlog.record(memo, jobIdOf(memo.identity, memo.attempt), { state: 'discarded', error: removed });
      }
      const commandError = asCommandError(error) as CommandError;
      if (commandError.code === ExitCode.usage && options.attached !== true) throw commandError;
      // Retry soon after losing the broker, because it restarts quickly, or the next poll starts another one.
      const isBrief = error instanceof BrokerError || error instanceof UnrecordedJobError;
      this.#hold({ reason: error.message, isDiskFault: isDiskFault(error) }, isBrief ? RETRY_MS : HELD_MS);
    }
  }

  /** Occupies one slot of `--at-once` for this file name until `work` ends. */
  #occupySlot(name: string, work: Promise<unknown>): void {
    const ended = work.finally(() => {
      this.#running.delete(name);
      this.setup.reporter.forget(name);
      this.#wake();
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
   * Has the earlier results kept that a task's job may overwrite. If a copy fails although both folders exist, the file
   * is recorded as failed.
   * @returns whether the job may be submitted, which is false if a lasting copy has failed or a folder is missing
   */
  async #orderCopies(client: BrokerClient, memo: Attempt, id: string, outName: string): Promise<boolean> {
    const { keeping } = this.#backlog;
    const order = await keeping?.order(client, memo, id, outName);
    if (order === undefined) return true;
    try {
      await keeping?.copy(id, order);
      return this.#checkFolders() === undefined;
    } catch (cause) {
      if (this.#checkFolders() !== undefined) return false;
      const error = { type: 'file_error', message: copyFailureText(cause), retryable: false };
      this.#backlog.record(memo, id, { state: 'discarded', error });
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
    void endless?.found.then(() => {
      this.#deadlockError = endless.error;
      this.#isStopped = true;
      this.#wake();
    });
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
    const collected = await this.#backlog.keeping?.collect(client, memo, job.jobId);
    const ended = collected?.memo ?? memo;
    if (isContinued && outcome.state === 'discarded' && (await hasChangedStep(client, job.jobId).catch(() => false)))
      return this.#backlog.startAfresh(ended, job.jobId);
    for (const message of this.setup.options.task === undefined ? [] : await readStepWarnings(client, [job.jobId]))
      reporter.report({ event: 'warning', file: memo.name, job: job.jobId, message });
    const { out, options } = this.setup;
    if (options.task === undefined && (await hasFilledDisk(outcome, out, memo.name))) await removeSpares(out);
    const mayEdit = await this.setup.feed.mayEdit(client);
    // The job may have failed because a folder is missing. Check before recording the outcome, so that an encode's
    // disk error does not count against the file.
    if (outcome.state === 'discarded') this.#checkFolders();
    this.#open.delete(memo);
    this.#backlog.record(ended, job.jobId, outcome, mayEdit, collected?.inputCopy);
    // Check ffmpeg's sandbox again, because a paused host may have started its executor only after the submission.
    await this.#reportConfinement(client);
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

  /** Delays all files by `againInMs`. A repeated reason is reported only once. */
  #hold(delay: Delay, againInMs = HELD_MS): void {
    const { reason } = delay;
    this.#held = delay;
    this.#heldUntil = Date.now() + againInMs;
    if (this.setup.reporter.isNews(HELD, reason)) this.setup.reporter.report({ event: 'held', reason, againInMs });
  }

  async #host(): Promise<BrokerClient> {
    if (this.#client?.isConnected === false) await this.#leaveHost();
    if (this.#client === undefined) {
      this.#isOpening = true;
      const client = await this.setup.feed.open(this.#stopping.signal).finally(() => {
        this.#isOpening = false;
      });
      this.#client = client;
      this.#watch = untilLost(client);
      void this.#watch.lost.then(() => this.#leaveHost());
    }
    return this.#client;
  }

  async #leaveHost(): Promise<void> {
    this.#watch?.end();
    await this.#client?.close();
    this.#client = undefined;
    await Promise.all(this.#running.values());
  }

  #wake(): void {
    this.#isWoken = true;
    this.#endPause();
  }

  async #pause(ms: number): Promise<void> {
    if (!this.#isWoken) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, ms);
        this.#endPause = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    this.#isWoken = false;
  }
}
