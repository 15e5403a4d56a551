/**
 * Runs `reelhost watch FOLDER --out FOLDER`, which encodes each file that arrives in a folder, or passes it to a task.
 * The watch itself never changes a watched file, but a `--task` job may.
 *
 * Its poll loop begins a file's job (running-jobs.ts) once the file has stopped changing and has no writer. A file that
 * fails is reported, and ignored until it changes or until `--retry`. If the cause is external, such as a full disk or
 * a missing ffmpeg, all files wait. The watch also waits for a folder whose disk was removed.
 */

import { sweepSpares } from '@reelhost/daemon/kept/spare-copies';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { BrokerError } from '@reelhost/sdk';
import { asCommandError } from '../client/connect/broker-access.js';
import { INTERRUPTED } from '../client/progress/job-progress.js';
import { takeOwnerUmask } from '../config/owner-umask.js';
import { watchParentPipe } from '../config/parent-pipe.js';
import { runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type Delay, isDiskFault } from './disks/disk-faults.js';
import { findWriteFault } from './disks/filled-disk.js';
import { FolderPresence } from './disks/folder-presence.js';
import { mountPoints } from './disks/out-mount.js';
import { Backlog } from './jobs/backlog.js';
import { feedOf } from './jobs/feed.js';
import { RunningJobs } from './jobs/running-jobs.js';
import { UnrecordedJobError } from './records/memory.js';
import { lockForWatch } from './records/watch-lock.js';
import { reporterFor } from './reporter.js';
import type { Work } from './scan/due-files.js';
import { LeftFiles } from './scan/left-files.js';
import { OutageCount } from './scan/outage-count.js';
import { RETRY_MS, resolvePaths, type Setup } from './setup.js';
import type { WatchOptions } from './watch-options.js';

/** How often a watch without work removes old spare copies. */
const SWEEP_MS = 3_600_000;
/** How long all files wait after a failure that the file did not cause. */
const HELD_MS = 60_000;
/** The key in `Reporter.isNews` for the reason why all files wait. No file can have this name. */
const HELD = '/';

/**
 * Runs a watch until it is stopped or, with `--once`, until it has processed all files.
 * @returns the exit code, which is 0, or under `--once` 130 after a stop and 1 if a file has failed in any run
 */
export async function watch(options: WatchOptions): Promise<number> {
  const feed = feedOf(options);
  const reporter = reporterFor(options);
  watchParentPipe();
  if (options.attached === true) takeOwnerUmask();
  const left = new LeftFiles(feed, options);
  await left.resume();
  const outage = new OutageCount(left);
  const paths = await resolvePaths({ feed, options, reporter }, async (expected, reason, isOutMissing) => {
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

/** After this long on a full disk, the next file is tried anyway, because the task itself may free the space. */
const SUSPECT_MS = 3_600_000;

class Watcher {
  readonly #backlog: Backlog;
  readonly #presence: FolderPresence;
  readonly #jobs: RunningJobs;
  #heldUntil = 0;
  /** Why all files wait, until `#heldUntil`. */
  #held: Delay | undefined;
  #isOutMissing = false;
  /** Until when a file begins only after a test write to the output folder. A task's failure sets it. */
  #suspectUntil = 0;
  #isStopped = false;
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
    left.followed = () => this.#jobs.openIds;
    this.#presence = new FolderPresence(setup.options);
    this.#jobs = new RunningJobs(setup, this.#backlog, {
      checkFolders: () => this.#checkFolders(),
      onSubmitted: () => setup.reporter.forget(HELD),
      onRefusal: (error) => this.#holdAfter(error),
      onSuspectDisk: () => {
        this.#suspectUntil = performance.now() + SUSPECT_MS;
      },
      onFreeSlot: () => this.#wake(),
      onDeadlock: (error) => {
        this.#deadlockError = error;
        this.#isStopped = true;
        this.#wake();
      },
    });
  }

  /** Ends the watch. Jobs that were submitted keep running. */
  stop(): void {
    if (this.#isStopped) process.exit(INTERRUPTED);
    // Exit without waiting for a host that is still starting, because the watch's state is already on disk.
    if (this.#jobs.isOpening) process.exit(this.#stoppedCode);
    this.#isStopped = true;
    this.#jobs.stop();
    this.#wake();
  }

  async run(): Promise<number> {
    // An open connection would keep the process alive after an error.
    await this.#poll()
      .finally(() => this.outage.close())
      .finally(() => this.#jobs.leaveHost());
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
    if (options.attached !== true && !this.#isStopped) await this.#jobs.connect();
    let wasBusy = false;
    let sweepAt = 0;
    while (!this.#isStopped) {
      if (performance.now() >= sweepAt) {
        for (const parent of [folder, out].filter(Boolean)) await sweepSpares(parent, { isBeforeJob: false });
        await sweepSpares(runningHost(options).stateDir);
        sweepAt = performance.now() + SWEEP_MS;
      }
      // Count the running jobs before the scan, which leaves out their files. If a job ended during the scan, a later
      // count would miss its file too, and the watch could wrongly seem idle.
      const inWork = this.#jobs.size;
      const wasHeld = this.#isHeld();
      if (!wasHeld) this.#held = undefined;
      const { ready, waiting, growing } = await this.#scan(wasHeld ? 0 : options.at_once - inWork);
      // Check the mount, because the empty mount point of a removed memory card would look as if all files were done.
      if (needsMount && !mountPoints().includes(folder))
        throw new CommandError(ExitCode.unhealthy, `${folder} is no longer mounted`);
      if (performance.now() < this.#suspectUntil && ready.length > 0) await this.#holdIfUnwritable();
      // Publish before a job can end, so that `wait` knows of the further files however short that job is.
      if (this.#jobs.size === 0 && !wasBusy) this.#publish();
      for (const [at, file] of (this.#isHeld() ? [] : ready).entries()) {
        if (!this.#isStopped) await this.#jobs.begin(file, waiting + ready.length - at - 1);
      }
      this.#publish();
      const isBusy = inWork + ready.length + waiting + growing + this.left.count > 0;
      if (!isBusy && (wasBusy || options.once === true)) reporter.report({ event: 'idle', ...this.#backlog.tally });
      if (!isBusy && options.once === true) break;
      wasBusy = isBusy;
      // Disconnect while no job runs, because an idle host may exit.
      if (this.#jobs.size === 0) await this.#jobs.leaveHost();
      await this.#pause(this.#backlog.pauseMs);
    }
    if (this.#deadlockError !== undefined) throw this.#deadlockError;
    // `reelhost up` reports its own stop, so its watches do not.
    const shouldReport = options.attached !== true && (options.once !== true || this.#isStopped);
    if (shouldReport) reporter.report({ event: 'ends', running: this.#jobs.size });
  }

  #publish(): void {
    const delays = [this.#held, ...this.#backlog.heldBack(this.#jobs.names)];
    const delay = delays.find((each) => each?.isDiskFault) ?? delays.find(Boolean);
    this.left.publish(this.setup.folder, this.#jobs.size, delay);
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
    this.#backlog.noteMissingFolder(this.#jobs.open);
    return missing.reason ?? `${this.setup[missing.which]} no longer exists`;
  }

  #requireFolders(): void {
    const reason = this.#checkFolders();
    if (reason !== undefined) throw new CommandError(ExitCode.unhealthy, reason);
  }

  async #scan(slots: number): Promise<Work> {
    const { folder, options } = this.setup;
    const [running, ended] = [this.#jobs.names, this.left.ended()];
    try {
      this.#requireFolders();
      // Ask before the scan too, because the disk may return after the scan has seen its empty mount point.
      const wasUnmounted = this.left.unmountedReason(folder);
      const work = await this.#backlog.next(running, slots).catch((error: unknown) => {
        // The folder may have gone during the listing.
        this.#requireFolders();
        throw error;
      });
      const others = running.size + this.#backlog.heldBack(running).length;
      const found = others + work.ready.length + work.waiting;
      // If the folder has gone during the scan, files are missing, or an upload seems to have lost its writer.
      if (found !== this.left.count && options.once !== true) this.#requireFolders();
      if (found < this.left.count && options.once !== true) {
        // Files have gone without a job, perhaps with their disk.
        const unmounted = wasUnmounted ?? this.left.unmountedReason(folder);
        if (unmounted !== undefined) throw new CommandError(ExitCode.unhealthy, unmounted);
      }
      this.outage.close();
      this.left.noteScan(this.setup, work, others, ended);
      return work;
    } catch (error) {
      if (options.once === true) throw error;
      this.#hold({ reason: (error as Error).message, isDiskFault: true }, RETRY_MS);
      await this.outage.update(this.setup, this.#jobs.names, this.#isOutMissing);
      return { ready: [], waiting: 0, growing: 1 };
    }
  }

  /** Delays all files while the output folder's disk takes no writes. @throws CommandError under `--once` */
  async #holdIfUnwritable(): Promise<void> {
    const reason = await findWriteFault(this.setup.out);
    if (reason === undefined) this.#suspectUntil = 0;
    else if (this.setup.options.once === true) throw new CommandError(ExitCode.unhealthy, reason);
    else this.#hold({ reason, isDiskFault: true }, RETRY_MS);
  }

  /** Delays all files after a job could not be submitted. @throws CommandError usage, unless `up` runs the watch */
  #holdAfter(error: CommandError | BrokerError): void {
    const commandError = asCommandError(error) as CommandError;
    if (commandError.code === ExitCode.usage && this.setup.options.attached !== true) throw commandError;
    // Retry soon after losing the broker, because it restarts quickly, or the next poll starts another one.
    const isBrief = error instanceof BrokerError || error instanceof UnrecordedJobError;
    this.#hold({ reason: error.message, isDiskFault: isDiskFault(error) }, isBrief ? RETRY_MS : HELD_MS);
  }

  /** Delays all files by `againInMs`. A repeated reason is reported only once. */
  #hold(delay: Delay, againInMs = HELD_MS): void {
    const { reason } = delay;
    this.#held = delay;
    this.#heldUntil = Date.now() + againInMs;
    if (this.setup.reporter.isNews(HELD, reason)) this.setup.reporter.report({ event: 'held', reason, againInMs });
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
