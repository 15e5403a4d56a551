/** The gateways among themselves: who is alive at which address, who does the work that one does for all. */
import { DAY_MS } from '../core/limits.js';
import type { Database } from './database.js';

/** Rows of a table that go together. More of them would keep other writers waiting. */
const PORTION = 250;

export class DutyTable {
  constructor(
    private readonly database: Database,
    private readonly instance: string,
  ) {}

  /** Shows that this gateway lives, and where others reach its internal API. */
  async seen(address: string | null, now: number): Promise<void> {
    await this.database.run([
      `INSERT INTO gateway_instances VALUES (:instance, :address, :now)
       ON CONFLICT (id) DO UPDATE SET address = excluded.address, seen_at = excluded.seen_at`,
      { instance: this.instance, address, now },
      'unflushed',
    ]);
  }

  /**
   * Takes a duty, or keeps it, until the given time. Returns for how long nobody had it, or undefined while another
   * gateway has it.
   */
  async take(name: string, until: number, now: number): Promise<number | undefined> {
    const [before, taken] = await this.database.run(
      ['SELECT until_at FROM duties WHERE name = :name', { name }],
      [
        `INSERT INTO duties VALUES (:name, :instance, :until)
       ON CONFLICT (name) DO UPDATE SET gateway_instance = excluded.gateway_instance, until_at = excluded.until_at
         WHERE duties.gateway_instance = excluded.gateway_instance OR duties.until_at <= :now RETURNING name`,
        { name, instance: this.instance, until, now },
      ],
    );
    if (taken?.[0] === undefined) return undefined;
    return Math.max(0, now - Number(before?.[0]?.['until_at'] ?? now));
  }

  /** Removes jobs that ended before `old`, and their sessions. It takes one portion. Returns whether there may be more. */
  async removeEnded(old: number): Promise<boolean> {
    const oldest = (table: string, end: string): string =>
      `DELETE FROM ${table} WHERE id IN (SELECT id FROM ${table} WHERE ${end} < :old ORDER BY ${end} LIMIT ${PORTION})
       RETURNING 1 AS one`;
    const removed = await this.database.run(
      [oldest('runner_jobs', 'finished_at'), { old }],
      [oldest('runner_sessions', 'closed_at'), { old }],
    );
    return removed.some((rows) => rows.length === PORTION);
  }

  /**
   * Removes what nobody needs any more: old nonces, gateways that ended, executions that ended long ago, old invitations,
   * and pool workers that have not come back. Such a worker may still live. When it is back, its connection gets a number
   * that no earlier one had (see {@link LinkTable.open}).
   */
  async tidy(now: number, nonceKeptMs: number): Promise<void> {
    const day = now - DAY_MS;
    await this.database.run(
      ['DELETE FROM hello_nonces WHERE seen_at < :oldest', { oldest: now - nonceKeptMs }],
      ['DELETE FROM gateway_instances WHERE seen_at < :day', { day }],
      ['DELETE FROM ended_executions WHERE ended_at < :day', { day }],
      ['UPDATE runner_links SET shared_key_at = NULL WHERE shared_key_at < :day', { day }],
      ['DELETE FROM invitations WHERE expires_at < :day', { day }],
      ['DELETE FROM senders WHERE token_hash IS NULL AND expires_at < :day', { day }],
      [
        `DELETE FROM runner_links WHERE runner_key LIKE 'pool:%' AND connected_at < :day
           AND (gateway_instance IS NULL OR gateway_instance NOT IN (SELECT id FROM gateway_instances))
           AND runner_key NOT IN (SELECT runner_key FROM runner_pauses)`,
        { day },
      ],
    );
  }
}
