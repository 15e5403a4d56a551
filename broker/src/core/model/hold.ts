/** The claim of one execution on the host. It ends when the work has stopped, which may be long after its job. */
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { StoredExecution } from './job.js';
import type { Needs } from './needs.js';
import type { Timer } from './timers.js';

/** The `jobId` of a client's hold, whose `task` is its name. See handlers/client-holds.ts. */
export const NO_JOB = '';

/** A place in the queue: behind the job with this priority and order. */
export type Position = { readonly priority: number; readonly order: number };

/** A client that waits for a hold, or a resident executor before its first start. It stands at the first of its places. */
export type HoldWaiter = Position & {
  readonly name: string;
  /** By the client's number for each piece of work that waits, oldest first. */
  readonly positions: ReadonlyMap<number, Position>;
  readonly needs: Needs;
  readonly units?: ResourceUnits | undefined;
  readonly timer: Timer | null;
};

export function isAhead(job: Position, { priority, order }: Position): boolean {
  return job.priority === priority ? job.order <= order : job.priority > priority;
}

export class Hold {
  /** Its job has ended or was requeued. Only then does the hold need a row of its own in the journal. */
  isLeftover = false;
  /** Monotonic ms at which it became a leftover; not durable. */
  leftAt: number | null = null;
  /** The leftover's own work has stopped, but that of its steps has not. */
  awaitsSteps = false;
  /** For a leftover whose executor is away: its session, which has not stopped while the work may run. */
  sessionId: string | null = null;
  /** For work that outlasts its outcome: its job's queue, while it keeps its turn. See `keepQueueSlot`. */
  turnIn: string | null = null;
  /** The executor that came back with this work after the broker had given it up, and owes its report. */
  connection: { inFlight: number } | null = null;
  timer: Timer | null = null;

  constructor(
    readonly run: StoredExecution,
    readonly jobId: string,
    readonly task: string,
    readonly timeoutMs: number,
  ) {}
}
