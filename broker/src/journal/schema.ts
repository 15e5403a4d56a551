/**
 * The tables of the journal and the migrations of older journals. Never change a released migration; add a new one at
 * the end. `PRAGMA user_version` is the number of migrations that a file has had.
 */
import { Refusal } from '@reelhost/daemon/process/refusal';
import type { Database } from 'better-sqlite3';

/**
 * The SQL that builds the journal's tables, with one entry per schema version. The main tables are these:
 *
 * - `jobs` has one small row per job, which is inserted when the job is enqueued and updated when it changes.
 * - `payloads` has the arguments and results that exceed {@link INLINE_BYTES}.
 * - `outcomes` has one row per finished job. It overrides the job's row, so a success usually needs no update of
 *   `jobs`. Retention and `retry` delete both rows. `state` is an index into JOB_STATES, or 7 for a {@link TOMBSTONE}.
 * - `open_jobs` lists the unfinished jobs whose `seq` is below `meta.frontier`. A starting broker reads those and the
 *   later jobs, about a thousand at most, instead of the whole history. See {@link Frontier}.
 * - `dependencies` links a job's id (`parent`) to the `seq` of each job that names it in `after` (`child`). The row
 *   stays until the child has succeeded or is removed.
 * - `holds` has the executions that may still be running although their jobs have ended or were requeued. It also
 *   has the resources that clients have reserved with a `hold` request.
 * - `steps` has the latest job of each step, under the id of the outermost job (`root`). Its column `course` is JSON
 *   that records the order in which steps were requested and ended.
 */
const MIGRATIONS: readonly string[] = [
  `CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
   CREATE TABLE jobs (
     seq INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, task TEXT NOT NULL, queue TEXT NOT NULL, state INTEGER NOT NULL, attempt INTEGER NOT NULL,
     max_attempts INTEGER NOT NULL, timeout_ms INTEGER NOT NULL, delay_ms INTEGER, run_at INTEGER, created_at INTEGER NOT NULL, due_at INTEGER,
     completed_at INTEGER, interruptions INTEGER NOT NULL, session_id TEXT, needs_secrets INTEGER NOT NULL, execution TEXT, error TEXT,
     args_bytes INTEGER NOT NULL, args TEXT, result_bytes INTEGER NOT NULL, result TEXT);
   CREATE INDEX jobs_by_completion ON jobs (completed_at, state);
   CREATE INDEX jobs_by_session ON jobs (session_id, seq) WHERE session_id IS NOT NULL;
   CREATE TABLE payloads (key INTEGER PRIMARY KEY, body TEXT NOT NULL);
   CREATE TABLE sessions (
     id TEXT PRIMARY KEY, task TEXT NOT NULL, labels TEXT NOT NULL, state TEXT NOT NULL, runtime_id TEXT, opened_at INTEGER NOT NULL,
     closed_at INTEGER, stopped INTEGER NOT NULL) WITHOUT ROWID;
   CREATE INDEX sessions_by_end ON sessions (closed_at);
   CREATE TABLE schedules (
     id TEXT PRIMARY KEY, definition TEXT NOT NULL, next_at INTEGER, last_at INTEGER, cancelled_at INTEGER, last_job_id TEXT) WITHOUT ROWID;`,
  `ALTER TABLE sessions ADD COLUMN runtime_pid INTEGER;
   ALTER TABLE sessions ADD COLUMN lost_at INTEGER;`,
  `CREATE TABLE outcomes (
     seq INTEGER PRIMARY KEY, state INTEGER NOT NULL, completed_at INTEGER NOT NULL, result_bytes INTEGER NOT NULL, error TEXT, result TEXT);
   INSERT INTO outcomes SELECT seq, state, completed_at, result_bytes, error, result FROM jobs WHERE completed_at IS NOT NULL ORDER BY seq;
   CREATE TABLE open_jobs (seq INTEGER PRIMARY KEY);
   INSERT INTO open_jobs SELECT seq FROM jobs WHERE completed_at IS NULL;
   INSERT INTO meta SELECT 'frontier', ifnull(max(seq), 0) + 1 FROM jobs;
   DROP INDEX jobs_by_completion;
   ALTER TABLE jobs DROP COLUMN completed_at;
   ALTER TABLE jobs DROP COLUMN result_bytes;
   ALTER TABLE jobs DROP COLUMN result;
   CREATE INDEX outcomes_by_completion ON outcomes (completed_at, state);`,
  `ALTER TABLE outcomes ADD COLUMN failure TEXT;
   UPDATE outcomes SET failure = substr(ifnull(json_extract(error, '$.message'), 'it failed'), 1, 300) WHERE state = 5;
   UPDATE outcomes SET failure = 'its program ended with an error' WHERE state = 4
     AND ifnull(result, (SELECT body FROM payloads WHERE key = seq * 2 + 1)) GLOB '*"exitCode":[1-9]*';
   CREATE INDEX outcomes_by_failure ON outcomes (completed_at) WHERE failure IS NOT NULL;`,
  // Corrects the column `failure`. Migration 4 took an `exitCode` at any depth of a result for a failure, and missed
  // negative codes. Only a nonzero `exitCode` at the top level is a failure.
  `UPDATE outcomes SET failure = (
     SELECT CASE WHEN NOT json_valid(text) THEN NULL
       WHEN json_type(text, '$.exitCode') IN ('integer', 'real') AND json_extract(text, '$.exitCode') <> 0
       THEN 'its program ended with an error' END
     FROM (SELECT ifnull(result, (SELECT body FROM payloads WHERE key = seq * 2 + 1)) AS text))
   WHERE state = 4 AND (failure = 'its program ended with an error' OR (failure IS NULL
     AND ifnull(result, (SELECT body FROM payloads WHERE key = seq * 2 + 1)) GLOB '*"exitCode":-[1-9]*'));`,
  `ALTER TABLE jobs ADD COLUMN terms TEXT;
   CREATE TABLE dependencies (parent TEXT NOT NULL, child INTEGER NOT NULL, PRIMARY KEY (parent, child)) WITHOUT ROWID;
   CREATE INDEX dependencies_by_child ON dependencies (child);
   CREATE TABLE holds (
     id TEXT PRIMARY KEY, execution TEXT NOT NULL, job_id TEXT NOT NULL, task TEXT NOT NULL, timeout_ms INTEGER NOT NULL) WITHOUT ROWID;`,
  `ALTER TABLE sessions ADD COLUMN runtime_identity TEXT;
   ALTER TABLE sessions ADD COLUMN runtime_mark TEXT;`,
  `CREATE TABLE steps (
     root TEXT NOT NULL, path TEXT NOT NULL, job TEXT NOT NULL, asked_in TEXT NOT NULL, asked_as TEXT NOT NULL,
     PRIMARY KEY (root, path)) WITHOUT ROWID;
   CREATE INDEX steps_by_job ON steps (job);`,
  // `course` records the order in which steps were requested and ended. Older steps get it from their job's `seq`.
  `ALTER TABLE steps ADD COLUMN course TEXT NOT NULL DEFAULT '{"asked":0,"ran":0}';
   UPDATE steps SET course = json_object('asked', seq, 'ran', seq, 'firstEnded', seq) FROM jobs WHERE jobs.id = steps.job;`,
];

/** Arguments and results longer than this many UTF-16 code units are stored in the table `payloads`. */
export const INLINE_BYTES = 2048;

/**
 * The state number of a finished job whose arguments, result and error were erased. Its rows stay, so that its id
 * remains in use.
 */
export const TOMBSTONE = 7;

/** Migrates a journal to the current schema. @throws Refusal if a newer release wrote it */
export function migrate(database: Database): void {
  const version = database.pragma('user_version', { simple: true }) as number;
  if (version > MIGRATIONS.length) {
    throw new Refusal(
      'newer_journal',
      `the journal has schema ${version}, this release knows ${MIGRATIONS.length}; use the release that wrote it or a newer one`,
    );
  }
  if (version === MIGRATIONS.length) return;
  database
    .transaction(() => {
      for (const migration of MIGRATIONS.slice(version)) database.exec(migration);
      database.pragma(`user_version = ${MIGRATIONS.length}`);
    })
    .immediate();
}

/** The journal contradicts itself or lacks a part. */
export class DamagedJournalError extends Error {
  override readonly name = 'DamagedJournalError';
}
