/**
 * Creates and upgrades the tables through numbered migrations. Never change a released migration; add a new one. If
 * several gateways start at once, the first to insert a version number runs that migration, and the others wait for it.
 *
 * A heartbeat updates `lease_expires_at`, so no index may contain that column: a renewal must not have to update an
 * index. Times are milliseconds since 1970.
 */
import type { Database, Dialect, Statement } from './database.js';

const MIGRATIONS: readonly ((dialect: Dialect) => readonly string[])[] = [
  ({ serial, bytes, busyTable }) => [
    `CREATE TABLE secrets (name TEXT PRIMARY KEY, value ${bytes} NOT NULL)`,
    `CREATE TABLE lanes (
       id TEXT PRIMARY KEY, target TEXT NOT NULL, org_id TEXT NOT NULL, job_type TEXT NOT NULL,
       runtime_image_digest TEXT, fontset_version TEXT)`,
    // Each organisation has a row, which a gateway locks while it assigns the organisation's jobs to pool workers.
    'CREATE TABLE organisations (id TEXT PRIMARY KEY, disabled_at BIGINT, pool_slots BIGINT)',
    `CREATE TABLE runner_jobs (
       seq ${serial}, id TEXT NOT NULL UNIQUE, idempotency_key TEXT NOT NULL UNIQUE, lane TEXT NOT NULL,
       execution_id TEXT NOT NULL, step_id TEXT NOT NULL, iteration BIGINT NOT NULL, purpose TEXT NOT NULL,
       job_type TEXT NOT NULL, target TEXT NOT NULL, org_id TEXT NOT NULL, priority BIGINT NOT NULL,
       timeout_sec BIGINT NOT NULL, idle_timeout_sec BIGINT NOT NULL, max_output_bytes BIGINT NOT NULL,
       is_one_shot BIGINT NOT NULL, max_attempts BIGINT NOT NULL, created_at BIGINT NOT NULL,
       state TEXT NOT NULL, attempt BIGINT NOT NULL, lease_epoch BIGINT NOT NULL, lease_expires_at BIGINT,
       answer_by BIGINT, runner_key TEXT, gateway_instance TEXT, link BIGINT, session_id TEXT, started_at BIGINT,
       finished_at BIGINT, cancel_reason TEXT, cancel_why TEXT, cancel_deadline BIGINT, complete_due_at BIGINT,
       failure TEXT, result TEXT, metrics TEXT, progress TEXT, requires TEXT NOT NULL, spec TEXT NOT NULL) ${busyTable}`,
    `CREATE INDEX waiting_jobs ON runner_jobs (lane, priority DESC, seq) WHERE state = 'Queued'`,
    `CREATE INDEX held_jobs ON runner_jobs (org_id) WHERE state IN ('Assigned', 'Running')`,
    `CREATE INDEX cancelled_jobs ON runner_jobs (gateway_instance)
       WHERE cancel_deadline IS NOT NULL AND state IN ('Assigned', 'Running')`,
    `CREATE INDEX open_jobs_of_execution ON runner_jobs (execution_id) WHERE finished_at IS NULL`,
    `CREATE TABLE runner_sessions (
       id TEXT PRIMARY KEY, job_id TEXT NOT NULL, execution_id TEXT NOT NULL, opened_at BIGINT NOT NULL,
       closed_at BIGINT, close_reason TEXT, op_id TEXT, last_op_at BIGINT NOT NULL)`,
    'CREATE UNIQUE INDEX one_open_session ON runner_sessions (execution_id) WHERE closed_at IS NULL',
    'CREATE INDEX open_session_of_job ON runner_sessions (job_id) WHERE closed_at IS NULL',
    'CREATE TABLE ended_executions (id TEXT PRIMARY KEY, ended_at BIGINT NOT NULL)',
    `CREATE TABLE runner_links (
       runner_key TEXT PRIMARY KEY, link BIGINT NOT NULL, gateway_instance TEXT, capabilities TEXT NOT NULL,
       connected_at BIGINT NOT NULL)`,
    'CREATE TABLE gateway_instances (id TEXT PRIMARY KEY, address TEXT, seen_at BIGINT NOT NULL)',
    'CREATE TABLE duties (name TEXT PRIMARY KEY, gateway_instance TEXT NOT NULL, until_at BIGINT NOT NULL)',
    `CREATE TABLE runner_devices (
       device_id TEXT PRIMARY KEY, org_id TEXT NOT NULL, public_key TEXT NOT NULL, created_at BIGINT NOT NULL,
       revoked_at BIGINT)`,
    `CREATE TABLE hello_nonces (
       device_id TEXT NOT NULL, nonce TEXT NOT NULL, seen_at BIGINT NOT NULL, PRIMARY KEY (device_id, nonce))`,
    'CREATE INDEX old_nonces ON hello_nonces (seen_at)',
  ],
  () => [
    'ALTER TABLE runner_devices ADD COLUMN name TEXT',
    // When the device's latest connection ended.
    'ALTER TABLE runner_devices ADD COLUMN seen_at BIGINT',
    `CREATE TABLE invitations (
       code_hash TEXT PRIMARY KEY, org_id TEXT NOT NULL, expires_at BIGINT NOT NULL, used_at BIGINT, device_id TEXT)`,
  ],
  () => [
    'CREATE TABLE runner_pauses (runner_key TEXT PRIMARY KEY, paused_at BIGINT NOT NULL)',
    'CREATE TABLE page_sessions (id TEXT PRIMARY KEY, ends_at BIGINT NOT NULL)',
    `CREATE INDEX failed_jobs ON runner_jobs (finished_at) WHERE state IN ('Failed', 'Expired')`,
  ],
  () => [
    'CREATE INDEX finished_jobs ON runner_jobs (finished_at) WHERE finished_at IS NOT NULL',
    'CREATE INDEX closed_sessions ON runner_sessions (closed_at) WHERE closed_at IS NOT NULL',
  ],
  () => ['CREATE INDEX old_executions ON ended_executions (ended_at)'],
  () => [
    'ALTER TABLE lanes ADD COLUMN needs TEXT',
    'ALTER TABLE runner_links ADD COLUMN shared_key_at BIGINT',
    'ALTER TABLE runner_jobs ADD COLUMN name TEXT',
    'ALTER TABLE runner_jobs ADD COLUMN avoid_runners TEXT',
    'ALTER TABLE runner_jobs ADD COLUMN abandon_after_sec BIGINT',
    // The time of the job's latest keepalive. Like `lease_expires_at`, it changes often and is therefore in no index.
    'ALTER TABLE runner_jobs ADD COLUMN wanted_at BIGINT',
    `CREATE INDEX abandonable_jobs ON runner_jobs (abandon_after_sec) WHERE abandon_after_sec > 0 AND finished_at IS NULL`,
    `CREATE INDEX history_waiting ON runner_jobs ((-seq)) WHERE state = 'Queued'`,
    'CREATE INDEX history_by_state ON runner_jobs (state, (-seq)) WHERE finished_at IS NOT NULL',
    ...['execution_id', 'name', 'runner_key'].map(
      (column) => `CREATE INDEX history_by_${column} ON runner_jobs (${column}, state, (-seq))
        WHERE finished_at IS NOT NULL AND ${column} IS NOT NULL`,
    ),
    `CREATE TABLE job_failures (
       job_id TEXT NOT NULL REFERENCES runner_jobs (id) ON DELETE CASCADE, op TEXT NOT NULL, code TEXT NOT NULL,
       execution_id TEXT NOT NULL, work_id TEXT NOT NULL, runner_key TEXT, fault TEXT NOT NULL,
       failed_at BIGINT NOT NULL, strike BIGINT NOT NULL, message TEXT NOT NULL, log TEXT, PRIMARY KEY (job_id, op, code))`,
    'CREATE INDEX failures_of_work ON job_failures (work_id)',
    `CREATE INDEX failed_ops ON job_failures (failed_at) WHERE op <> ''`,
    'CREATE INDEX strikes ON job_failures (runner_key, failed_at, strike) WHERE strike > 0',
  ],
  () =>
    ['execution_id', 'name'].map(
      (column) => `CREATE INDEX history_waiting_by_${column} ON runner_jobs (${column}, (-seq))
        WHERE state = 'Queued' AND ${column} IS NOT NULL`,
    ),
  () => [
    `CREATE TABLE senders (
       id TEXT PRIMARY KEY, name TEXT NOT NULL, org_id TEXT NOT NULL, code_hash TEXT NOT NULL UNIQUE,
       expires_at BIGINT NOT NULL, token_hash TEXT, joined_at BIGINT, revoked_at BIGINT)`,
    'CREATE UNIQUE INDEX active_senders ON senders (name) WHERE revoked_at IS NULL',
    'ALTER TABLE runner_jobs ADD COLUMN sender_id TEXT',
    // The sender's name, which never changes.
    'ALTER TABLE runner_jobs ADD COLUMN sender TEXT',
    `CREATE INDEX history_by_sender_id ON runner_jobs (sender_id, state, (-seq))
       WHERE finished_at IS NOT NULL AND sender_id IS NOT NULL`,
    `CREATE INDEX history_waiting_by_sender_id ON runner_jobs (sender_id, (-seq))
       WHERE state = 'Queued' AND sender_id IS NOT NULL`,
  ],
  () => [
    'ALTER TABLE runner_jobs ADD COLUMN cancel_by TEXT',
    'ALTER TABLE runner_jobs ADD COLUMN title TEXT',
    `CREATE INDEX history_by_title ON runner_jobs (title, state, (-seq))
       WHERE finished_at IS NOT NULL AND title IS NOT NULL`,
    `CREATE INDEX history_waiting_by_title ON runner_jobs (title, (-seq)) WHERE state = 'Queued' AND title IS NOT NULL`,
  ],
  () => [
    'ALTER TABLE runner_jobs ADD COLUMN job_key TEXT',
    // When the operator cancelled this attempt, and with it all others of its key.
    'ALTER TABLE runner_jobs ADD COLUMN key_cancelled_at BIGINT',
    'CREATE INDEX attempts ON runner_jobs (job_key, step_id) WHERE job_key IS NOT NULL',
    'CREATE INDEX cancelled_keys ON runner_jobs (job_key) WHERE key_cancelled_at IS NOT NULL',
    `CREATE INDEX timed_out_jobs ON runner_jobs (finished_at)
       WHERE state = 'Cancelled' AND (cancel_by = 'timeout' OR cancel_why = 'session_timeout')`,
    // When the sender last made a request.
    'ALTER TABLE senders ADD COLUMN seen_at BIGINT',
  ],
];

/** Runs the missing migrations. @throws {Error} if a newer gateway has migrated the database */
export async function migrate(database: Database, now: number): Promise<void> {
  // Check for the table first, because even `CREATE TABLE IF NOT EXISTS` needs the privilege to create.
  await versionOf(database).catch(() => createIfMissing(database));
  for (const [at, migration] of MIGRATIONS.entries()) {
    if ((await versionOf(database)) > at) continue;
    const steps = migration(database.dialect).map((text): Statement => [text]);
    try {
      await database.run(['INSERT INTO schema_versions VALUES (:version, :now)', { version: at + 1, now }], ...steps);
    } catch (cause) {
      // Another gateway may have run this migration meanwhile.
      if ((await versionOf(database)) <= at) throw cause;
    }
  }
  const version = await versionOf(database);
  if (version > MIGRATIONS.length) {
    throw new Error(`the database was made by a newer gateway (tables of version ${version}); update this one`);
  }
}

async function createIfMissing(database: Database): Promise<void> {
  const create: Statement = [
    'CREATE TABLE IF NOT EXISTS schema_versions (version BIGINT PRIMARY KEY, made_at BIGINT NOT NULL)',
  ];
  // PostgreSQL reports a conflict if two gateways create the table at once. The second try finds the table.
  await database.run(create).catch(() => database.run(create));
}

async function versionOf(database: Database): Promise<number> {
  const [rows] = await database.run(['SELECT coalesce(max(version), 0) AS version FROM schema_versions']);
  return Number(rows?.[0]?.['version']);
}
