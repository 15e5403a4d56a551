/** The rows of the tables as objects, and the pieces of SQL that several statements share. */
import type { Lane, Target } from '../core/routing.js';
import { taskOf } from '../core/task-ops.js';
import { isTerminal, type JobEvent, type JobState, moveOf } from '../core/transitions.js';
import type { Row, Statement, Value } from './database.js';

/** The reason of a cancel (`cancel.reason`). */
export type CancelReason = 'user' | 'execution_ended' | 'lease_lost' | 'revoked' | 'shutdown';

/** What the engine asks for, checked and complete. `requires` and `spec` are JSON texts. */
export interface NewJob {
  readonly id: string;
  readonly idempotencyKey: string;
  readonly lane: string;
  readonly executionId: string;
  readonly stepId: string;
  readonly iteration: number;
  readonly purpose: string;
  readonly jobType: string;
  readonly target: Target;
  readonly orgId: string;
  /** Jobs with a higher number go first. */
  readonly priority: number;
  readonly timeoutSec: number;
  readonly idleTimeoutSec: number;
  readonly maxOutputBytes: number;
  /** 1 for a job without a session, which is tried again after a lost lease. */
  readonly isOneShot: number;
  readonly maxAttempts: number;
  readonly createdAt: number;
  readonly requires: string;
  readonly spec: string;
  readonly name?: string | null;
  /** JSON text. */
  readonly avoidRunners?: string | null;
  /** The job is cancelled after this long without a keepalive. See also {@link ONLY_FOR_WAITING_WORK}. */
  readonly abandonAfterSec?: number | null;
  /** The id and the name of its sender. A job of the operator has neither. */
  readonly senderId?: string | null;
  readonly sender?: string | null;
}

/** As `abandonAfterSec`: a job without keepalives ends only if other work waits. Older replicas read it as "never". */
export const ONLY_FOR_WAITING_WORK = 0;

/** One job. Times are milliseconds since 1970. `failure`, `result`, `metrics` and `progress` are JSON texts. */
export interface Job extends NewJob {
  readonly seq: number;
  readonly state: JobState;
  readonly attempt: number;
  readonly leaseEpoch: number;
  readonly leaseExpiresAt: number | null;
  readonly answerBy: number | null;
  readonly runnerKey: string | null;
  readonly gatewayInstance: string | null;
  readonly link: number | null;
  readonly sessionId: string | null;
  readonly startedAt: number | null;
  readonly finishedAt: number | null;
  readonly cancelReason: CancelReason | null;
  readonly cancelWhy: string | null;
  readonly cancelDeadline: number | null;
  readonly completeDueAt: number | null;
  readonly failure: string | null;
  readonly result: string | null;
  readonly metrics: string | null;
  readonly progress: string | null;
  /** The latest keepalive. */
  readonly wantedAt?: number | null;
}

export interface DetailedJob extends Job {
  readonly runnerName: string | null;
  readonly failureCount: number;
}

/** Whether a job's `failure` says that the owner of its host took the host back. That is nobody's fault. */
export function isHandedBack(failure: string | null | undefined): boolean {
  return failure != null && (JSON.parse(failure) as { readonly code?: unknown }).code === 'handed_back';
}

/** What a runner is told of its new job, and when the offer ends. */
export type Offered = Pick<
  Job,
  | 'id'
  | 'executionId'
  | 'isOneShot'
  | 'jobType'
  | 'orgId'
  | 'timeoutSec'
  | 'idleTimeoutSec'
  | 'maxOutputBytes'
  | 'requires'
  | 'spec'
  | 'attempt'
  | 'leaseEpoch'
  | 'leaseExpiresAt'
  | 'answerBy'
  | 'name'
  | 'sessionId'
>;

const camels = new Map<string, string>();

/** A row with its columns in camel case. */
export function fromRow<T>(row: Row): T {
  const made: Record<string, unknown> = {};
  for (const [column, value] of Object.entries(row)) {
    let name = camels.get(column);
    if (name === undefined) {
      name = column.replace(/_(\w)/g, (_all, letter: string) => letter.toUpperCase());
      camels.set(column, name);
    }
    made[name] = value;
  }
  return made as T;
}

export function laneFromRow<T extends Lane>({ needs, ...row }: Row): T {
  return fromRow(typeof needs === 'string' ? { ...row, needs: JSON.parse(needs) } : row);
}

/** A column for {@link withTask}. The lane has the job's `requires.ops` without its other `requires`, which may be large. */
export const LANE_NEEDS = '(SELECT needs FROM lanes WHERE lanes.id = lane) AS needs';

/** A job's row with the name of its task in place of {@link LANE_NEEDS}. */
export function withTask<T>({ needs, ...row }: Row): T {
  return fromRow({ ...row, task: typeof needs === 'string' ? taskOf({ needs: JSON.parse(needs) }) : null });
}

/** The states of a job that a runner has. */
export const HELD = "('Assigned', 'Running')";

/**
 * Whoever writes about a held job proves that it is still his: same epoch, same gateway, same connection, lease running.
 * A replica that stood still, or a runner that came back elsewhere, changes nothing.
 */
export const GUARD =
  'id = :job AND lease_epoch = :epoch AND gateway_instance = :instance AND link = :link AND lease_expires_at > :now';

/** One job in the hands of one connection. */
export interface Hold {
  readonly jobId: string;
  readonly epoch: number;
  readonly link: number;
}

const TERMINAL = ', finished_at = :now, lease_expires_at = NULL, complete_due_at = NULL';
const BACK_IN_QUEUE =
  ', lease_expires_at = NULL, runner_key = NULL, gateway_instance = NULL, link = NULL, session_id = NULL, started_at = NULL, complete_due_at = NULL';

/**
 * The statement that applies one event of the table to all jobs that `where` selects. Needs `:now` when the jobs end.
 * Returns the jobs as they are then.
 */
export function moveText(event: JobEvent, where: string, set = ''): string {
  const { from, to } = moveOf(event);
  const more = isTerminal(to) ? TERMINAL : to === 'Queued' ? BACK_IN_QUEUE : '';
  const states = from.map((state) => `'${state}'`).join(', ');
  // SQLite uses a partial index only if a statement repeats its condition word for word.
  const index = from.includes('Queued') ? 'finished_at IS NULL' : `state IN ${HELD}`;
  // Only a cancel with a report gives an unfinished job a failure.
  const state = to === 'Cancelled' ? "CASE WHEN failure IS NULL THEN 'Cancelled' ELSE 'Failed' END" : `'${to}'`;
  return `UPDATE runner_jobs SET state = ${state}, answer_by = NULL${more}${set}
    WHERE ${index} AND state IN (${states}) AND ${where}
    RETURNING id, state, lane, execution_id, runner_key, session_id, failure`;
}

/** A job that {@link moveText} has changed. */
export type Moved = Pick<Job, 'id' | 'state' | 'lane' | 'executionId' | 'runnerKey' | 'sessionId'> &
  Partial<Pick<Job, 'failure'>>;

/**
 * Closes the sessions whose job is in nobody's hands any more. It belongs at the end of each transaction that may end
 * jobs or return them to the queue. `which` narrows the sessions.
 */
export function closeOrphans(values: Readonly<Record<string, Value>>, which = 'TRUE'): Statement {
  return [orphansText(which), values];
}

export function orphansText(which: string): string {
  return `UPDATE runner_sessions SET closed_at = :now, op_id = NULL, close_reason = (
       SELECT CASE state WHEN 'Succeeded' THEN 'completed' WHEN 'Failed' THEN 'failed' WHEN 'Expired' THEN 'lease_expired'
         WHEN 'Cancelled' THEN coalesce(cancel_why, 'cancelled_by_runner') ELSE 'not_accepted' END
       FROM runner_jobs WHERE runner_jobs.id = runner_sessions.job_id)
     WHERE closed_at IS NULL AND ${which} AND NOT EXISTS (
       SELECT 1 FROM runner_jobs WHERE runner_jobs.session_id = runner_sessions.id
         AND runner_jobs.id = runner_sessions.job_id AND state IN ${HELD})`;
}
