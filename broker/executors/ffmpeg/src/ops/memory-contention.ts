/**
 * Tracks the programs of one executor that compete for its memory, and queues the jobs that were killed for lack of it.
 * A program still counts for a moment after its end, because its job or the next job usually starts another program at
 * once, and because one shortage may kill several programs in a row.
 *
 * A waiting job starts over when no program runs, or when the other programs have freed most of their memory. The
 * second rule keeps a small, long-running program from blocking the job.
 */
import { TaskError } from '@reelhost/sdk';
import type { OpRun } from '@reelhost/session-ops/ops/op';
import { type ProgramEnd, type ProgramRequest, runProgram } from '@reelhost/session-ops/process/program';
import { wasKilledForHostMemory } from '@reelhost/session-ops/process/resource-errors';
import type { MemoryCompetitor } from '@reelhost/session-ops/process/resource-watch';

const COUNTS_AFTER_END_MS = 1_000;
/** A killed job may restart beside other programs once they have used less than its `thresholdBytes` for this long. */
const LOW_USAGE_MS = 10_000;

export type CompetingJob = Omit<MemoryCompetitor, 'onMeasured'>;

/** The `memory_limit` error of a program that was killed within its own limit while other programs ran. */
export class MemoryContentionError extends TaskError {
  /** @param othersBytes the memory of the other programs at the kill */
  constructor(
    { code, message, details = {} }: TaskError,
    readonly othersBytes: number,
  ) {
    super(code, message, { details });
  }
}

/** A killed job's position in the queue. The job keeps it while it runs again, so that killed jobs take turns. */
export interface QueuePosition {
  /** Returns whether the job may restart now. If so, it marks the job as restarted. */
  tryRestart(): boolean;
  /** When the job restarted. Undefined while it waits, and after it has left the queue. */
  restartedAt(): number | undefined;
  leave(): void;
}

interface RunningProgram extends Pick<MemoryCompetitor, 'onMeasured'> {
  /**
   * Call this when the program's processes are gone, which may be seconds after its exit.
   * @param durationMs how long the program ran
   * @returns the memory of the other programs at its exit in bytes, or undefined if it ran alone
   */
  end(durationMs: number): number | undefined;
}

interface KilledJob {
  /** Half of the memory that the other programs used when the job was killed. */
  readonly thresholdBytes: number;
  /** Since when the other programs have used less than `thresholdBytes`. Undefined while they use more. */
  lowSince?: number | undefined;
  restartedAt?: number;
}

/**
 * Runs a program, and registers it with the executor's tracker of memory contention, if there is one.
 * @throws MemoryContentionError, and the errors of `runProgram`
 */
export function runUnderContention(
  {
    contention,
    competingJob,
  }: { readonly contention?: MemoryContention | undefined; readonly competingJob?: CompetingJob | undefined },
  run: OpRun,
  request: ProgramRequest,
): Promise<ProgramEnd> {
  if (contention === undefined) return runProgram(run, request);
  let program: RunningProgram | undefined;
  let othersBytes: number | undefined;
  return runProgram(run, {
    ...request,
    competitor: { ...competingJob, onMeasured: (own, others) => program?.onMeasured(own, others) },
    onStarted(tree) {
      request.onStarted?.(tree);
      program = contention.enter();
    },
    onEnded({ durationMs }) {
      othersBytes = program?.end(durationMs);
    },
  }).catch((error: unknown) => {
    throw othersBytes !== undefined && wasKilledForHostMemory(error)
      ? new MemoryContentionError(error, othersBytes)
      : error;
  });
}

export class MemoryContention {
  readonly #queue = new Set<KilledJob>();
  #running = 0;
  #usedBytes = 0;
  #lastEnd = Number.NEGATIVE_INFINITY;

  /** @param now must use the clock of `performance.now()`, because `ResourceWatch` compares restart times with it */
  constructor(private readonly now: () => number) {}

  /** Counts a program that has started. */
  enter(): RunningProgram {
    const startedAt = this.now();
    let lastOthersBytes = this.#usedBytes;
    this.#running += 1;
    return {
      onMeasured: (ownBytes, othersBytes) => {
        // Keep the other programs' last usage from while this program was alive. `ownBytes` is 0 once it has died.
        if (ownBytes > 0) lastOthersBytes = othersBytes;
        this.#recordUsage(ownBytes + othersBytes);
      },
      end: (durationMs) => {
        this.#running -= 1;
        if (this.#running === 0) this.#recordUsage(0);
        const lastMoment = startedAt + Math.max(0, durationMs - COUNTS_AFTER_END_MS);
        const hadOthers = this.#running > 0 || this.#lastEnd > lastMoment;
        this.#lastEnd = this.now();
        return hadOthers ? lastOthersBytes : undefined;
      },
    };
  }

  /** Adds a killed job to the queue. @param othersBytes the memory of the other programs at the job's kill */
  lineUp(othersBytes: number): QueuePosition {
    const job: KilledJob = { thresholdBytes: othersBytes / 2 };
    this.#queue.add(job);
    return {
      tryRestart: () => this.#tryRestart(job),
      restartedAt: () => (this.#queue.has(job) ? job.restartedAt : undefined),
      leave: () => void this.#queue.delete(job),
    };
  }

  #recordUsage(bytes: number): void {
    this.#usedBytes = bytes;
    for (const job of this.#queue) job.lowSince = bytes < job.thresholdBytes ? (job.lowSince ?? this.now()) : undefined;
  }

  #tryRestart(job: KilledJob): boolean {
    if (job !== this.#nextDue()) return false;
    job.restartedAt = this.now();
    // Reset the other jobs' timers, because this job needs time to allocate the memory that still looks free.
    for (const other of this.#queue) other.lowSince = undefined;
    return true;
  }

  #nextDue(): KilledJob | undefined {
    const waiting = [...this.#queue].filter(({ restartedAt }) => restartedAt === undefined);
    if (waiting.length === this.#queue.size && this.#isEmpty()) return waiting[0];
    return waiting.find(({ lowSince }) => lowSince !== undefined && this.now() - lowSince >= LOW_USAGE_MS);
  }

  #isEmpty(): boolean {
    return this.#running === 0 && this.now() - this.#lastEnd >= COUNTS_AFTER_END_MS;
  }
}
