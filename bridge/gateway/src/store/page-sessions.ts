/**
 * Stores the dashboard's login sessions, which are valid at every replica. Only the hashes of their keys are stored.
 */
import { createHash } from 'node:crypto';
import type { Database } from './database.js';

const hash = (key: string): string => createHash('sha256').update(key).digest('base64url');

export class PageSessionTable {
  constructor(private readonly database: Database) {}

  /** Starts a session, and removes the expired ones. */
  async begin(key: string, endsAt: number, now: number): Promise<void> {
    await this.database.run(
      ['DELETE FROM page_sessions WHERE ends_at <= :now', { now }],
      ['INSERT INTO page_sessions VALUES (:id, :endsAt)', { id: hash(key), endsAt }],
    );
  }

  async isOpen(key: string, now: number): Promise<boolean> {
    const [rows] = await this.database.run([
      'SELECT id FROM page_sessions WHERE id = :id AND ends_at > :now',
      { id: hash(key), now },
    ]);
    return rows?.[0] !== undefined;
  }

  /** Ends a session. Returns whether it was still open. */
  async end(key: string, now: number): Promise<boolean> {
    const [rows] = await this.database.run([
      'DELETE FROM page_sessions WHERE id = :id AND ends_at > :now RETURNING id',
      { id: hash(key), now },
    ]);
    return rows?.[0] !== undefined;
  }
}
