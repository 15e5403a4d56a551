/** The claim of one execution on the host. It ends when the work has stopped, which may be long after its job. */
import type { Job, StoredExecution } from './job.js';
import type { Needs } from './needs.js';
import type { Timer } from './timers.js';

/** The `jobId` of a client's hold, whose `task` is its name. See sharing/client-holds.ts. */
export const NO_JOB = '';

/** The place in the queue of a client that waits for a hold: behind the job with this priority and order. */
export type HoldWaiter = {
  readonly priority: number;
  readonly order: number;
  readonly needs: Needs;
  readonly timer: Timer;
};

export function isAhead(job: Job, { priority, order }: Pick<HoldWaiter, 'priority' | 'order'>): boolean {
  return job.priority === priority ? job.order <= order : job.priority > priority;
}

export class Hold {
  /** Its job has ended or was requeued. Only then does the hold need a row of its own in the journal. */
  isLeftover = false;
  /** For a leftover whose executor is away: its session, which has not stopped while the work may run. */
  sessionId: string | null = null;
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
