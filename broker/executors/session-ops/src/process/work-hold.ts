/**
 * Suspends programs while the owner's pause or a `[guest]` rule requires it, and continues them afterwards. They keep
 * their memory and open files.
 *
 * A suspended job's timeouts on this host stop too, but a gateway's timeouts keep running. Only the bridge knows those,
 * so it marks a job with `runsOn` in its status file when the job's op must keep running, and that op is not suspended.
 * If the file is stale, as on a full disk, the bridge could not resume an op before the gateway's timeout. Then only
 * `pause --now` suspends a gateway's op.
 */
import { BRIDGE_STALE_MS, type BridgeStatusFile, readHostFile } from '@reelhost/daemon/host/host-files';
import { isPausedNow, OPEN_GATE, type WorkGate, watchGate } from '@reelhost/daemon/pauses/work-gate';
import { awakeClock } from '@reelhost/protocol/internal';
import type { ProgressReport } from '@reelhost/sdk';
import { suspendTree } from './pipe-writers.js';
import { continueTree, hasStoppedMember, type ProcessTree } from './process-tree.js';

/** How often a suspension is reported again, because another program of the same job may have replaced the report. */
const REPORT_EVERY_MS = 10_000;
/** How often the bridge's status file is read while a pause applies to a gateway's op. */
const BRIDGE_POLL_MS = 250;
/** After a resume, the delay between the checks for stopped processes doubles from the first value to the last. */
const FIRST_RECHECK_MS = 100;
const LAST_RECHECK_MS = 12_800;
const PARTLY_PAUSED = 'partly paused';
/**
 * The progress stage while only some of a program's processes are stopped. The job's timeout is paused, but the job
 * does not count as suspended yet.
 */
const PAUSING = 'pausing';

type Progress = (report: ProgressReport) => void;

interface HeldProgram {
  readonly tree: ProcessTree;
  readonly run: {
    readonly timeLimitMs: number;
    readonly sessionDir: string;
    readonly jobId?: string | undefined;
    readonly progress: Progress;
  };
  /** When the program was suspended, or null while it runs. */
  heldSince: number | null;
  /** The total duration of the earlier suspensions. */
  excusedMs: number;
  endChecks?: () => void;
  poll?: NodeJS.Timeout;
  reportTimer?: NodeJS.Timeout;
  recheck?: NodeJS.Timeout;
}

/** Suspends and resumes all programs of one executor. */
export class WorkHold {
  readonly #programs = new Set<HeldProgram>();
  #stateDir: string | undefined;
  #gate = OPEN_GATE;

  /**
   * Watches the pause state (`WorkGate`) of the host in `stateDir`, if that is set. Returns a function that stops
   * watching.
   */
  follow(stateDir: string | undefined): () => void {
    if (stateDir === undefined) return () => undefined;
    this.#stateDir = stateDir;
    return watchGate(
      () => stateDir,
      (gate) => this.apply(gate),
    ).close;
  }

  get isPausedNow(): boolean {
    return isPausedNow(this.#gate);
  }

  /**
   * A progress report that marks a job as suspended, for a local job that currently has no program to suspend.
   * Undefined if the host is not suspending work.
   */
  get idleReport(): ProgressReport | undefined {
    return this.#gate.holdsRunning ? { ...reportOf(this.#gate, []), held: true } : undefined;
  }

  /** Suspends or resumes the programs after the host's pause state has changed. */
  apply(gate: WorkGate): void {
    this.#gate = gate;
    for (const program of this.#programs) this.#apply(program);
  }

  /**
   * Registers a program, and suspends it whenever the host's pause state requires that. Returns a function that
   * unregisters the program.
   */
  attend(tree: ProcessTree, run: HeldProgram['run']): () => void {
    const program: HeldProgram = { tree, run, heldSince: null, excusedMs: 0 };
    tree.excusedMs = () => excusedMs(program);
    this.#programs.add(program);
    this.#apply(program);
    return () => {
      this.#programs.delete(program);
      clearTimeout(program.recheck);
      if (endHold(program)) run.progress({ stage: 'resumed' });
    };
  }

  /** Continues a program that has been asked to end, and does not suspend it again. */
  exempt(tree: ProcessTree): void {
    tree.isTerminating = true;
    for (const program of this.#programs) if (program.tree === tree) this.#apply(program);
  }

  #apply(program: HeldProgram): void {
    const { tree, run } = program;
    // End the current suspension even if a new one follows at once, so that a changed reason is reported.
    const wasHeld = endHold(program);
    const mustHold = this.#mustHold(program);
    if (this.#gate.holdsRunning && run.jobId !== undefined)
      program.poll = setInterval(() => {
        if (this.#mustHold(program) !== mustHold) this.#apply(program);
      }, BRIDGE_POLL_MS);
    if (mustHold) {
      clearTimeout(program.recheck);
      program.heldSince = awakeClock.now();
      let isReported = wasHeld;
      program.endChecks = suspendTree(tree, (running) => {
        isReported = true;
        const report = { ...reportOf(this.#gate, running), held: true };
        run.progress(report);
        program.reportTimer = setInterval(() => run.progress(report), REPORT_EVERY_MS);
      });
      if (!isReported) run.progress({ stage: PAUSING, held: true });
    } else if (wasHeld) {
      run.progress({ stage: 'resumed' });
      continueTree(tree);
      keepRunning(program, FIRST_RECHECK_MS);
    }
  }

  #mustHold({ tree, run }: HeldProgram): boolean {
    return this.#gate.holdsRunning && tree.isTerminating !== true && !runsOn(this.#stateDir, run.jobId, this.#gate);
  }
}

function runsOn(stateDir: string | undefined, jobId: string | undefined, gate: WorkGate): boolean {
  if (stateDir === undefined || jobId === undefined) return false;
  try {
    const { jobs, updatedAt }: BridgeStatusFile = JSON.parse(readHostFile(stateDir, 'bridgeStatus'));
    const isStale = Date.now() - Date.parse(updatedAt) > BRIDGE_STALE_MS;
    // Only the bridge's status ends a `[guest]` rule's suspension before the gateway's timeout. A bridge that cannot
    // write that file would leave the op suspended until its job is lost, so the op runs. `pause --now` still suspends it.
    return jobs.some((job) => job.jobId === jobId && (job.runsOn === true || (isStale && !isPausedNow(gate))));
  } catch {
    // Allow the suspension if the bridge's status file cannot be read. The file may be missing when a local client has
    // opened the session, because no bridge is involved then.
    return false;
  }
}

/** Stops a suspension's timers, and records its duration. @returns whether the program was suspended */
function endHold(program: HeldProgram): boolean {
  clearInterval(program.poll);
  if (program.heldSince === null) return false;
  program.endChecks?.();
  clearInterval(program.reportTimer);
  program.excusedMs = excusedMs(program);
  program.heldSince = null;
  return true;
}

/**
 * Resumes processes that stop again after a resume. A program such as `script` stops itself when it learns that its
 * child was stopped.
 */
function keepRunning(program: HeldProgram, afterMs: number): void {
  program.recheck = setTimeout(() => {
    if (hasStoppedMember(program.tree)) continueTree(program.tree);
    if (afterMs < LAST_RECHECK_MS) keepRunning(program, 2 * afterMs);
  }, afterMs).unref();
}

function excusedMs({ heldSince, excusedMs: earlier }: HeldProgram): number {
  return earlier + (heldSince === null ? 0 : awakeClock.now() - heldSince);
}

/**
 * Builds the report of a suspension. `running` names the processes that could not be stopped. Only the stage `paused`
 * marks a job as suspended.
 */
function reportOf(gate: WorkGate, running: readonly string[]): ProgressReport {
  if (running.length > 0)
    return { stage: PARTLY_PAUSED, detail: `no permission to suspend ${[...new Set(running)].join(', ')}` };
  const reason = isPausedNow(gate) ? 'the host is paused' : 'this host may not work now';
  return { stage: 'paused', detail: gate.note ?? reason };
}

function isHoldReport({ stage, coordinating }: ProgressReport): boolean {
  return coordinating !== true && ['paused', PARTLY_PAUSED, PAUSING, 'resumed'].includes(stage);
}

/**
 * Wraps the progress callback of one job so that, while the job is suspended, every report says so and keeps the last
 * percentage. Otherwise program output that was still in a pipe would produce an ordinary report, which would end the
 * pause of the job's timeout.
 */
export function holdAware(progress: Progress): Progress {
  let hold: ProgressReport | undefined;
  let percent: number | undefined;
  return (report) => {
    if (isHoldReport(report)) hold = report.stage === 'resumed' ? undefined : report;
    else percent = report.percent;
    // Drop the speed (`pace`) from the report during a suspension, because it would be shown instead of the reason.
    const { pace: _, ...withoutPace } = report;
    progress({ ...(hold === undefined ? report : withoutPace), ...hold, ...(percent !== undefined && { percent }) });
  };
}

/** Passes on only reports about suspensions. Use it for a program whose own progress is not that of the job. */
export function onlyHolds(progress: Progress): Progress {
  return (report) => {
    if (isHoldReport(report)) progress(report);
  };
}
