/**
 * Queues the due jobs in lanes. Jobs share a lane if they have the same possible blockers. So the dispatcher checks
 * only the head of each lane, however many jobs are blocked behind it. A cancelled job stays in its lane until it
 * reaches the head, and is skipped there.
 */
import { hasCommandOrder } from '@reelhost/protocol/internal';
import { Heap } from './heap.js';
import { isSuspect, type Job, runsBefore } from './job.js';
import type { Peer } from './peer.js';

/** The constraints, besides a job's definition, on which executors may take the job. */
export interface Route {
  /** The `pinKey` of the only executor that may take the job, or null for any. */
  readonly pin: string | null;
  /** Whether the job is too large for a plain Tay connection. */
  readonly large: boolean;
  /**
   * The job's op, or null if it has not been read. It is needed only in sessions, and when executors list their ops.
   */
  readonly op: string | null;
}

/** The group of awaited jobs whose only difference from other jobs is that no unit is kept from them. */
export const AWAITED = 'awaited';

export class Lane {
  readonly jobs = new Heap<Job>(runsBefore);

  constructor(
    readonly key: string,
    /** The key that this lane would have without the group {@link AWAITED}. */
    readonly kin: string,
    readonly task: string,
    readonly route: Route,
  ) {}
}

/**
 * Empty lanes are kept for reuse until the total number of lanes exceeds this limit. A limit is needed because each
 * task name gets its own lanes, and peers can choose any name.
 */
const KEPT_EMPTY_LANES = 1024;

/** All lanes. Surplus empty lanes are removed. */
export class ReadyLanes {
  /**
   * The jobs for which the last dispatch round reserved a slot on an executor that has yet to start. Maps each job to
   * that executor's placeholder.
   */
  readonly reserved = new Map<Job, Peer>();
  readonly #lanes = new Map<string, Lane>();
  readonly #byTask = new Map<string, Set<Lane>>();
  #order = 0;
  #groups: ReadonlyMap<Job, string> = new Map();

  get tasks(): ReadonlyMap<string, ReadonlySet<Lane>> {
    return this.#byTask;
  }

  /** The `order` of the job that became available last. */
  get lastOrder(): number {
    return this.#order;
  }

  /**
   * Adds a job behind all others of its priority, or at the position of `whole`, the job of which it is a part or a
   * step.
   */
  append(job: Job, route: Route, whole?: Job): void {
    if (job.isInLane) return;
    job.order = whole?.order ?? ++this.#order;
    job.newPriority ??= whole?.newPriority ?? null;
    this.insert(job, route);
  }

  /** Changes the priority of a waiting job. The job stays ahead of newer jobs that have the same priority. */
  setPriority(job: Job, priority: number): void {
    const lane = this.#remove(job);
    job.newPriority = priority;
    lane?.jobs.push(job);
  }

  /**
   * Gives groups of jobs their own lanes, so that other jobs cannot block them. `groups` maps each job to the key of
   * its group, and replaces the previous grouping.
   */
  regroup(groups: ReadonlyMap<Job, string>): void {
    const before = this.#groups;
    if (before.size + groups.size === 0) return;
    this.#groups = groups;
    for (const job of new Set([...before.keys(), ...groups.keys()])) {
      const lane = before.get(job) === groups.get(job) ? undefined : this.#remove(job);
      if (lane !== undefined) this.insert(job, lane.route);
    }
  }

  /** Whether the last {@link regroup} gave the job a group, which it does only if a running job waits for it. */
  isAwaited(job: Job): boolean {
    return this.#groups.has(job);
  }

  /** Adds a job that has waited before, at its old position. */
  insert(job: Job, route: Route): void {
    job.isInLane = true;
    this.#lane(job, route).jobs.push(job);
  }

  of(task: string): Iterable<Lane> {
    return this.#byTask.get(task) ?? [];
  }

  /** The first available job of a lane. Undefined if there is none; the lane may be removed then. */
  peek(lane: Lane): Job | undefined {
    for (let job = lane.jobs.items[0]; job !== undefined; job = lane.jobs.items[0]) {
      if (job.state === 'available') return job;
      this.drop(lane);
    }
    if (this.#lanes.size > KEPT_EMPTY_LANES) this.#forget(lane);
    return undefined;
  }

  /** Removes the job that {@link peek} has just returned. */
  drop(lane: Lane): void {
    (lane.jobs.pop() as Job).isInLane = false;
  }

  /** Removes a job from its lane, and returns that lane, if any. The caller must insert the job again. */
  #remove(job: Job): Lane | undefined {
    return job.isInLane ? [...this.of(job.definition.task)].find(({ jobs }) => jobs.remove(job)) : undefined;
  }

  #forget(lane: Lane): void {
    this.#lanes.delete(lane.key);
    const siblings = this.#byTask.get(lane.task);
    siblings?.delete(lane);
    if (siblings?.size === 0) this.#byTask.delete(lane.task);
  }

  #lane(job: Job, route: Route): Lane {
    const { queue, task, sessionId, needs } = job.definition;
    const { pin, large, op } = route;
    const flags =
      (sessionId === null ? 0 : 1) +
      (large ? 2 : 0) +
      (isSuspect(job) ? 4 : 0) +
      (job.isPrivate || hasCommandOrder(job.id) ? 8 : 0) +
      (job.isReserved ? 16 : 0);
    const group = this.#groups.get(job) ?? '';
    const common = `${queue}\0${task}\0${pin ?? ''}\0${flags}${needs === null ? '' : JSON.stringify(needs)}${op === null ? '' : `\0${op}`}`;
    const key = `${group}\0${common}`;
    const known = this.#lanes.get(key);
    if (known !== undefined) return known;
    const lane = new Lane(key, group === AWAITED ? `\0${common}` : key, task, route);
    this.#lanes.set(key, lane);
    const siblings = this.#byTask.get(task);
    if (siblings === undefined) this.#byTask.set(task, new Set([lane]));
    else siblings.add(lane);
    return lane;
  }
}
