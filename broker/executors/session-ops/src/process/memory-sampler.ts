/**
 * Samples the memory of local jobs, and stores each job's peak for `reelhost jobs ID`. One timer and one scan of the
 * process table serve all jobs of this process, and a short job is never scanned for.
 *
 * Sampling must not affect a job. So it keeps its own record of each tree's processes, because the tree's record
 * decides which processes are killed with the job.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { writePeakMemory } from '@reelhost/daemon/output/peak-memory';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { processMemoryBytes, proportionalMemory } from '@reelhost/daemon/platform/memory';
import { type ProcessFacts, processMark, processTable } from '@reelhost/daemon/platform/processes';
import { isInVfork } from '@reelhost/daemon/platform/vfork';
import { markedProcesses } from './marker.js';
import { startedBefore } from './older-processes.js';
import { type ProcessTree, treeMembers } from './process-tree.js';

const SAMPLE_MS = 2_000;
/** A younger program is not sampled, because the figure of a program that is still loading would mislead. */
const MIN_AGE_MS = 1_000;
/** The pause between finding and measuring processes, in which a new child stops showing its parent's memory. */
const SETTLE_MS = 50;
/** If the largest process has this share of a job's memory, the pages that its processes share do not matter. */
const DOMINANT_SHARE = 0.97;
/** A job that keeps this share of its memory during an exact measurement counts as unchanged. */
const STEADY_SHARE = 0.97;
/** The pause after an exact measurement of a job, as a multiple of the CPU time that it took. */
const EXACT_PAUSE = 20;

interface Program {
  readonly tree: ProcessTree;
  readonly seen: Map<number, string>;
  readonly startedAt: number;
}

/** The running programs of each job. */
const running = new Map<PeakMemory, Set<Program>>();
let timer: NodeJS.Timeout | undefined;
let isSampling = false;
let lastTable: ReadonlyMap<number, ProcessFacts> = new Map();

/** The peak memory of one run of a job. */
export class PeakMemory {
  readonly #since = Date.now();
  #bytes = 0;
  #exactAgainAt = 0;

  /** @param whole the peak of a job to which this job's programs count too, as a part's do to its encode */
  constructor(
    private readonly stateDir: string,
    private readonly jobId: string,
    private readonly whole?: PeakMemory,
  ) {}

  /** Counts a program and all that it starts. Returns a function to call when the program has ended. */
  watch(tree: ProcessTree): () => void {
    const program = { tree, seen: new Map<number, string>(), startedAt: performance.now() };
    const programs = running.get(this) ?? new Set();
    running.set(this, programs.add(program));
    timer ??= setInterval(sampleAll, SAMPLE_MS).unref();
    const endWhole = this.whole?.watch(tree);
    return () => {
      endWhole?.();
      if (programs.delete(program) && programs.size === 0) running.delete(this);
    };
  }

  /** Measures the job's processes, and stores a new peak at once, so that it outlasts any end of the run. */
  async sample(pids: readonly number[]): Promise<void> {
    const sizes = pids.map((pid) => processMemoryBytes([pid]));
    const total = sizes.reduce((sum, size) => sum + size, 0);
    if (total <= this.#bytes) return;
    const largest = sizes.reduce((most, size) => Math.max(most, size), 0);
    const bytes = largest >= total * DOMINANT_SHARE ? total : Math.max(largest, await this.#exactBytes(pids, total));
    if (bytes <= this.#bytes) return;
    this.#bytes = bytes;
    writePeakMemory(outputDirOf(this.stateDir), this.jobId, { since: this.#since, bytes });
  }

  /**
   * Counts a page that forked workers share only once. That is slow for a large job, so it returns 0 if it is not due.
   * It also returns 0 if the plain sum has fallen from `total` meanwhile, because a worker that exits leaves its share
   * of each page to the processes that are measured after it.
   */
  async #exactBytes(pids: readonly number[], total: number): Promise<number> {
    if (performance.now() < this.#exactAgainAt) return 0;
    let [bytes, cpuMs] = [0, 0];
    for (const pid of pids) {
      const before = process.cpuUsage();
      const { privateBytes, sharedBytes } = proportionalMemory([pid], new Set());
      const { user, system } = process.cpuUsage(before);
      bytes += privateBytes + sharedBytes;
      cpuMs += (user + system) / 1_000;
      await new Promise(setImmediate);
    }
    this.#exactAgainAt = performance.now() + cpuMs * EXACT_PAUSE;
    return processMemoryBytes(pids) < total * STEADY_SHARE ? 0 : bytes;
  }
}

function sampleAll(): void {
  if (running.size === 0) {
    clearInterval(timer);
    timer = undefined;
  }
  const isDue = ({ startedAt }: Program): boolean => performance.now() - startedAt >= MIN_AGE_MS;
  if (isSampling || ![...running.values()].some((programs) => [...programs].some(isDue))) return;
  isSampling = true;
  // A sample that fails is skipped, because no job may fail for the sake of a figure.
  void sampleJobs(isDue)
    .catch(() => undefined)
    .finally(() => {
      isSampling = false;
    });
}

async function sampleJobs(isDue: (program: Program) => boolean): Promise<void> {
  const table = processTable();
  // Read the marker of each process only once, because a tree remembers the processes that it has had.
  const fresh = [...table].filter(([pid, { start }]) => lastTable.get(pid)?.start !== start).map(([pid]) => pid);
  const marked = markedProcesses('', fresh, startedBefore(processMark(process.pid), table));
  lastTable = table;
  const jobs = [...running].map(([peak, programs]) => ({
    peak,
    pids: [...programs].flatMap(({ tree, seen }) => treeMembers({ ...tree, seen }, table, marked)),
    isOld: [...programs].some(isDue),
  }));
  await wait(SETTLE_MS);
  for (const { peak, pids, isOld } of jobs)
    if (isOld && running.has(peak))
      await peak.sample(pids.filter((pid) => !isInVfork(pid, table.get(pid)?.parent ?? 0)));
}
