/**
 * Defines holds and their waiters. A hold records the resources that one execution uses. It lasts until the work has
 * stopped or the hold expires, which may be long after the execution's job has ended.
 */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { StoredExecution } from './job.js';
import type { Needs } from './needs.js';
import type { Timer } from './timers.js';

/**
 * The `jobId` of a hold that a client has taken without a job. `task` then has the hold's name. See
 * handlers/client-holds.ts.
 */
export const NO_JOB = '';

/** A position in the queue, directly behind the job with this `priority` and `order` (its rank by age). */
export type Position = { readonly priority: number; readonly order: number };

/**
 * A client that waits for a hold, or a resident executor that waits for its first start. A client's position is the
 * first of its `positions`.
 */
export type HoldWaiter = Position & {
  readonly name: string;
  /** The position of each waiting piece of the client's work, by the client's number for it, oldest first. */
  readonly positions: ReadonlyMap<number, Position>;
  readonly needs: Needs;
  readonly units?: ResourceUnits | undefined;
  readonly timer: Timer | null;
};

export function isAhead(job: Position, { priority, order }: Position): boolean {
  return job.priority === priority ? job.order <= order : job.priority > priority;
}

export class Hold {
  /**
   * Whether the work may still run although its job has ended or was requeued, or its client has disconnected. An
   * execution's hold gets its own journal row only once this is set.
   */
  isLeftover = false;
  /** Monotonic ms at which an execution's hold became a leftover. Not durable, so it is null after a restart. */
  leftAt: number | null = null;
  /** Whether the execution itself has stopped, and the hold remains only until its steps have stopped too. */
  awaitsSteps = false;
  /**
   * The work's session, if the work has outlived its job and its executor is disconnected. The session does not count
   * as stopped while the work may run.
   */
  sessionId: string | null = null;
  /** The queue in which the work still occupies a slot after it has reported its outcome. See `keepQueueSlot`. */
  turnIn: string | null = null;
  /**
   * The executor that has reconnected and still has this work, which the broker had considered lost. The broker waits
   * for its report.
   */
  connection: { inFlight: number } | null = null;
  timer: Timer | null = null;

  constructor(
    readonly run: StoredExecution,
    readonly jobId: string,
    readonly task: string,
    readonly timeoutMs: number,
  ) {}
}
