/**
 * Reads and writes the SQLite journal, the only durable store of jobs. Each commit batch is one transaction. After
 * {@link Journal.commit} the batch's changes survive the end of this process. With durability `full` they also survive
 * a power cut, once the log is flushed; see {@link Journal.wal}.
 *
 * The journal never decides anything. Every write transaction is IMMEDIATE, never an upgraded read. So SQLite's busy
 * handler works while another process reads or locks the file.
 */

import { statSync } from 'node:fs';
import { setSqliteFlush } from '@reelhost/daemon/platform/flush';
import { Refusal } from '@reelhost/daemon/process/refusal';
import SQLite, { type Database } from 'better-sqlite3';
import type {
  Archive,
  Ended,
  Hold,
  Job,
  JobPage,
  JsonText,
  PageRequest,
  Records,
  Schedule,
  Session,
  SessionPage,
  StepRecord,
  StoredPayload,
  StoredState,
} from '../core/index.js';
import { hasFailed } from '../core/index.js';
import { Frontier } from './frontier.js';
import { type Counted, IS_STEP, JobCounts } from './job-counts.js';
import { deleteJob, JobWriter } from './job-writer.js';
import { FAILED_STEPS, listEnded, listJobs, listSessions, listSteps } from './listing.js';
import { LogSync } from './log-sync.js';
import {
  executionText,
  holdOf,
  type JobRow,
  jobOf,
  SELECT_JOBS,
  STATE_NUMBER,
  scheduleOf,
  sessionOf,
  stepRecordOf,
} from './rows.js';
import { DamagedJournalError, migrate, TOMBSTONE } from './schema.js';
import { type Sql, statementsOf } from './statements.js';

export type Durability = 'full' | 'normal';

/** How long a write waits while another process locks the file. */
const BUSY_TIMEOUT_MS = 10_000;
/** WAL pages (4 KiB each) after which SQLite starts a checkpoint. */
const CHECKPOINT_PAGES = 2000;
/** {@link Journal.onGrown} is called each time that the committed arguments and results add up to this many bytes. */
const GROWN_BYTES = 1_048_576;
/** Size to which SQLite cuts the WAL file after a checkpoint. */
const WAL_LIMIT_BYTES = 16_777_216;
/** The prefix of the keys in `meta` that record an executor's ops. */
const OPS_KEY = 'ops:';
/** The prefix of the keys in `meta` that record a resident executor's hold and tasks. */
const RESIDENT_KEY = 'resident:';
/** The prefix of the `meta` keys that hold what each other executor has registered last. */
const REGISTRATION_KEY = 'registration:';
/** The prefix of the keys in `meta` that record a task's name. */
const TASK_KEY = 'task:';

export class Journal implements Archive {
  /** Called after a commit when the WAL may have grown beyond its bound. */
  onGrown: () => void = () => undefined;
  #written = 0;
  readonly database: Database;
  readonly jobCounts: JobCounts;
  readonly #sql: Sql;
  readonly #frontier: Frontier;
  readonly #jobs: JobWriter;
  #log: LogSync | null = null;
  /**
   * The journal's count of broker starts right after this broker's {@link claim}, or null before it. If the stored
   * count differs later, another broker has taken over.
   */
  #claimed: string | null = null;

  /** @throws SqliteError if the file is damaged, Refusal if a newer release wrote it */
  constructor(
    path: string,
    readonly durability: Durability,
  ) {
    const database = new SQLite(path, { timeout: BUSY_TIMEOUT_MS });
    this.database = database;
    this.jobCounts = new JobCounts(database);
    database.pragma('auto_vacuum = INCREMENTAL');
    database.pragma('journal_mode = WAL');
    setSqliteFlush(database, durability === 'full' ? 'FULL' : 'NORMAL');
    database.pragma(`wal_autocheckpoint = ${CHECKPOINT_PAGES}`);
    database.pragma(`journal_size_limit = ${WAL_LIMIT_BYTES}`);
    migrate(database);
    this.#sql = statementsOf(database);
    this.#frontier = new Frontier(this.#sql);
    this.#jobs = new JobWriter(this.#sql, this.#frontier);
  }

  /** Increments and returns the journal's count of broker starts. From then on, an earlier broker cannot commit. */
  claim(): number {
    const next = `INSERT INTO meta (key, value) VALUES ('generation', '1')
      ON CONFLICT (key) DO UPDATE SET value = CAST(CAST(value AS INTEGER) + 1 AS TEXT) RETURNING value`;
    this.#claimed = this.database.prepare(next).pluck().get() as string;
    this.#frontier.reload();
    return Number(this.#claimed);
  }

  /**
   * Returns a fatal error if another broker has taken over the journal. Returns null if none has, or the read fails.
   */
  takenOver(): Refusal | null {
    try {
      return this.#laterClaim();
    } catch {
      return null;
    }
  }

  #laterClaim(): Refusal | null {
    const generation = this.#sql(`SELECT value FROM meta WHERE key = 'generation'`).pluck().get();
    if (this.#claimed === null || generation === this.#claimed) return null;
    const message = 'another broker has taken over this state directory; stop one of them';
    return new Refusal('journal.taken_over', message);
  }

  /**
   * Writes the changes of one commit batch in one transaction. Once {@link wal} has returned a `LogSync`, the caller
   * must flush with it to make the commit durable.
   * @throws SqliteError; nothing was written, and the caller may try again
   * @throws Refusal if another broker has taken over the journal; nothing was written
   */
  commit(records: Records): void {
    const tombstoned: Counted[] = [];
    const replaced: Counted[] = [];
    this.#sql('BEGIN IMMEDIATE').run();
    try {
      const gone = this.#laterClaim();
      if (gone !== null) throw gone;
      // Deletions come first, because this commit batch may have used the same id again.
      for (const id of records.forgottenSchedules) this.#sql('DELETE FROM schedules WHERE id = ?').run(id);
      for (const id of records.replacedJobs) this.#deleteJob(id, replaced);
      for (const [id, hold] of records.holds) this.#writeHold(id, hold);
      for (const job of records.jobs) this.#jobs.write(job);
      this.#jobs.finish();
      for (const step of records.steps.values()) this.#writeStep(step);
      for (const session of records.sessions) this.#writeSession(session);
      for (const schedule of records.schedules) this.#writeSchedule(schedule);
      for (const id of records.tombstones) this.#writeTombstone(id, tombstoned);
      for (const task of records.taskNames) this.#sql(`INSERT OR IGNORE INTO meta VALUES (?, '')`).run(TASK_KEY + task);
      for (const [name, lists] of records.keptOps) this.#writeMeta(OPS_KEY + name, lists);
      for (const [name, record] of records.residents) this.#writeMeta(RESIDENT_KEY + name, record);
      for (const [name, record] of records.registrations) this.#writeMeta(REGISTRATION_KEY + name, record);
      this.#frontier.advance();
      this.#sql('COMMIT').run();
    } catch (error) {
      this.#jobs.drop();
      if (this.database.inTransaction) this.#sql('ROLLBACK').run();
      throw error;
    }
    this.#frontier.committed();
    this.jobCounts.removed(replaced);
    this.jobCounts.written(records.jobs);
    for (const job of records.jobs) this.#written += job.argsBytes + job.resultBytes;
    if (this.#written > GROWN_BYTES) {
      this.#written = 0;
      this.onGrown();
    }
    this.jobCounts.tombstoned(tombstoned);
  }

  #deleteJob(id: string, states: Counted[]): void {
    const row = this.#jobRow(id);
    if (row === undefined) return;
    const state = deleteJob(this.#sql, row.seq);
    if (state === undefined) this.#frontier.settled(row.seq);
    else states.push(state);
  }

  #writeMeta(key: string, value: object | null): void {
    if (value === null) this.#sql('DELETE FROM meta WHERE key = ?').run(key);
    else this.#sql('INSERT OR REPLACE INTO meta VALUES (?, ?)').run(key, JSON.stringify(value));
  }

  #writeHold(id: string, hold: Hold | null): void {
    if (hold === null) this.#sql('DELETE FROM holds WHERE id = ?').run(id);
    else {
      const { run, jobId, task, timeoutMs } = hold;
      this.#sql('INSERT OR REPLACE INTO holds VALUES (?, ?, ?, ?, ?)').run(
        id,
        executionText(run),
        jobId,
        task,
        timeoutMs,
      );
    }
  }

  #writeStep({ root, path, job, askedIn, askedAs, course }: StepRecord): void {
    const insert = this.#sql('INSERT OR REPLACE INTO steps VALUES (?, ?, ?, ?, ?, ?)');
    insert.run(root, path, job, askedIn, askedAs, JSON.stringify(course));
  }

  #writeSession(session: Session): void {
    const { id, task, labels, state, runtimeId, runtimePid, openedAt, closedAt, lostAt, stopped } = session;
    const { runtimeIdentity, runtimeMark } = session;
    const ended = stopped ? 1 : 0;
    this.#sql(
      `INSERT INTO sessions (id, task, labels, state, runtime_id, runtime_pid, opened_at, closed_at, lost_at, stopped, runtime_identity, runtime_mark)
       VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
       ON CONFLICT (id) DO UPDATE SET state = excluded.state, runtime_id = excluded.runtime_id, runtime_pid = excluded.runtime_pid,
       closed_at = excluded.closed_at, lost_at = excluded.lost_at, stopped = excluded.stopped,
       runtime_identity = excluded.runtime_identity, runtime_mark = excluded.runtime_mark, labels = excluded.labels`,
    ).run(
      id,
      task,
      labels,
      state,
      runtimeId,
      runtimePid,
      openedAt,
      closedAt,
      lostAt,
      ended,
      runtimeIdentity,
      runtimeMark,
    );
  }

  #writeSchedule(schedule: Schedule): void {
    const { id, definition, nextAt, lastAt, cancelledAt, lastJobId, revision, earlierJobIds } = schedule;
    const stored = { ...definition, revision, earlierJobIds, interimAt: schedule.interimAt ?? undefined };
    this.#sql(
      `INSERT OR REPLACE INTO schedules (id, definition, next_at, last_at, cancelled_at, last_job_id) VALUES (?, ?, ?, ?, ?, ?)`,
    ).run(id, JSON.stringify(stored), nextAt, lastAt, cancelledAt, lastJobId);
  }

  #writeTombstone(id: string, tombstoned: Counted[]): void {
    const row = this.#jobRow(id);
    if (row === undefined || row.endState === null || row.endState === TOMBSTONE) return;
    const clear = `UPDATE jobs SET args = NULL, args_bytes = 0, error = NULL WHERE seq = ? RETURNING ${IS_STEP}`;
    const isStep = this.#sql(clear).pluck().get(row.seq) === 1;
    this.#sql(
      `UPDATE outcomes SET state = ${TOMBSTONE}, result = NULL, error = NULL, failure = NULL, result_bytes = 0 WHERE seq = ?`,
    ).run(row.seq);
    this.#sql('DELETE FROM payloads WHERE key IN (?, ?)').run(row.seq * 2, row.seq * 2 + 1);
    this.#sql('DELETE FROM dependencies WHERE child = ?').run(row.seq);
    tombstoned.push({ state: row.endState, isStep });
  }

  #jobRow(id: string): JobRow | undefined {
    return this.#sql(`${SELECT_JOBS} WHERE jobs.id = ?`).get(id) as JobRow | undefined;
  }

  #payload(key: number): string | undefined {
    return this.#sql('SELECT body FROM payloads WHERE key = ?').pluck().get(key) as string | undefined;
  }

  findJob(id: string): Job | 'expired' | null {
    const row = this.#jobRow(id);
    if (row === undefined) return null;
    return row.endState === TOMBSTONE ? 'expired' : jobOf(row);
  }

  /** Returns those of `ids` whose job is not in the journal, or was erased and is only a {@link TOMBSTONE}. */
  missingAmong(ids: readonly string[]): Set<string> {
    return this.#filterIds(ids, `jobs.seq IS NULL OR outcomes.state = ${TOMBSTONE}`);
  }

  /** The ids whose jobs have completed without a failure. */
  succeededAmong(ids: readonly string[]): Set<string> {
    return this.#filterIds(ids, `outcomes.state = ${STATE_NUMBER['completed']} AND outcomes.failure IS NULL`);
  }

  /**
   * Returns those of `ids` that meet the SQL `condition`. It uses one query, which reads only the rows of these jobs.
   */
  #filterIds(ids: readonly string[], condition: string): Set<string> {
    const text = `SELECT value FROM json_each(?) LEFT JOIN jobs ON jobs.id = value LEFT JOIN outcomes USING (seq) WHERE ${condition}`;
    return new Set(this.#sql(text).pluck().all(JSON.stringify(ids)) as string[]);
  }

  /**
   * Returns a job's arguments, or JSON null if retention has removed them.
   * @throws DamagedJournalError if an unfinished job has none
   */
  readArgs(job: StoredPayload): JsonText {
    const text = this.#payload(job.seq * 2);
    if (text !== undefined) return text;
    if (job.completedAt === null) throw new DamagedJournalError(`the arguments of job ${job.id} are missing`);
    return 'null';
  }

  /** @throws DamagedJournalError if the job is still in the journal, but its result is missing */
  readResult(job: Job): JsonText | null {
    const text = this.#payload(job.seq * 2 + 1);
    if (text !== undefined) return text;
    const kept = this.#jobRow(job.id);
    if (job.resultBytes > 0 && kept !== undefined && kept.endState !== TOMBSTONE && kept.result === null) {
      throw new DamagedJournalError(`the result of job ${job.id} is missing`);
    }
    return kept?.result ?? null;
  }

  dependentsOf(id: string): string[] {
    const text = 'SELECT id FROM dependencies CROSS JOIN jobs ON seq = child WHERE parent = ? ORDER BY child';
    return this.#sql(text).pluck().all(id) as string[];
  }

  findStep(root: string, path: string): StepRecord | null {
    const row = this.#sql('SELECT * FROM steps WHERE root = ? AND path = ?').get(root, path);
    return row === undefined ? null : stepRecordOf(row);
  }

  stepRecords(root: string): StepRecord[] {
    return this.#sql('SELECT * FROM steps WHERE root = ?').all(root).map(stepRecordOf);
  }

  countSteps(root: string): number {
    return this.#sql('SELECT count(*) FROM steps WHERE root = ?').pluck().get(root) as number;
  }

  listSteps(request: PageRequest): JobPage {
    return listSteps(this.database, request);
  }

  failedSteps(root: string, since: number): Job[] {
    return (this.#sql(FAILED_STEPS).all(root, since) as JobRow[]).map(jobOf);
  }

  /** Whether a job is a step whose root job may run again, and would then need the step's output. */
  mayBeReplayed(id: string): boolean {
    const root = this.#sql('SELECT root FROM steps WHERE job = ?').pluck().get(id) as string | undefined;
    const job = root === undefined ? null : this.findJob(root);
    return job !== null && job !== 'expired' && (job.completedAt === null || hasFailed(job));
  }

  findSession(id: string): Session | null {
    const row = this.#sql('SELECT * FROM sessions WHERE id = ?').get(id);
    return row === undefined ? null : sessionOf(row);
  }

  listJobs(request: PageRequest): JobPage {
    return listJobs(this.database, request);
  }

  listSessions(request: PageRequest): SessionPage {
    return listSessions(this.database, request);
  }

  listEnded(since: number, limit: number): Ended {
    return listEnded(this.database, since, limit);
  }

  taskNames(): string[] {
    const keys = this.#sql('SELECT key FROM meta WHERE key GLOB ?').pluck().all(`${TASK_KEY}*`) as string[];
    return keys.map((key) => key.slice(TASK_KEY.length));
  }

  keptOps(): ReturnType<Archive['keptOps']> {
    return this.#readMeta(OPS_KEY);
  }

  residents(): ReturnType<Archive['residents']> {
    return this.#readMeta(RESIDENT_KEY);
  }

  registrations(): ReturnType<Archive['registrations']> {
    return this.#readMeta(REGISTRATION_KEY);
  }

  #readMeta<Value>(prefix: string): Map<string, Value> {
    const rows = this.#sql('SELECT key, value FROM meta WHERE key GLOB ?').all(`${prefix}*`) as Record<
      'key' | 'value',
      string
    >[];
    return new Map(rows.map(({ key, value }) => [key.slice(prefix.length), JSON.parse(value)]));
  }

  /**
   * Loads the unfinished jobs, the open sessions, the holds and the schedules.
   * @throws DamagedJournalError if an unfinished job's arguments are missing, because it must never run without them
   */
  load(): StoredState {
    const jobs = this.#frontier.unfinished().map(jobOf);
    for (const job of jobs) if (job.args === null) this.readArgs(job);
    const open = 'SELECT * FROM sessions WHERE closed_at IS NULL ORDER BY opened_at';
    const sessionRows = this.database.prepare(open).all();
    const sessionJobs = this.#sql(
      `SELECT id FROM jobs JOIN outcomes USING (seq) WHERE session_id = ? AND outcomes.state < ${TOMBSTONE} ORDER BY completed_at, seq`,
    ).pluck();
    const sessions = sessionRows.map((row) => {
      const session = sessionOf(row);
      session.kept.push(...(sessionJobs.all(session.id) as string[]));
      return session;
    });
    const scheduleRows = this.database.prepare('SELECT * FROM schedules ORDER BY id').all();
    const holds = this.database.prepare('SELECT * FROM holds').all().map(holdOf);
    return { jobs, sessions, holds, schedules: scheduleRows.map(scheduleOf) };
  }

  /** Detects a truncated file. @throws SyntaxError */
  checkSize(path: string): void {
    const [checkpoint] = this.database.pragma('wal_checkpoint(PASSIVE)') as { log: number; checkpointed: number }[];
    if (checkpoint === undefined || checkpoint.log !== checkpoint.checkpointed) return;
    const pages = this.database.pragma('page_count', { simple: true }) as number;
    const pageSize = this.database.pragma('page_size', { simple: true }) as number;
    if (statSync(path).size < pages * pageSize) throw new SyntaxError('the journal is shorter than it says');
  }

  /**
   * The number for the next job. It exceeds the numbers of all stored jobs, but may repeat that of a removed job. It is
   * never below {@link Frontier.first}, because a starting broker would then not find the job.
   */
  nextSeq(): number {
    const newest = (this.database.prepare('SELECT max(seq) FROM jobs').pluck().get() as number | null) ?? 0;
    return Math.max(newest + 1, this.#frontier.first);
  }

  /** Reads a value of the meta table. If there is none, stores and returns `make()`. */
  meta(key: string, make: () => string): string {
    const found = this.database.prepare('SELECT value FROM meta WHERE key = ?').pluck().get(key) as string | undefined;
    if (found !== undefined) return found;
    const value = make();
    this.database.prepare('INSERT INTO meta (key, value) VALUES (?, ?)').run(key, value);
    return value;
  }

  /**
   * Makes the caller responsible for flushing the WAL, and returns the object that flushes it. Later commits no longer
   * wait for the disk, so the caller must flush before it replies about them. Earlier commits are already on the disk.
   * Returns null with durability `normal`, under which commits are not flushed.
   */
  wal(): LogSync | null {
    if (this.durability === 'normal' || this.#log !== null) return this.#log;
    this.#log = new LogSync(this.database.name);
    setSqliteFlush(this.database, 'NORMAL');
    return this.#log;
  }

  close(): void {
    this.#log?.close();
    this.database.close();
  }
}
