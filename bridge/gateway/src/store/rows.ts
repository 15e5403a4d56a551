/** Defines the row types, and the SQL fragments that several statements share. */
import type { Canceller } from '../core/history.js';
import type { Lane, Target } from '../core/routing.js';
import { taskOf } from '../core/task-ops.js';
import { isTerminal, type JobEvent, type JobState, moveOf } from '../core/transitions.js';
import type { Row, Statement, Value } from './database.js';

/** The reason of a cancel (`cancel.reason`). */
export type CancelReason = 'user' | 'execution_ended' | 'lease_lost' | 'revoked' | 'shutdown';

/** A validated job request with its defaults filled in. `requires` and `spec` are JSON texts. */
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
  /** 1 for a one-shot job, otherwise 0. A one-shot job has no session, and is retried if its lease expires. */
  readonly isOneShot: number;
  readonly maxAttempts: number;
  readonly createdAt: number;
  readonly requires: string;
  readonly spec: string;
  readonly name?: string | null;
  /** Replaces `name` in the gateway's lists. A runner never receives it. */
  readonly title?: string | null;
  /** Links the attempts of one job. As stored, it begins with the sender's id. A runner never receives it. */
  readonly jobKey?: string | null;
  /** The ids of the runners that must not get the job, as JSON text. */
  readonly avoidRunners?: string | null;
  /** The job is cancelled after this long without a keepalive. See also {@link ONLY_FOR_WAITING_WORK}. */
  readonly abandonAfterSec?: number | null;
  /** The id and the name of the job's sender. A job of the operator has neither. */
  readonly senderId?: string | null;
  readonly sender?: string | null;
}

/**
 * A special value of `abandonAfterSec`: a job whose keepalives have stopped is cancelled only if other work is waiting.
 */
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
  readonly cancelBy: Canceller | null;
  readonly cancelDeadline: number | null;
  readonly completeDueAt: number | null;
  readonly failure: string | null;
  readonly result: string | null;
  readonly metrics: string | null;
  readonly progress: string | null;
  /** The time of the latest keepalive, the request by which a client says that it still wants this job. */
  readonly wantedAt?: number | null;
  /** When the operator cancelled this attempt, and with it all others of its `jobKey`. */
  readonly keyCancelledAt?: number | null;
}

export interface DetailedJob extends Job {
  readonly runnerName: string | null;
  readonly failureCount: number;
}

/** Whether a job's `failure` is a hand-back by the host's owner, which counts as nobody's fault. */
export function isHandedBack(failure: string | null | undefined): boolean {
  return failure != null && (JSON.parse(failure) as { readonly code?: unknown }).code === 'handed_back';
}

/** The opposite of {@link isHandedBack} in SQL. A message cannot match, because JSON escapes its quotes. */
export const NOT_HANDED_BACK = `coalesce(failure, '') NOT LIKE '%"code":"handed_back"%'`;

/** The SQL condition of the index `timed_out_jobs`: the sender's or the gateway's time limit has ended the job. */
export const TIMED_OUT = `state = 'Cancelled' AND (cancel_by = 'timeout' OR cancel_why = 'session_timeout')`;

/** The fields of a job that its `assign` message needs, and the offer's deadlines. */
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

/** Converts a row's column names to camel case. */
export function fromRow<T>(row: Row): T {
  const made: Record<string, unknown> = {};
  for (const column of Object.keys(row)) {
    let name = camels.get(column);
    if (name === undefined) {
      name = column.replace(/_(\w)/g, (_all, letter: string) => letter.toUpperCase());
      camels.set(column, name);
    }
    made[name] = row[column];
  }
  return made as T;
}

export function laneFromRow<T extends Lane>({ needs, ...row }: Row): T {
  return fromRow(typeof needs === 'string' ? { ...row, needs: JSON.parse(needs) } : row);
}

/**
 * The SQL for the `needs` column, in which {@link withTask} finds a job's task. It reads the required ops from the
 * job's lane (the group of jobs with equal requirements), because the job's own `requires` may be large.
 */
export const LANE_NEEDS = '(SELECT needs FROM lanes WHERE lanes.id = lane) AS needs';

/** Converts a job's row like {@link fromRow}, and adds the task's name from its {@link LANE_NEEDS} column. */
export function withTask<T>(row: Row): T {
  // A search converts every row that it examines, so the row is copied only once.
  const job = fromRow<{ needs: unknown; task: string | null }>(row);
  job.task = typeof job.needs === 'string' ? taskOf({ needs: JSON.parse(job.needs) }) : null;
  return job as T;
}

/** The SQL for the name under which the gateway lists a job. */
export const LISTED_NAME = 'coalesce(title, name)';

/** The SQL list of the states in which a job is assigned to a runner. */
export const HELD = "('Assigned', 'Running')";

/**
 * The SQL condition that fences writes to an assigned job: the epoch, gateway and connection must match, and the lease
 * must be valid. A stalled replica, or a runner's earlier connection, therefore changes nothing.
 */
export const GUARD =
  'id = :job AND lease_epoch = :epoch AND gateway_instance = :instance AND link = :link AND lease_expires_at > :now';

/** Identifies a job's assignment to one connection: the job, its lease epoch and the connection's number. */
export interface Hold {
  readonly jobId: string;
  readonly epoch: number;
  readonly link: number;
}

const TERMINAL = ', finished_at = :now, lease_expires_at = NULL, complete_due_at = NULL';
const BACK_IN_QUEUE =
  ', lease_expires_at = NULL, runner_key = NULL, gateway_instance = NULL, link = NULL, session_id = NULL, started_at = NULL, complete_due_at = NULL';

/**
 * Builds the statement that applies an event to the jobs that `where` selects, and returns their new rows. The
 * statement needs `:now` if the event ends the jobs.
 */
export function moveText(event: JobEvent, where: string, set = ''): string {
  const { from, to } = moveOf(event);
  const more = isTerminal(to) ? TERMINAL : to === 'Queued' ? BACK_IN_QUEUE : '';
  const states = from.map((state) => `'${state}'`).join(', ');
  // Add the condition of a partial index, because SQLite uses that index only if the statement repeats it exactly.
  const index = from.includes('Queued') ? 'finished_at IS NULL' : `state IN ${HELD}`;
  // End a cancelled job as Failed if it already has a failure, which its engine client reported or the gateway found.
  const state = to === 'Cancelled' ? "CASE WHEN failure IS NULL THEN 'Cancelled' ELSE 'Failed' END" : `'${to}'`;
  return `UPDATE runner_jobs SET state = ${state}, answer_by = NULL${more}${set}
    WHERE ${index} AND state IN (${states}) AND ${where}
    RETURNING id, state, lane, execution_id, runner_key, session_id, failure`;
}

/** A job that {@link moveText} has changed. */
export type Moved = Pick<Job, 'id' | 'state' | 'lane' | 'executionId' | 'runnerKey' | 'sessionId'> &
  Partial<Pick<Job, 'failure'>>;

/**
 * Returns the statement that closes the sessions whose job no runner holds. Put it at the end of each transaction that
 * may end or requeue jobs. `which` is a further condition on the sessions.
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
