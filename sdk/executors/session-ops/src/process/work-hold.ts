/**
 * Suspends programs while this host may not work, and continues them afterwards. They keep their memory and open files.
 *
 * A job loses no time: its timeouts on this host stop too. A gateway's clocks run on, and only the bridge knows them. So
 * the op of a gateway's job is not suspended while the bridge's status file says `runsOn`. If that file is stale, as on
 * a full disk, nothing would continue the op in time, so only `pause --now` suspends it.
 */
import { BRIDGE_STALE_MS, type BridgeStatusFile, readHostFile } from '@reelhost/daemon/host-files';
import { awakeClock } from '@reelhost/daemon/internal';
import { isPausedNow, OPEN_GATE, type WorkGate, watchGate } from '@reelhost/daemon/work-gate';
import type { ProgressReport } from '@reelhost/sdk';
import { suspendTree } from './pipe-writers.js';
import { continueTree, hasStoppedMember, type ProcessTree } from './process-tree.js';

/** Corrects a report that another program of the same job has replaced. */
const TELL_EVERY_MS = 10_000;
/** How often the bridge's status file is read while the gate holds an op. */
const BRIDGE_POLL_MS = 250;
/** After a resume, the pauses between the checks for stopped processes double from the first to the last. */
const FIRST_RECHECK_MS = 100;
const LAST_RECHECK_MS = 12_800;
const PARTLY_PAUSED = 'partly paused';
/** Some processes are stopped already, so the job's timeout stands still, but it does not count as suspended yet. */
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
  /** Null while it runs. */
  heldSince: number | null;
  /** The sum of the earlier holds. */
  excusedMs: number;
  endChecks?: () => void;
  poll?: NodeJS.Timeout;
  tell?: NodeJS.Timeout;
  recheck?: NodeJS.Timeout;
}

/** Holds all programs of one executor. */
export class WorkHold {
  readonly #programs = new Set<HeldProgram>();
  #stateDir: string | undefined;
  #gate = OPEN_GATE;

  /** Follows the gate of a host, if there is one. Returns a function that ends this. */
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

  /** What a local job without a running program reports while work is held. Undefined while it may go on. */
  get idleReport(): ProgressReport | undefined {
    return this.#gate.holdsRunning ? { ...reportOf(this.#gate, []), held: true } : undefined;
  }

  /** The gate has changed. */
  apply(gate: WorkGate): void {
    this.#gate = gate;
    for (const program of this.#programs) this.#apply(program);
  }

  /** Holds a program whenever the gate says so. Returns a function that ends this. */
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
    // The reason in the report may have changed.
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
        program.tell = setInterval(() => run.progress(report), TELL_EVERY_MS);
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
    return jobs.some((job) => job.jobId === jobId && (job.runsOn === true || (isStale && !isPausedNow(gate))));
  } catch {
    // A session of a local client has no bridge.
    return false;
  }
}

/** @returns whether it was held */
function endHold(program: HeldProgram): boolean {
  clearInterval(program.poll);
  if (program.heldSince === null) return false;
  program.endChecks?.();
  clearInterval(program.tell);
  program.excusedMs = excusedMs(program);
  program.heldSince = null;
  return true;
}

/** A program such as `script` wakes to the news that its child was stopped, and then stops itself. */
function keepRunning(program: HeldProgram, afterMs: number): void {
  program.recheck = setTimeout(() => {
    if (hasStoppedMember(program.tree)) continueTree(program.tree);
    if (afterMs < LAST_RECHECK_MS) keepRunning(program, 2 * afterMs);
  }, afterMs).unref();
}

function excusedMs({ heldSince, excusedMs: earlier }: HeldProgram): number {
  return earlier + (heldSince === null ? 0 : awakeClock.now() - heldSince);
}

/** Only the stage `paused` marks a job as suspended. `running`: the names of the processes that refused the signal. */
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
 * The progress of one job. While it is suspended, every report says so and keeps the last percentage. Otherwise output
 * that was still in a pipe would restart the job's timeout.
 */
export function holdAware(progress: Progress): Progress {
  let hold: ProgressReport | undefined;
  let percent: number | undefined;
  return (report) => {
    if (isHoldReport(report)) hold = report.stage === 'resumed' ? undefined : report;
    else percent = report.percent;
    // A pace would be shown in place of the hold's reason.
    const { pace: _, ...withoutPace } = report;
    progress({ ...(hold === undefined ? report : withoutPace), ...hold, ...(percent !== undefined && { percent }) });
  };
}

/** For a program whose own progress is not that of the job. */
export function onlyHolds(progress: Progress): Progress {
  return (report) => {
    if (isHoldReport(report)) progress(report);
  };
}
