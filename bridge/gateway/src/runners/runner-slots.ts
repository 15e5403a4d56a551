/** Tracks the jobs that a connected runner holds, and how many more it may get. `connection.ts` adds the transport. */
import type { Capabilities } from '@reelhost/reelbolt-protocol';
import type { Drain } from '../core/causes.js';
import type { RunnerIdentity } from '../core/routing.js';
import type { Hold } from '../store/rows.js';

/** A welcomed runner. `link` is this connection's number, which rises with each connection of the runner. */
export interface Welcomed {
  readonly identity: RunnerIdentity;
  readonly capabilities: Capabilities;
  readonly link: number;
  readonly since: number;
  readonly isOutdated: boolean;
  /** The credential with which a pool worker authenticated. */
  readonly poolCredential: string | undefined;
}

/** A job that is assigned to a connected runner. */
export interface Held {
  readonly hold: Hold;
  readonly sessionId: string | undefined;
  readonly timeoutSec: number;
  /**
   * The job token of the offer, and its expiry. Undefined if the offer came from another gateway or an earlier
   * connection.
   */
  readonly token: { readonly text: string; readonly endsAt: number } | undefined;
  /** An offer becomes `running` when the runner accepts it. */
  state: 'offered' | 'running';
  leaseEndsAt: number;
  /** The runner was told to stop. */
  isCancelled: boolean;
  /** The latest progress as JSON text, which the next lease renewal stores. */
  progress: string | undefined;
  /**
   * The op name, `task.NAME`, of the task that the job runs. Undefined if the job runs no task, or was resumed from an
   * earlier connection.
   */
  readonly taskOp?: string | undefined;
  /** The op that ended last, and the progress at that moment. */
  answered?: { readonly opId: string; readonly progress: string | undefined };
}

/** Shared empty maps, which save memory with thousands of idle runners. */
const NO_JOBS: ReadonlyMap<string, Held> = new Map();
const NO_REJECTIONS: ReadonlyMap<string, number> = new Map();

export abstract class RunnerSlots {
  #held: Map<string, Held> | undefined;
  #rejections: Map<string, number> | undefined;
  welcomed: Welcomed | undefined;
  declaredFreeSlots = 0;
  /** The number of slots that are reserved for jobs whose assignment is being written to the database. */
  reservedSlots = 0;
  isDraining = false;
  /** The runner's latest `drain`. */
  drain: Drain | undefined;
  /**
   * Whether the operator has paused this runner. The gateway sends it `pause` and not `drain`, because a `drain` would
   * make a pool worker exit.
   */
  isPaused = false;
  /** The maximum number of jobs: 0 during a quarantine, then 1 until a job succeeds, and otherwise undefined. */
  slotLimit: number | undefined;
  /**
   * The ops (`task.NAME`) of the tasks that the runner cannot start at the moment. Undefined if the runner does not
   * report them.
   */
  blockedOps: readonly string[] | undefined;
  saidBye = false;

  abstract get isOver(): boolean;

  /** The jobs that are assigned to the runner, by id. */
  get held(): ReadonlyMap<string, Held> {
    return this.#held ?? NO_JOBS;
  }

  take(held: Held): void {
    this.#held ??= new Map();
    this.#held.set(held.hold.jobId, held);
  }

  drop(jobId: string): void {
    this.#held?.delete(jobId);
  }

  /** The earliest time at which a job may be offered to this runner again, by job id. */
  get rejections(): ReadonlyMap<string, number> {
    return this.#rejections ?? NO_REJECTIONS;
  }

  /** Withholds the job from this runner until the given time. */
  spare(jobId: string, until: number): void {
    this.#rejections ??= new Map();
    this.#rejections.set(jobId, Math.max(until, this.#rejections.get(jobId) ?? 0));
  }

  forgetRejections(now: number): void {
    for (const [jobId, until] of this.rejections) if (until <= now) this.#rejections?.delete(jobId);
    if (this.#rejections?.size === 0) this.#rejections = undefined;
  }

  /**
   * The number of slots for new jobs. It is what the runner has reported as free, but never more than its total slots
   * minus its assigned jobs.
   */
  get freeSlots(): number {
    const { welcomed } = this;
    if (welcomed === undefined || this.isOver || this.saidBye) return 0;
    if (this.isDraining || this.isPaused) return 0;
    if (welcomed.capabilities.jobTypes.length === 0) return 0;
    const { slots } = welcomed.capabilities;
    const unused = Math.min(slots, this.slotLimit ?? slots) - this.held.size;
    return Math.max(0, Math.min(this.declaredFreeSlots, unused) - this.reservedSlots);
  }
}
