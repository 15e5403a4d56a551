/**
 * Programs stand still while this host may not work, and go on afterwards. They keep their memory and their open files.
 *
 * A local job loses no time: its limit waits too. A gateway cannot know of the pause, and its clock runs on. So the ops of
 * a session are held for half of a time limit at most, all together, and can still end in time.
 */
import type { WorkGate } from '@reelhost/daemon/work-gate';
import { holdTree, type ProcessTree, signalTree } from './process-tree.js';

/** The broker must hear of a hold again after it was away. */
const TELL_EVERY_MS = 10_000;
/** Held sessions that are remembered. */
const MAX_SESSIONS = 4_096;

interface HeldProgram {
  readonly tree: ProcessTree;
  readonly run: {
    readonly timeLimitMs: number;
    readonly sessionDir: string;
    progress(report: { stage: string; percent?: number; detail?: string; held?: boolean }): void;
  };
  heldAt: number | null;
  /** It was held as long as it may be. */
  release?: NodeJS.Timeout;
  tell?: NodeJS.Timeout;
}

/** Holds all programs of one executor. */
export class WorkHold {
  readonly #programs = new Set<HeldProgram>();
  /** How long the ops of a session have been held, by its folder. */
  readonly #heldMs = new Map<string, number>();
  #gate: WorkGate | undefined;

  /** The gate has changed. */
  apply(gate: WorkGate): void {
    this.#gate = gate;
    for (const program of this.#programs) this.#apply(program);
  }

  /** Holds a program whenever the gate says so. Returns a function that ends this. */
  attend(tree: ProcessTree, run: HeldProgram['run']): () => void {
    const program: HeldProgram = { tree, run, heldAt: null };
    this.#programs.add(program);
    this.#apply(program);
    return () => {
      this.#programs.delete(program);
      this.#endHold(program);
    };
  }

  #apply(program: HeldProgram): void {
    const { note = null, holdsRunning = false } = this.#gate ?? {};
    const isHeld = program.heldAt !== null;
    if (holdsRunning && !isHeld) this.#hold(program, note ?? 'this host may not work now');
    else if (!holdsRunning && isHeld) this.#goOn(program);
  }

  #hold(program: HeldProgram, detail: string): void {
    const { tree, run } = program;
    const isOwn = run.timeLimitMs === Number.POSITIVE_INFINITY;
    const leftMs = run.timeLimitMs / 2 - (this.#heldMs.get(run.sessionDir) ?? 0);
    if (leftMs <= 0) return;
    program.heldAt = performance.now();
    holdTree(tree);
    const tell = (): void => run.progress({ stage: 'paused', detail, ...(isOwn && { held: true }) });
    tell();
    program.tell = setInterval(tell, TELL_EVERY_MS);
    if (!isOwn) program.release = setTimeout(() => this.#goOn(program), leftMs);
  }

  #goOn(program: HeldProgram): void {
    this.#endHold(program);
    program.run.progress({ stage: 'resumed' });
    signalTree(program.tree, 'SIGCONT');
  }

  #endHold(program: HeldProgram): void {
    const { heldAt, run } = program;
    clearTimeout(program.release);
    clearInterval(program.tell);
    program.heldAt = null;
    if (heldAt === null) return;
    if (this.#heldMs.size >= MAX_SESSIONS) this.#heldMs.clear();
    this.#heldMs.set(run.sessionDir, (this.#heldMs.get(run.sessionDir) ?? 0) + performance.now() - heldAt);
  }
}
