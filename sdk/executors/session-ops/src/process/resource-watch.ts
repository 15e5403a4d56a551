/**
 * Bounds the memory, the processes and the threads of the programs that ops run. The kernel's own limits count per
 * process, or per user; this watch counts per op, with all processes that a program started, and over all ops of the
 * host. It also keeps every new process at the priority of the host. Threads are counted on Linux only.
 */
import { hostMemoryBytes, processMark, processMemoryBytes, processTable } from '@reelhost/daemon/platform';
import { type Priority, yieldSessions } from './kernel-limits.js';
import { markedProcesses } from './marker.js';
import { startedBefore } from './older-processes.js';
import { type ProcessTree, treeMembers } from './process-tree.js';

/** Bounds of one op, and of all ops of this executor together. */
export interface ResourceBounds {
  readonly memoryBytes: number;
  /** Processes and threads. */
  readonly tasks: number;
  readonly allMemoryBytes: number;
}

/** Which bound was crossed, and by how much. */
export interface ResourceBreach {
  readonly bound: 'memory' | 'tasks';
  readonly used: number;
  readonly allowed: number;
}

/** Half of the memory for one op, three quarters for all together. Another bound of one op may raise that of all. */
export function resourceBounds(memoryBytes = Math.floor(hostMemoryBytes() / 2), tasks = 2_048): ResourceBounds {
  return { memoryBytes, tasks, allMemoryBytes: Math.max(memoryBytes, Math.floor(hostMemoryBytes() * 0.75)) };
}

/** Without /proc each look starts ps(1). */
const LOOK_MS = process.platform === 'linux' ? 250 : 1_000;
/** Reading every process of the host takes CPU from the encoder. The looks in between read only ours and new ones. */
const FULL_LOOK_EVERY = 8;

interface Watched {
  readonly tree: ProcessTree;
  onBreach(breach: ResourceBreach): void;
}

/** Watches all programs of one executor with a single look at the process table. */
export class ResourceWatch {
  readonly #watched = new Set<Watched>();
  readonly #ownStart = processMark(process.pid);
  #looks = 0;
  readonly #unrelated = new Set<number>();
  #timer: NodeJS.Timeout | undefined;

  constructor(
    readonly bounds: ResourceBounds,
    private readonly priority: Priority = 'low',
  ) {}

  /** Watches a program and all that it starts. Returns a function that ends this; `onBreach` is called at most once. */
  watch(tree: ProcessTree, onBreach: (breach: ResourceBreach) => void): () => void {
    const watched = { tree, onBreach };
    this.#watched.add(watched);
    this.#unrelated.clear();
    this.#timer ??= setInterval(() => this.#look(), LOOK_MS);
    return () => this.#end(watched);
  }

  #end(watched: Watched): void {
    this.#watched.delete(watched);
    if (this.#watched.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #look(): void {
    this.#looks += 1;
    if (this.#looks % FULL_LOOK_EVERY === 0) this.#unrelated.clear();
    const table = processTable(this.#unrelated);
    const marked = markedProcesses('', [...table.keys()], startedBefore(this.#ownStart, table));
    for (const pid of table.keys()) this.#unrelated.add(pid);
    const { memoryBytes, tasks, allMemoryBytes } = this.bounds;
    let all = 0;
    let largest: { watched: Watched; memory: number } | undefined;
    for (const watched of [...this.#watched]) {
      const members = treeMembers(watched.tree, table, marked);
      for (const pid of members) this.#unrelated.delete(pid);
      yieldSessions(members, this.priority);
      const memory = processMemoryBytes(members);
      const threads = members.reduce((sum, pid) => sum + (table.get(pid)?.threads ?? 0), 0);
      all += memory;
      if (memory > (largest?.memory ?? 0)) largest = { watched, memory };
      if (threads > tasks) this.#report(watched, { bound: 'tasks', used: threads, allowed: tasks });
      else if (memory > memoryBytes) this.#report(watched, { bound: 'memory', used: memory, allowed: memoryBytes });
    }
    if (all > allMemoryBytes && largest !== undefined)
      this.#report(largest.watched, { bound: 'memory', used: all, allowed: allMemoryBytes });
  }

  #report(watched: Watched, breach: ResourceBreach): void {
    if (!this.#watched.has(watched)) return;
    this.#end(watched);
    watched.onBreach(breach);
  }
}
