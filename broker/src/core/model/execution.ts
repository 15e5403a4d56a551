/**
 * One run of a job. It holds its executor's slot until the executor reports or is gone, even if the job has ended or
 * runs elsewhere.
 */
import { type ExecutionTerms, type Job, NO_TERMS, type StoredExecution } from './job.js';
import type { Peer } from './peer.js';
import type { RunClock } from './run-clock.js';
import type { Session } from './session.js';
import type { Timer } from './timers.js';

export class Execution implements StoredExecution {
  terms: ExecutionTerms = NO_TERMS;
  /** Its executor has reported `interrupted`. */
  isGivenUp = false;
  /** What happened to its executor, if that is known. It continues "executor NAME". */
  cause: string | null = null;
  /** What its executor printed before it died. */
  stderr: string | undefined;
  /** Whether its executor has reported `started`; not durable. */
  started = false;
  /** How many pings have asked whether it will ever start; not durable. See jobs/start-probe.ts. */
  pings = 0;
  /** A coordinator with work of its own; not durable. */
  isBusy = false;
  /** The detail of its latest progress within its time limit, if that has the stage `waiting`; not durable. */
  waitDetail: string | null = null;
  /** It was waiting for jobs that could not start when the host's stop reached its executor; not durable. */
  isHeldByStop = false;
  /** The latest work that one of its programs has cancelled, and when, in UTC ms; not durable. */
  lastCancel: { readonly title: string; readonly at: number } | null = null;
  /**
   * - `running`
   * - `stopping`: the broker has asked the executor to stop, and the job waits for its report
   * - `detached`: the job no longer waits for this execution
   */
  phase: 'running' | 'stopping' | 'detached' = 'running';
  /** Connections that ended because the broker could not read what is probably its report. */
  unreadable = 0;
  /** Null from a restart of the broker until the executor is back. */
  timeLimit: Timer | null = null;
  away: Timer | null = null;
  /** Monotonic ms since which its executor is awaited, or null. */
  awaySince: number | null = null;
  /** Answers the `cancel` requests that wait for the end of this execution. `stopped`: it runs no more. */
  readonly cancels = new Set<(execution: Execution, stopped: boolean) => void>();

  /** `connection`: that of its executor; null while the executor is away. */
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

/** Whether the job runs again after an orderly stop. Its executor or its submitter must have allowed a second run. */
export function isRepeatable(run: Pick<Execution, 'job' | 'session' | 'idempotent' | 'extension'>): boolean {
  const { job, session, idempotent, extension } = run;
  const { sessionId, maxAttempts } = job.definition;
  return session?.state !== 'lost' && (idempotent || maxAttempts > 1 || (!extension && sessionId === null));
}
