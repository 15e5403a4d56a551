/**
 * Defines an execution, which is one run of a job. It holds its executor's slot until the executor reports or is gone,
 * even if the job has ended or runs elsewhere.
 */
import { type ExecutionTerms, type Job, NO_TERMS, type StoredExecution } from './job.js';
import type { Peer } from './peer.js';
import type { RunClock } from './run-clock.js';
import type { Session } from './session.js';
import type { Timer } from './timers.js';

export class Execution implements StoredExecution {
  terms: ExecutionTerms = NO_TERMS;
  /** Whether the executor has reported `interrupted`. */
  isGivenUp = false;
  /** Whether the executor has reported `ending` in a progress report. */
  isEnding = false;
  /** Why the executor was lost, if that is known. In an error message, this text follows "executor NAME". */
  cause: string | null = null;
  /** The executor's last output before it died. */
  stderr: string | undefined;
  /** Whether the job was sent while its executor had no free slot; not durable. */
  isPrefetched = false;
  /** Whether its executor has reported `started`; not durable. */
  started = false;
  /**
   * How many pings the broker has sent to find out whether the executor dropped this execution without starting it; not
   * durable. See jobs/start-probe.ts.
   */
  pings = 0;
  /** Whether a coordinator is doing work of its own besides waiting; not durable. See sharing/coordinators.ts. */
  isBusy = false;
  /**
   * What the job was waiting for, to be quoted in a timeout error; not durable. It is the `detail` of the job's last
   * progress update before the timeout, or null unless that update had the stage `waiting`.
   */
  waitDetail: string | null = null;
  /** Whether this job was waiting for jobs that could not start while the host was stopping; not durable. */
  isHeldByStop = false;
  /**
   * The title of the job or step that this execution's programs cancelled last, and the time in UTC ms; not durable.
   */
  lastCancel: { readonly title: string; readonly at: number } | null = null;
  /**
   * - `running`
   * - `stopping`: the broker has asked the executor to stop, and the job waits for its report
   * - `detached`: the job no longer waits for this execution
   */
  phase: 'running' | 'stopping' | 'detached' = 'running';
  /** How often the executor's connection was closed over an unreadable message, probably this execution's report. */
  unreadable = 0;
  /** The timer of the timeout. Null from a restart of the broker until the executor has reconnected. */
  timeLimit: Timer | null = null;
  /** While the executor is disconnected, this timer polls whether it has died or the wait for it has expired. */
  away: Timer | null = null;
  /** Monotonic ms since which the broker has waited for the executor to reconnect, or null. */
  awaySince: number | null = null;
  /** Callbacks that answer the `cancel` requests when this execution ends. `stopped` is false if it may still run. */
  readonly cancels = new Set<(execution: Execution, stopped: boolean) => void>();

  /** `connection` is null while the executor is disconnected. */
  constructor(
    readonly executionId: string,
    readonly runtimeId: string,
    public pid: number | null,
    readonly extension: boolean,
    readonly idempotent: boolean,
    readonly startedAt: number,
    public clock: RunClock,
    readonly job: Job,
    public session: Session | null,
    public connection: Peer | null,
  ) {}
}

/**
 * Whether the job runs again after an orderly stop of its executor. A job whose session is lost never does. Any other
 * job does if one of these applies:
 *
 * - It is idempotent.
 * - It allows retries.
 * - It is outside a session, and its executor lacks the protocol extension `reelhost.1`.
 */
export function isRepeatable(run: Pick<Execution, 'job' | 'session' | 'idempotent' | 'extension'>): boolean {
  const { job, session, idempotent, extension } = run;
  const { sessionId, maxAttempts } = job.definition;
  return session?.state !== 'lost' && (idempotent || maxAttempts > 1 || (!extension && sessionId === null));
}
