/**
 * Limits the memory, the processes and the threads of the programs that ops run. The kernel's own limits apply per
 * process or per user. This watch instead adds up all processes of an op, and also the memory of all ops of the
 * executor. It also applies the program's CPU priority to new processes. Threads are counted on Linux only.
 */

import { hostMemoryBytes } from '@reelhost/daemon/platform/memory';
import { MemoryGauge } from '@reelhost/daemon/platform/memory-gauge';
import { processMark, processTable } from '@reelhost/daemon/platform/processes';
import { type Priority, yieldSessions } from './kernel-limits.js';
import { lastPid } from './leftovers.js';
import { markedProcesses } from './marker.js';
import { chooseVictim, largestOf, type RestartStatus } from './memory-victim.js';
import { startedBefore } from './older-processes.js';
import { type ProcessTree, treeMembers } from './process-tree.js';

/** Bounds of one op, and of all ops of this executor together. */
export interface ResourceBounds {
  readonly memoryBytes: number;
  /** Processes and threads. */
  readonly tasks: number;
  readonly allMemoryBytes: number;
}

/** Limits for one program that replace the `bounds` of the `ResourceWatch`. Either limit may be infinite. */
export interface ProgramLimits extends Pick<ResourceBounds, 'memoryBytes' | 'tasks'> {
  /** Returns the size of the program's files that are stored in memory, such as those in /dev/shm. */
  readonly fileBytes?: () => number;
}

/** A limit violation: which limit was exceeded, and by how much. */
export interface ResourceBreach {
  readonly bound: 'memory' | 'tasks';
  readonly used: number;
  readonly allowed: number;
  /** True if the limit is the one that all programs share, in which case `used` is their sum. */
  readonly isShared?: boolean;
  /** True if the program was killed in place of a larger one, which began earlier. */
  readonly sparesLarger?: boolean;
}

/** Describes a program whose memory use is tracked so that other jobs can wait for that memory to become free. */
export interface MemoryCompetitor {
  /** The id of the program's local job, for the log. */
  readonly jobId?: string | undefined;
  /** The restart status of the program's job, or undefined if the job never starts over. */
  readonly restart?: RestartStatus | undefined;
  /**
   * Called at each poll with the program's memory, and with the total memory of all other `MemoryCompetitor` programs.
   */
  onMeasured(ownBytes: number, othersBytes: number): void;
}

/**
 * Returns the limits: by default half of the memory for one op, and three quarters for all ops together. A larger
 * `memoryBytes` also raises the shared limit.
 */
export function resourceBounds(memoryBytes = Math.floor(hostMemoryBytes() / 2), tasks = 2_048): ResourceBounds {
  return { memoryBytes, tasks, allMemoryBytes: Math.max(memoryBytes, Math.floor(hostMemoryBytes() * 0.75)) };
}

/** Polls are rarer without /proc, where each one starts ps(1). */
const POLL_MS = process.platform === 'linux' ? 250 : 1_000;
/**
 * The maximum number of polls between two scans of the process table. A scan is needed even if no pid is new, because a
 * process can call setsid(2), and the CPU priority of its new session must then be lowered.
 */
const SCAN_EVERY = 8;
/**
 * The number of polls between two scans of all the host's processes. Full scans take CPU time from the running
 * programs, so the other scans read only our own processes and new ones.
 */
const FULL_SCAN_EVERY = 240;

interface Watched {
  readonly tree: ProcessTree;
  readonly priority: Priority | 'normal';
  readonly limits: ProgramLimits;
  readonly gauge: MemoryGauge;
  readonly startedAt: number;
  readonly competitor: MemoryCompetitor | undefined;
  /** The tree's processes as of the last scan. */
  members: readonly number[];
  threads: number;
  onBreach(breach: ResourceBreach): void;
}

/** Watches all programs of one executor, with one scan of the process table for all of them. */
export class ResourceWatch {
  readonly #watched = new Set<Watched>();
  readonly #ownStart = processMark(process.pid);
  #polls = 0;
  /** {@link lastPid} at the poll before last, and at the last one. */
  #lastPids: readonly [number, number] = [0, 0];
  readonly #unrelated = new Set<number>();
  #timer: NodeJS.Timeout | undefined;

  /** @param onSharedBreach called for each program that is killed because of the shared memory limit */
  constructor(
    readonly bounds: ResourceBounds,
    private readonly priority: Priority = 'low',
    private readonly onSharedBreach?: (breach: ResourceBreach, jobId: string | undefined) => void,
  ) {}

  /**
   * Watches a program and all that it starts. Returns a function that ends the watch; `onBreach` is called at most
   * once.
   */
  watch(
    tree: ProcessTree,
    onBreach: (breach: ResourceBreach) => void,
    priority: Watched['priority'] = this.priority,
    limits: ProgramLimits = this.bounds,
    competitor?: MemoryCompetitor,
  ): () => void {
    const watched = {
      tree,
      priority,
      limits,
      gauge: new MemoryGauge(limits.fileBytes),
      startedAt: performance.now(),
      competitor,
      onBreach,
      members: [],
      threads: 0,
    };
    this.#watched.add(watched);
    this.#unrelated.clear();
    this.#lastPids = [0, 0];
    this.#timer ??= setInterval(() => this.#poll(), POLL_MS);
    return () => this.#end(watched);
  }

  #end(watched: Watched): void {
    this.#watched.delete(watched);
    if (this.#watched.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /**
   * Scans the process table if needed, and enforces the limits. Most polls skip the scan if the kernel has assigned no
   * new pid, because no tree can have gained a process or thread then. A new pid is scanned at two polls in a row,
   * because a process's marker is unreadable during exec.
   */
  #poll(): void {
    this.#polls += 1;
    const [earlier, previous] = this.#lastPids;
    const newest = lastPid();
    this.#lastPids = [previous, newest];
    const hasWrapped = newest < previous || previous < earlier;
    const fullScanEvery = Number.isNaN(newest) ? SCAN_EVERY : FULL_SCAN_EVERY;
    if (hasWrapped || this.#polls % fullScanEvery === 0) this.#unrelated.clear();
    if (hasWrapped || newest !== earlier || this.#polls % SCAN_EVERY === 0) {
      for (const pid of this.#unrelated) if (pid > earlier && pid <= newest) this.#unrelated.delete(pid);
      this.#scan();
    }
    this.#enforce();
  }

  #scan(): void {
    const table = processTable(this.#unrelated);
    const trees = [...this.#watched].map(({ tree }) => tree);
    const unknown = [...table].filter(([pid, { start }]) => !trees.some(({ seen }) => seen?.get(pid) === start));
    const marked = markedProcesses(
      '',
      unknown.map(([pid]) => pid),
      startedBefore(this.#ownStart, table),
    );
    for (const pid of table.keys()) this.#unrelated.add(pid);
    for (const watched of this.#watched) {
      const members = treeMembers(watched.tree, table, marked);
      for (const pid of members) this.#unrelated.delete(pid);
      yieldSessions(members, watched.priority);
      watched.members = members;
      watched.threads = members.reduce((sum, pid) => sum + (table.get(pid)?.threads ?? 0), 0);
    }
  }

  #enforce(): void {
    for (const watched of [...this.#watched]) {
      const { members, threads, limits, gauge } = watched;
      gauge.poll(members);
      if (threads > limits.tasks) this.#report(watched, { bound: 'tasks', used: threads, allowed: limits.tasks });
      else if (gauge.atMost > limits.memoryBytes) {
        const used = gauge.confirm(limits.memoryBytes);
        if (used > limits.memoryBytes) this.#report(watched, { bound: 'memory', used, allowed: limits.memoryBytes });
      }
    }
    this.#notifyCompetitors();
    this.#enforceTotal();
  }

  #notifyCompetitors(): void {
    const competing = [...this.#watched].filter(({ competitor }) => competitor !== undefined);
    const totalBytes = competing.reduce((sum, { gauge }) => sum + gauge.atMost, 0);
    for (const { competitor, gauge } of competing) competitor?.onMeasured(gauge.atMost, totalBytes - gauge.atMost);
  }

  /** Ends one of the programs that have a memory limit, if they need too much together. */
  #enforceTotal(): void {
    const limited = [...this.#watched].filter(({ limits }) => Number.isFinite(limits.memoryBytes));
    const raised = limited.flatMap(({ limits }) => (limits === this.bounds ? [] : limits.memoryBytes));
    const allowed = Math.max(this.bounds.allMemoryBytes, ...raised);
    if (limited.reduce((sum, { gauge }) => sum + gauge.atMost, 0) <= allowed) return;
    const recent = limited.reduce((sum, { gauge }) => sum + gauge.confirm(Number.POSITIVE_INFINITY), 0);
    if (recent <= allowed) return;
    const programs = limited.map((watched) => {
      const { gauge, startedAt, competitor } = watched;
      const isCompetitor = competitor !== undefined;
      return { watched, bytes: gauge.confirm(0), startedAt, restart: competitor?.restart, isCompetitor };
    });
    const used = programs.reduce((sum, { bytes }) => sum + bytes, 0);
    const largest = largestOf(programs);
    const victim = chooseVictim(programs);
    if (used <= allowed || largest === undefined || victim === undefined) return;
    // Check the largest program against its own limit again, because it may have grown since the last check.
    const own = largest.watched.limits.memoryBytes;
    if (largest.bytes > own) {
      this.#report(largest.watched, { bound: 'memory', used: largest.bytes, allowed: own });
      return;
    }
    const choice = victim !== largest && { sparesLarger: true };
    const breach: ResourceBreach = { bound: 'memory', used, allowed, isShared: true, ...choice };
    this.#report(victim.watched, breach);
    this.onSharedBreach?.(breach, victim.watched.competitor?.jobId);
  }

  #report(watched: Watched, breach: ResourceBreach): void {
    if (!this.#watched.has(watched)) return;
    this.#end(watched);
    watched.onBreach(breach);
  }
}
