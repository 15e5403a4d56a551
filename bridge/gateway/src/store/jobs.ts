/**
 * Creates, reads, settles and cancels jobs in the database. A runner's message changes a held job only if `GUARD`
 * matches, so an empty result means that the runner no longer holds the job.
 */
import type { Canceller } from '../core/history.js';
import type { Lane } from '../core/routing.js';
import type { JobEvent } from '../core/transitions.js';
import type { Database, Row, Statement, Value } from './database.js';
import { type NewFailure, reportedFailure } from './failures.js';
import {
  type CancelReason,
  closeOrphans,
  type DetailedJob,
  fromRow,
  GUARD,
  HELD,
  type Hold,
  type Job,
  type Moved,
  moveText,
  type NewJob,
  ONLY_FOR_WAITING_WORK,
  orphansText,
} from './rows.js';

/** What a runner says about the end of its job, as JSON texts. */
export interface Ending {
  readonly failure?: string | undefined;
  readonly result?: string | undefined;
  readonly metrics?: string | undefined;
}

/** A group of queued jobs with the same lane and output limit, so that the same runners can take all of them. */
export interface QueuedGroup extends Pick<Job, 'lane' | 'maxOutputBytes'> {
  /** The number of jobs in the group, not counting those with `evictWhenSilent` whose keepalives have stopped. */
  readonly wanted: number;
}

const IS_SILENT = `abandon_after_sec = ${ONLY_FOR_WAITING_WORK} AND coalesce(wanted_at, created_at) <= :since`;
const ENDING = ', failure = coalesce(failure, :failure), result = :result, metrics = :metrics';
/** The SQL statements that run for every job are constants, so that their text is built only once. */
const CREATE = `INSERT INTO runner_jobs (id, idempotency_key, lane, execution_id, step_id, iteration, purpose, job_type, target,
    org_id, priority, timeout_sec, idle_timeout_sec, max_output_bytes, is_one_shot, max_attempts, created_at, requires,
    spec, name, title, job_key, avoid_runners, abandon_after_sec, sender_id, sender, state, attempt, lease_epoch)
  VALUES (:id, :idempotencyKey, :lane, :executionId, :stepId, :iteration, :purpose, :jobType, :target,
    :orgId, :priority, :timeoutSec, :idleTimeoutSec, :maxOutputBytes, :isOneShot, :maxAttempts, :createdAt, :requires,
    :spec, :name, :title, :jobKey, :avoidRunners, :abandonAfterSec, :senderId, :sender, 'Queued', 0, 0)
  ON CONFLICT (idempotency_key) DO NOTHING RETURNING seq`;
const READ_DETAILED = `SELECT runner_jobs.*, (SELECT count(*) FROM job_failures WHERE job_id = :id) AS failure_count,
    (SELECT name FROM runner_devices WHERE device_id = substr(runner_key, 8) AND runner_key LIKE 'device:%') AS runner_name
  FROM runner_jobs WHERE id = :id`;
const ACCEPT = moveText('accepted', GUARD, ', attempt = attempt + 1, started_at = :now');
const IS_ACCEPTED = `SELECT id FROM runner_jobs WHERE state = 'Running' AND ${GUARD}`;
const END_CANCELLED = moveText('cancelAcknowledged', `${GUARD} AND cancel_deadline IS NOT NULL`, ENDING);
const CLOSE_SESSION_OF_JOB = orphansText('job_id = :job');
const endTexts = new Map<JobEvent, string>();
function endText(event: JobEvent): string {
  const text = endTexts.get(event) ?? moveText(event, `${GUARD} AND cancel_deadline IS NULL`, ENDING);
  endTexts.set(event, text);
  return text;
}

const LOST = {
  class: 'platform',
  code: 'session_lost',
  message: 'the lease of the runner ended',
  retryable: true,
};

/**
 * Builds the record of a new job. The fields are listed one by one, because spreading two objects of this size takes a
 * hundred times as long.
 */
function created(job: NewJob, seq: number): Job {
  return {
    id: job.id,
    idempotencyKey: job.idempotencyKey,
    lane: job.lane,
    executionId: job.executionId,
    stepId: job.stepId,
    iteration: job.iteration,
    purpose: job.purpose,
    jobType: job.jobType,
    target: job.target,
    orgId: job.orgId,
    priority: job.priority,
    timeoutSec: job.timeoutSec,
    idleTimeoutSec: job.idleTimeoutSec,
    maxOutputBytes: job.maxOutputBytes,
    isOneShot: job.isOneShot,
    maxAttempts: job.maxAttempts,
    createdAt: job.createdAt,
    requires: job.requires,
    spec: job.spec,
    name: job.name ?? null,
    title: job.title ?? null,
    jobKey: job.jobKey ?? null,
    avoidRunners: job.avoidRunners ?? null,
    abandonAfterSec: job.abandonAfterSec ?? null,
    senderId: job.senderId ?? null,
    sender: job.sender ?? null,
    seq,
    state: 'Queued',
    attempt: 0,
    leaseEpoch: 0,
    leaseExpiresAt: null,
    answerBy: null,
    runnerKey: null,
    gatewayInstance: null,
    link: null,
    sessionId: null,
    startedAt: null,
    finishedAt: null,
    cancelReason: null,
    cancelWhy: null,
    cancelBy: null,
    cancelDeadline: null,
    completeDueAt: null,
    failure: null,
    result: null,
    metrics: null,
    progress: null,
    wantedAt: null,
    keyCancelledAt: null,
  };
}

/** The reason for a cancel, and the deadline for the runner's answer. */
interface CancelCause {
  readonly reason: CancelReason;
  readonly why: string;
  readonly by?: Canceller | undefined;
  readonly deadline: number;
}

export class JobTable {
  constructor(
    private readonly database: Database,
    private readonly instance: string,
  ) {}

  /** Creates a job, or finds the one with the same key (specification: Idempotency, jobs). */
  async create(job: NewJob): Promise<{ job: Job; created: boolean }> {
    const {
      name = null,
      title = null,
      avoidRunners = null,
      abandonAfterSec = null,
      senderId = null,
      sender = null,
    } = job;
    // Each sender has its own keys, and so has the operator. No sender's id contains a slash.
    const jobKey = job.jobKey == null ? null : `${senderId ?? ''}/${job.jobKey}`;
    const values = { ...job, name, title, jobKey, avoidRunners, abandonAfterSec, senderId, sender };
    const [rows] = await this.database.run([CREATE, values]);
    if (rows?.[0] !== undefined) return { job: created(values, Number(rows[0]['seq'])), created: true };
    const key = job.idempotencyKey;
    const [known] = await this.database.run(['SELECT * FROM runner_jobs WHERE idempotency_key = :key', { key }]);
    return { job: fromRow(known?.[0] as Row), created: false };
  }

  /** Moves a job to this lane and its target, if the job is still queued. Returns the job's current record. */
  async retarget(id: string, { id: lane, target }: Lane): Promise<Job> {
    const [, rows] = await this.database.run(
      [
        `UPDATE runner_jobs SET lane = :lane, target = :target WHERE id = :id AND state = 'Queued'`,
        { id, lane, target },
      ],
      ['SELECT * FROM runner_jobs WHERE id = :id', { id }],
    );
    return fromRow(rows?.[0] as Row);
  }

  async read(id: string): Promise<Job | undefined> {
    const [rows] = await this.database.run(['SELECT * FROM runner_jobs WHERE id = :id', { id }]);
    return rows?.[0] === undefined ? undefined : fromRow(rows[0]);
  }

  async readDetailed(id: string): Promise<DetailedJob | undefined> {
    const [rows] = await this.database.run([READ_DETAILED, { id }]);
    return rows?.[0] === undefined ? undefined : fromRow(rows[0]);
  }

  /**
   * Records a keepalive for these jobs, and returns those that have not ended. With `senderId`, only that sender's jobs
   * count.
   */
  async keepAlive(ids: readonly string[], now: number, senderId?: string): Promise<Set<string>> {
    const isOwn = senderId === undefined ? '' : 'AND sender_id = :senderId';
    const [rows = []] = await this.database.run([
      `UPDATE runner_jobs SET wanted_at = :now
       WHERE id ${this.database.dialect.oneOf(':ids', 'id')} AND finished_at IS NULL ${isOwn} RETURNING id`,
      { ids: JSON.stringify(ids.map((id) => ({ id }))), now, senderId: senderId ?? null },
      'unflushed',
    ]);
    return new Set(rows.map((row) => String(row['id'])));
  }

  /**
   * Cancels the jobs that have had no keepalive for their `abandonAfterSec`. The time before `reachableSince` does not
   * count, because the gateway may have been unable to record keepalives then.
   */
  async abandon(now: number, reachableSince: number, graceMs: number): Promise<Moved[]> {
    const isAbandoned = `abandon_after_sec > 0 AND abandon_after_sec * 1000 <= :reachableMs
      AND coalesce(wanted_at, created_at) + abandon_after_sec * 1000 <= :now`;
    const cause: CancelCause = { reason: 'execution_ended', why: 'abandoned', deadline: now + graceMs };
    const values = { now, reachableMs: Math.floor(now - reachableSince) };
    return moved(await this.database.run(...this.#cancelling(isAbandoned, cause, values)));
  }

  /**
   * Lists the held jobs with `evictWhenSilent` that have had no keepalive after `since`. The job that has gone longest
   * without one comes first.
   */
  async silentHolders(since: number): Promise<Pick<Job, 'id' | 'runnerKey'>[]> {
    const [rows = []] = await this.database.run([
      `SELECT id, runner_key FROM runner_jobs WHERE state IN ${HELD} AND cancel_deadline IS NULL AND ${IS_SILENT}
       ORDER BY coalesce(wanted_at, created_at)`,
      { since },
    ]);
    return rows.map((row) => fromRow(row));
  }

  async queuedGroups(since: number, createdBefore: number): Promise<QueuedGroup[]> {
    const [rows = []] = await this.database.run([
      `SELECT lane, max_output_bytes, count(CASE WHEN ${IS_SILENT} THEN NULL ELSE 1 END) AS wanted FROM runner_jobs
       WHERE state = 'Queued' AND created_at <= :createdBefore GROUP BY lane, max_output_bytes`,
      { since, createdBefore },
    ]);
    return rows.map((row) => fromRow(row));
  }

  /**
   * Cancels the held jobs `ids` and the queued jobs of `lanes`, but only those with `evictWhenSilent` that have had no
   * keepalive after `times.since`.
   */
  async evict(
    ids: readonly string[],
    lanes: readonly string[],
    times: Record<'since' | 'now' | 'deadline', number>,
  ): Promise<Moved[]> {
    const cause: CancelCause = { reason: 'execution_ended', why: 'abandoned', deadline: times.deadline };
    return moved(
      await this.database.run(
        ...lanes.flatMap((lane) =>
          this.#cancelling(`lane = :lane AND ${IS_SILENT}`, cause, { ...times, lane }).slice(0, 1),
        ),
        ...ids.flatMap((job) => this.#cancelling(`id = :job AND ${IS_SILENT}`, cause, { ...times, job })),
      ),
    );
  }

  /** Returns those of the listed jobs that have ended. With `orStarted`, jobs that have started count too. */
  async ended(ids: readonly string[], orStarted = false): Promise<string[]> {
    const [rows = []] = await this.database.run([
      `SELECT id FROM runner_jobs WHERE ${orStarted ? 'coalesce(started_at, finished_at)' : 'finished_at'} IS NOT NULL
         AND id ${this.database.dialect.oneOf(':ids', 'id')}`,
      { ids: JSON.stringify(ids.map((id) => ({ id }))) },
    ]);
    return rows.map((row) => String(row['id']));
  }

  /**
   * Records that the runner has accepted an offered job. Returns false if the offer is over. A job that is already
   * running counts as accepted, because an earlier try may have committed just before the database connection broke.
   */
  async accept(hold: Hold, now: number): Promise<boolean> {
    const guard = this.#guard(hold, now);
    const [rows] = await this.database.run([ACCEPT, guard]);
    if (rows?.[0] !== undefined) return true;
    const [known] = await this.database.run([IS_ACCEPTED, guard]);
    return known?.[0] !== undefined;
  }

  /**
   * Ends a held job, or returns it to the queue. If a cancel is under way, the job ends as Cancelled whatever the
   * runner says, or as Failed if that cancel came with a failure.
   */
  async settle(hold: Hold, event: JobEvent, now: number, ending: Ending = {}): Promise<Moved | undefined> {
    const { failure = null, result = null, metrics = null } = ending;
    const values = { ...this.#guard(hold, now), failure, result, metrics };
    const end = async (text: string): Promise<Row | undefined> => {
      const [moved] = await this.database.run([text, values], [CLOSE_SESSION_OF_JOB, { now, job: hold.jobId }]);
      return moved?.[0];
    };
    const row = (await end(endText(event))) ?? (await end(END_CANCELLED));
    return row === undefined ? undefined : fromRow(row);
  }

  /**
   * Cancels a job. A queued job ends at once, and a held job ends when its runner answers or at `cause.deadline`. With
   * `failure`, the job ends as Failed instead of Cancelled.
   */
  async cancel(id: string, cause: CancelCause, now: number, failure?: NewFailure): Promise<Job | undefined> {
    const read: Statement = ['SELECT * FROM runner_jobs WHERE id = :job', { job: id }];
    const results = await this.database.run(
      ...(failure === undefined ? [] : failing(id, failure, now)),
      ...this.#cancelling('id = :job', cause, { now, job: id }),
      read,
    );
    const row = results.at(-1)?.[0];
    return row === undefined ? undefined : fromRow(row);
  }

  /** Cancels all jobs of a sender. Returns those that were queued, and so have ended. */
  async cancelAllOf(senderId: string, cause: CancelCause, now: number): Promise<Moved[]> {
    return moved(await this.database.run(...this.#cancelling('sender_id = :senderId', cause, { now, senderId })));
  }

  /** Marks an execution as ended, so that the reaper cancels its jobs. */
  async endExecution(id: string, now: number): Promise<void> {
    await this.database.run([
      'INSERT INTO ended_executions VALUES (:id, :now) ON CONFLICT (id) DO NOTHING',
      { id, now },
    ]);
  }

  /** Lists the jobs that this gateway's runners hold and whose cancel is pending. */
  async cancelledHere(): Promise<Pick<Job, 'id' | 'cancelReason' | 'cancelDeadline'>[]> {
    const [rows = []] = await this.database.run([
      `SELECT id, cancel_reason, cancel_deadline FROM runner_jobs
       WHERE gateway_instance = :instance AND cancel_deadline IS NOT NULL AND state IN ${HELD}`,
      { instance: this.instance },
    ]);
    return rows.map((row) => fromRow(row));
  }

  /**
   * Ends or requeues a job whose lease has expired (see {@link expiring}). With `atOnce`, it does so even if the lease
   * has time left.
   */
  async expire(id: string, now: number, atOnce = false): Promise<Moved[]> {
    const where = atOnce ? 'id = :job' : 'id = :job AND lease_expires_at <= :now';
    const values = { now, job: id };
    return moved(await this.database.run(...expiring(where, values), closeOrphans(values, 'job_id = :job')));
  }

  /** Ends or requeues all jobs of a revoked runner, as if their leases had expired. */
  async expireAllOf(runnerKey: string, now: number): Promise<Moved[]> {
    const values = { now, runner: runnerKey };
    const statements = expiring('runner_key = :runner', values, 'the runner was revoked');
    return moved(await this.database.run(...statements, closeOrphans({ now })));
  }

  /**
   * Updates the jobs whose runner has missed a deadline. An unanswered offer returns to the queue, an unanswered cancel
   * ends its job, and a job succeeds if its `complete` is overdue after the `close` op.
   */
  async passDeadlines(now: number): Promise<Moved[]> {
    return moved(
      await this.database.run(
        [moveText('acceptWindowPassed', 'answer_by <= :now AND cancel_deadline IS NULL'), { now }],
        [moveText('cancelGracePassed', 'cancel_deadline <= :now'), { now }],
        [moveText('closedByEngine', 'complete_due_at <= :now AND cancel_deadline IS NULL'), { now }],
        closeOrphans({ now }),
      ),
    );
  }

  /** Runs one reaper round: expires leases, and cancels the jobs of ended executions and of old or idle sessions. */
  async reap(now: number, graceMs: number): Promise<Moved[]> {
    const values = { now };
    const deadline = now + graceMs;
    const isEnded = 'execution_id IN (SELECT id FROM ended_executions)';
    const isOld = 'started_at + timeout_sec * 1000 <= :now';
    const isIdle = `complete_due_at IS NULL AND started_at + idle_timeout_sec * 1000 <= :now AND NOT EXISTS (
      SELECT 1 FROM runner_sessions s WHERE s.id = runner_jobs.session_id
        AND (s.op_id IS NOT NULL OR s.last_op_at + idle_timeout_sec * 1000 > :now))`;
    const cause = (why: string): CancelCause => ({ reason: 'execution_ended', why, deadline });
    return moved(
      await this.database.run(
        ...expiring('lease_expires_at <= :now', values),
        ...this.#cancelling(isEnded, cause('execution_ended'), values),
        ...this.#cancelling(isOld, cause('session_timeout'), values).slice(1),
        ...this.#cancelling(isIdle, cause('idle_timeout'), values).slice(1),
        closeOrphans(values),
      ),
    );
  }

  #guard(
    { jobId, epoch, link }: Hold,
    now: number,
  ): { job: string; epoch: number; link: number; instance: string; now: number } {
    return { job: jobId, epoch, link, instance: this.instance, now };
  }

  /** Returns the statements that cancel the selected jobs: the first for queued jobs, the others for held ones. */
  #cancelling(where: string, cause: CancelCause, values: Readonly<Record<string, Value>>): Statement[] {
    const set = 'cancel_reason = :reason, cancel_why = :why, cancel_by = :by, cancel_deadline = :deadline';
    const all = { ...values, ...cause, by: cause.by ?? null };
    return [
      [moveText('cancelledWhileQueued', where, `, ${set}`), all],
      [`UPDATE runner_jobs SET ${set} WHERE state IN ${HELD} AND cancel_deadline IS NULL AND ${where}`, all],
      [
        `UPDATE runner_sessions SET closed_at = :now, op_id = NULL, close_reason = :why WHERE closed_at IS NULL
           AND job_id IN (SELECT id FROM runner_jobs WHERE cancel_deadline = :deadline AND state IN ${HELD})`,
        { now: values['now'] ?? 0, why: cause.why, deadline: cause.deadline },
      ],
    ];
  }
}

/**
 * Returns the statements that store a failure which an engine client has reported, or which the gateway has found
 * itself. They change nothing if the job has ended or is being cancelled.
 */
function failing(job: string, failure: NewFailure, now: number): Statement[] {
  const { op, code, message, fault } = failure;
  const retryable = fault !== 'input';
  const error = JSON.stringify({
    class: retryable ? 'runner' : 'input',
    code,
    message,
    retryable,
    op: op || undefined,
  });
  const isOpen = 'id = :job AND finished_at IS NULL AND cancel_deadline IS NULL';
  return [
    [`UPDATE runner_jobs SET failure = :error WHERE ${isOpen}`, { job, error }],
    reportedFailure(isOpen, job, failure, now),
  ];
}

/**
 * Returns the statements that end or requeue the selected jobs because their leases are lost. A job with a session ends
 * as Expired. A one-shot job, which has no session, is requeued if it has attempts left, and otherwise fails. A job
 * that is being cancelled ends as if its cancel's deadline had passed.
 */
function expiring(where: string, values: Readonly<Record<string, Value>>, message = LOST.message): Statement[] {
  const session = `is_one_shot = 0 AND cancel_deadline IS NULL AND ${where}`;
  const oneShot = `is_one_shot = 1 AND cancel_deadline IS NULL AND ${where}`;
  const lost = { ...values, lost: JSON.stringify({ ...LOST, message }) };
  return [
    [moveText('sessionLeaseExpired', session, ', failure = :lost'), lost],
    [moveText('oneShotAttemptsExhausted', `${oneShot} AND attempt >= max_attempts`, ', failure = :lost'), lost],
    [moveText('oneShotLeaseExpired', oneShot), values],
    [moveText('cancelGracePassed', `cancel_deadline IS NOT NULL AND ${where}`), values],
  ];
}

function moved(results: readonly (readonly Row[])[]): Moved[] {
  return results.flat().map((row) => fromRow<Moved>(row));
}
