/**
 * Stores senders. A row begins as an invitation, and gets the hash of a token when the sender joins. Runners'
 * invitations are in another table.
 */
import type { Database } from './database.js';
import { fromRow, HELD } from './rows.js';

/** The identity that a sender's token authenticates. */
export interface Sender {
  readonly id: string;
  readonly name: string;
  readonly orgId: string;
}

/** Times are milliseconds since 1970. */
export interface StoredSender extends Sender {
  /** When the sender's invitation expires. */
  readonly expiresAt: number;
  /** Null until the sender has joined. */
  readonly tokenHash: string | null;
  readonly joinedAt: number | null;
  readonly revokedAt: number | null;
}

/** A sender with the numbers of its waiting and assigned jobs. */
export interface SenderActivity extends Omit<StoredSender, 'tokenHash'> {
  /** When the sender last joined or made a request, or null if no gateway has recorded that. */
  readonly seenAt: number | null;
  readonly waiting: number;
  readonly held: number;
}

const COLUMNS = 'id, name, org_id, expires_at, token_hash, joined_at, revoked_at';

export class SenderTable {
  constructor(private readonly database: Database) {}

  /**
   * Stores an invitation, which replaces an unused one of this name. Returns false if an active sender has the name.
   */
  async invite(sender: Sender, codeHash: string, expiresAt: number): Promise<boolean> {
    const values = { ...sender, codeHash, expiresAt };
    const [, added = []] = await this.database.run(
      ['DELETE FROM senders WHERE name = :name AND token_hash IS NULL', values],
      [
        `INSERT INTO senders (id, name, org_id, code_hash, expires_at) VALUES (:id, :name, :orgId, :codeHash, :expiresAt)
         ON CONFLICT DO NOTHING RETURNING id`,
        values,
      ],
    );
    return added.length > 0;
  }

  /** Returns the sender that was invited with this code, even if the invitation has been used. */
  async invitedBy(codeHash: string): Promise<StoredSender | undefined> {
    const [rows] = await this.database.run([
      `SELECT ${COLUMNS} FROM senders WHERE code_hash = :codeHash`,
      { codeHash },
    ]);
    return rows?.[0] === undefined ? undefined : fromRow(rows[0]);
  }

  /** Stores the token's hash, if the invitation is still valid and unused. */
  async accept(codeHash: string, tokenHash: string, now: number): Promise<void> {
    await this.database.run([
      `UPDATE senders SET token_hash = :tokenHash, joined_at = :now, seen_at = :now
       WHERE code_hash = :codeHash AND token_hash IS NULL AND revoked_at IS NULL AND expires_at > :now`,
      { codeHash, tokenHash, now },
    ]);
  }

  async read(id: string): Promise<StoredSender | undefined> {
    const [rows] = await this.database.run([`SELECT ${COLUMNS} FROM senders WHERE id = :id`, { id }]);
    return rows?.[0] === undefined ? undefined : fromRow(rows[0]);
  }

  /** Lists all senders in the order of their invitations, including those that are revoked or have not joined. */
  async list(): Promise<StoredSender[]> {
    const [rows = []] = await this.database.run([`SELECT ${COLUMNS} FROM senders ORDER BY expires_at, name`]);
    return rows.map((row) => fromRow(row));
  }

  /** Lists the senders by name, except those that were revoked before `since`. It reads no finished job. */
  async activity(since: number): Promise<SenderActivity[]> {
    const [rows = []] = await this.database.run([
      `SELECT id, name, org_id, expires_at, joined_at, revoked_at, seen_at, coalesce(held, 0) AS held,
         (SELECT count(*) FROM runner_jobs WHERE state = 'Queued' AND sender_id = senders.id) AS waiting
       FROM senders LEFT JOIN (SELECT sender_id, count(*) AS held FROM runner_jobs WHERE state IN ${HELD}
         GROUP BY sender_id) AS assigned ON assigned.sender_id = senders.id
       WHERE revoked_at IS NULL OR revoked_at >= :since ORDER BY revoked_at IS NOT NULL, name, revoked_at`,
      { since },
    ]);
    return rows.map((row) => fromRow({ ...row, waiting: Number(row['waiting']), held: Number(row['held']) }));
  }

  /** Records that these senders have just made a request. */
  async seen(ids: readonly string[], now: number): Promise<void> {
    // One statement for each sender, so that two replicas cannot lock the same rows in different orders.
    for (const id of ids) {
      await this.database.run(['UPDATE senders SET seen_at = :now WHERE id = :id', { id, now }, 'unflushed']);
    }
  }

  /** Revokes a sender for good, or withdraws its invitation. Returns undefined if it is unknown. */
  async revoke(id: string, now: number): Promise<StoredSender | undefined> {
    const [rows] = await this.database.run([
      `UPDATE senders SET revoked_at = coalesce(revoked_at, :now) WHERE id = :id RETURNING ${COLUMNS}`,
      { id, now },
    ]);
    return rows?.[0] === undefined ? undefined : fromRow(rows[0]);
  }

  /**
   * Lists the revoked senders. `hasJobs` is true if the sender has an unfinished job that is not being cancelled yet.
   */
  async revoked(): Promise<{ id: string; hasJobs: boolean }[]> {
    const [rows = []] = await this.database.run([
      `SELECT id, CASE WHEN EXISTS (SELECT 1 FROM runner_jobs WHERE state = 'Queued' AND sender_id = senders.id)
         OR id IN (SELECT sender_id FROM runner_jobs WHERE state IN ${HELD} AND cancel_deadline IS NULL)
         THEN 1 ELSE 0 END AS has_jobs
       FROM senders WHERE revoked_at IS NOT NULL`,
    ]);
    return rows.map((row) => ({ id: String(row['id']), hasJobs: Number(row['has_jobs']) === 1 }));
  }

  async hasJob(id: string, job: string): Promise<boolean> {
    const [rows] = await this.database.run(['SELECT sender_id FROM runner_jobs WHERE id = :job', { job }]);
    return rows?.[0]?.['sender_id'] === id;
  }

  async hasSession(id: string, session: string): Promise<boolean> {
    const [rows] = await this.database.run([
      'SELECT j.sender_id FROM runner_sessions s JOIN runner_jobs j ON j.id = s.job_id WHERE s.id = :session',
      { session },
    ]);
    return rows?.[0]?.['sender_id'] === id;
  }
}
