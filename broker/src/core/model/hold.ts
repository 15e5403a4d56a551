/**
 * Defines holds and their waiters. A hold records the resources that one execution uses. It lasts until the work has
 * stopped or the hold expires, which may be long after the execution's job has ended.
 */
import type { StoredExecution } from './job.js';
import type { Wanted } from './needs.js';
import type { Timer } from './timers.js';

/**
 * The `jobId` of a hold that belongs to a client instead of a job. The `task` field of such a hold contains the name
 * that the client gave it. See handlers/client-holds.ts.
 */
export const NO_JOB = '';

/** A position in the queue, directly behind the job with this `priority` and `order` (its rank by age). */
export type Position = { readonly priority: number; readonly order: number };

/**
 * An entry in the queue for resources that is not a job. It is either a client that waits for a hold, or a resident
 * executor that waits for its first start. For a client, `priority` and `order` are those of the first of `positions`.
 */
export type HoldWaiter = Position & {
  readonly name: string;
  /**
   * The queue position of each of the client's waiting operations, such as model requests, oldest first. The key is the
   * number that the client gave the operation.
   */
  readonly positions: ReadonlyMap<number, Position>;
  readonly needs: Wanted;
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
   * The id of the session that this work belongs to. It is set if the session is closing or closed, the executor is
   * disconnected and the work may still run. It is also set when a restarted broker restores the hold of work without
   * an outcome. The session is then not reported as stopped until the work is known to have ended.
   */
  sessionId: string | null = null;
  /** The queue in which the work still occupies a slot after it has reported its outcome. See `keepQueueSlot`. */
  turnIn: string | null = null;
  /**
   * The executor's connection, if the broker had given this work up as lost, but the executor has reconnected and still
   * runs it. It is set only if something waits for the work to stop. The hold then waits for the executor's report.
   */
  connection: { inFlight: number } | null = null;
  /** Whether the work must be killed at once. Not durable, because a restarted broker decides it again. */
  isKilled = false;
  timer: Timer | null = null;

  constructor(
    readonly run: StoredExecution,
    readonly jobId: string,
    readonly task: string,
    readonly timeoutMs: number,
  ) {}
}
