/**
 * Suspends programs while this host may not work, and continues them afterwards. They keep their memory and open files.
 *
 * A local job loses no time: its timeouts stop too. A gateway cannot know of the `[guest]` rules, and its clock runs on.
 * So those suspend the ops of a session for half of a time limit at most, all together, and the ops can still end in
 * time. `pause --now` has no such limit, because the bridge ends a job before its gateway stops waiting.
 */
import { awakeClock } from '@reelhost/daemon/internal';
import { isPausedNow, OPEN_GATE, type WorkGate, watchGate } from '@reelhost/daemon/work-gate';
import type { ProgressReport } from '@reelhost/sdk';
import { continueTree, hasStoppedMember, holdTree, type ProcessTree } from './process-tree.js';

/** Corrects a report that another program of the same job has replaced. */
const TELL_EVERY_MS = 10_000;
/** Held sessions that are remembered. */
const MAX_SESSIONS = 4_096;
/** A timer may fire a little early. */
const MIN_HOLD_MS = 10;
/** After a resume, the pauses between the checks for stopped processes double from the first to the last. */
const FIRST_RECHECK_MS = 100;
const LAST_RECHECK_MS = 12_800;
const PARTLY_PAUSED = 'partly paused';

type Progress = (report: ProgressReport) => void;

interface HeldProgram {
  readonly tree: ProcessTree;
  readonly run: { readonly timeLimitMs: number; readonly sessionDir: string; readonly progress: Progress };
  /** Null while it runs. `stopsClock`: this time does not count against its timeouts. */
  hold: { readonly since: number; readonly stopsClock: boolean } | null;
  /** The earlier holds that stopped the clock. */
  excusedMs: number;
  /** It was held as long as it may be. */
  release?: NodeJS.Timeout;
  tell?: NodeJS.Timeout;
  recheck?: NodeJS.Timeout;
}

/** Holds all programs of one executor. */
export class WorkHold {
  readonly #programs = new Set<HeldProgram>();
  /** How long the ops of a session have been held, by its folder. */
  readonly #heldMs = new Map<string, number>();
  #gate = OPEN_GATE;

  /** Follows the gate of a host, if there is one. Returns a function that ends this. */
  follow(stateDir: string | undefined): () => void {
    if (stateDir === undefined) return () => undefined;
    return watchGate(
      () => stateDir,
      (gate) => this.apply(gate),
    ).close;
  }

  get isPausedNow(): boolean {
    return isPausedNow(this.#gate);
  }

  /** The gate has changed. */
  apply(gate: WorkGate): void {
    this.#gate = gate;
    for (const program of this.#programs) this.#apply(program);
  }

  /** Holds a program whenever the gate says so. Returns a function that ends this. */
  attend(tree: ProcessTree, run: HeldProgram['run']): () => void {
    const program: HeldProgram = { tree, run, hold: null, excusedMs: 0 };
    tree.excusedMs = () => excusedMs(program);
    this.#programs.add(program);
    this.#apply(program);
    return () => {
      this.#programs.delete(program);
      clearTimeout(program.recheck);
      if (this.#endHold(program)) run.progress({ stage: 'resumed' });
    };
  }

  #apply(program: HeldProgram): void {
    const { tree, run } = program;
    // The reason may have changed, and with it the limit.
    const wasHeld = this.#endHold(program);
    const stopsClock = run.timeLimitMs === Number.POSITIVE_INFINITY || isPausedNow(this.#gate);
    const leftMs = run.timeLimitMs / 2 - (this.#heldMs.get(run.sessionDir) ?? 0);
    if (this.#gate.holdsRunning && tree.isTerminating !== true && (stopsClock || leftMs > MIN_HOLD_MS)) {
      clearTimeout(program.recheck);
      program.hold = { since: awakeClock.now(), stopsClock };
      const report = { ...reportOf(this.#gate, holdTree(tree)), ...(stopsClock && { held: true }) };
      run.progress(report);
      program.tell = setInterval(() => run.progress(report), TELL_EVERY_MS);
      if (!stopsClock) program.release = setTimeout(() => this.#apply(program), leftMs);
    } else if (wasHeld) {
      run.progress({ stage: 'resumed' });
      continueTree(tree);
      keepRunning(program, FIRST_RECHECK_MS);
    }
  }

  /** @returns whether it was held */
  #endHold(program: HeldProgram): boolean {
    const { hold, run } = program;
    if (hold === null) return false;
    clearTimeout(program.release);
    clearInterval(program.tell);
    program.excusedMs = excusedMs(program);
    program.hold = null;
    if (hold.stopsClock) return true;
    if (this.#heldMs.size >= MAX_SESSIONS) this.#heldMs.clear();
    this.#heldMs.set(run.sessionDir, (this.#heldMs.get(run.sessionDir) ?? 0) + awakeClock.now() - hold.since);
    return true;
  }
}

/** A program such as `script` wakes to the news that its child was stopped, and then stops itself. */
function keepRunning(program: HeldProgram, afterMs: number): void {
  program.recheck = setTimeout(() => {
    if (hasStoppedMember(program.tree)) continueTree(program.tree);
    if (afterMs < LAST_RECHECK_MS) keepRunning(program, 2 * afterMs);
  }, afterMs).unref();
}

function excusedMs({ hold, excusedMs: earlier }: HeldProgram): number {
  return earlier + (hold?.stopsClock === true ? awakeClock.now() - hold.since : 0);
}

/** Only the stage `paused` marks a job as suspended. `running`: the names of the processes that refused the signal. */
function reportOf(gate: WorkGate, running: readonly string[]): ProgressReport {
  if (running.length > 0)
    return { stage: PARTLY_PAUSED, detail: `no permission to suspend ${[...new Set(running)].join(', ')}` };
  const reason = isPausedNow(gate) ? 'the host is paused' : 'this host may not work now';
  return { stage: 'paused', detail: gate.note ?? reason };
}

function isHoldReport({ stage, coordinating }: ProgressReport): boolean {
  return coordinating !== true && (stage === 'paused' || stage === PARTLY_PAUSED || stage === 'resumed');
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
    progress({ ...report, ...hold, ...(percent !== undefined && { percent }) });
  };
}

/** For a program whose own progress is not that of the job. */
export function onlyHolds(progress: Progress): Progress {
  return (report) => {
    if (isHoldReport(report)) progress(report);
  };
}
