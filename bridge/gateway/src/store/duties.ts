/**
 * Coordinates the replicas: records their addresses and liveness, grants leader leases (duties), and removes old rows.
 */
import { DAY_MS } from '../core/limits.js';
import type { Database, Statement } from './database.js';

/** The maximum number of old jobs or sessions that one statement deletes. More would keep other writers waiting. */
const PORTION = 250;

export class DutyTable {
  constructor(
    private readonly database: Database,
    private readonly instance: string,
  ) {}

  /** Records that this gateway is alive, and the address of its internal API. */
  async seen(address: string | null, now: number): Promise<void> {
    await this.database.run([
      `INSERT INTO gateway_instances VALUES (:instance, :address, :now)
       ON CONFLICT (id) DO UPDATE SET address = excluded.address, seen_at = excluded.seen_at`,
      { instance: this.instance, address, now },
      'unflushed',
    ]);
  }

  /** Removes this gateway's heartbeat, because one that is not renewed would later pass for the time of a crash. */
  async withdraw(): Promise<void> {
    await this.database.run(['DELETE FROM gateway_instances WHERE id = :instance', { instance: this.instance }]);
  }

  /**
   * Whether this gateway was the last leader, and no other one has reported after `since`. Only one gateway can be the
   * last leader, so two cannot both withdraw and miss each other.
   */
  async isAlone(since: number): Promise<boolean> {
    return await this.#finds(
      `SELECT 1 AS one FROM duties WHERE gateway_instance = :instance
         AND NOT EXISTS (SELECT 1 FROM gateway_instances WHERE id <> :instance AND seen_at > :since)`,
      { instance: this.instance, since },
    );
  }

  /** Whether the last leader has runners but no heartbeat. It is then quiet, or has crashed while it was quiet. */
  async hasQuietLeader(): Promise<boolean> {
    return await this.#finds(
      `SELECT 1 AS one FROM duties WHERE gateway_instance NOT IN (SELECT id FROM gateway_instances)
         AND gateway_instance IN (SELECT gateway_instance FROM runner_links)`,
    );
  }

  async hasUnfinishedJob(): Promise<boolean> {
    // The order makes both databases use the index of unfinished jobs, instead of a scan that hopes for an early match.
    return await this.#finds(
      'SELECT 1 AS one FROM runner_jobs WHERE finished_at IS NULL ORDER BY execution_id LIMIT 1',
    );
  }

  async #finds(...query: Statement): Promise<boolean> {
    const [rows = []] = await this.database.run(query);
    return rows.length > 0;
  }

  /**
   * Acquires or renews a leader lease until the given time. Returns for how many milliseconds the lease was vacant, or
   * undefined while another gateway holds it.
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

  /** Removes one batch of the jobs and sessions that ended before `old`. Returns whether there may be more. */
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
   * Removes the old rows of nonces, gateways, ended executions, invitations, and pool workers that have not
   * reconnected. A removed worker may still reconnect safely, because its new connection gets a number that none of its
   * earlier ones had (see {@link LinkTable.open}).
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
           AND (gateway_instance IS NULL
             OR (gateway_instance <> :instance AND gateway_instance NOT IN (SELECT id FROM gateway_instances)))
           AND runner_key NOT IN (SELECT runner_key FROM runner_pauses)`,
        { day, instance: this.instance },
      ],
    );
  }
}
