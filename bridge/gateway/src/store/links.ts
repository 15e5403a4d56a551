/**
 * Stores devices, organisations, used nonces, and the number of each runner's latest connection (`link`). That number
 * rises with each accepted hello at any gateway. A job's epoch cannot distinguish two connections of one runner, so
 * every write about a held job also names the connection.
 */
import type { RunnerIdentity } from '../core/routing.js';
import type { Database, Row } from './database.js';
import { fromRow, type Hold, type Job, moveText } from './rows.js';

/** A paired device. `publicKey`: base64url of the 32 raw bytes. Times are milliseconds since 1970, or null. */
export interface Device {
  readonly deviceId: string;
  readonly orgId: string;
  readonly publicKey: string;
  readonly revokedAt: number | null;
  readonly disabledAt: number | null;
}

/** A job that a runner lists as its own. */
export interface Listed {
  readonly jobId: string;
  readonly leaseEpoch: number;
}

/** A job that moves to its runner's new connection. A cancelled job moves too, so that the runner can end it. */
export type Resumed = Pick<
  Job,
  'id' | 'leaseEpoch' | 'leaseExpiresAt' | 'sessionId' | 'timeoutSec' | 'cancelReason' | 'cancelDeadline'
>;

/** The stored facts that show why a connection must be closed. */
export interface Standing {
  readonly runnerKey: string;
  readonly link: number;
  readonly revokedAt: number | null;
  readonly disabledAt: number | null;
}

/** A renewal of one lease, with the latest progress as JSON text. */
export interface Renewal extends Hold {
  readonly progress?: string | undefined;
}

/**
 * How long a used nonce is kept, so that a replayed hello is refused. The specification requires at least 240 s,
 * because a hello is valid from 120 s before its timestamp until 120 s after it.
 */
export const NONCE_KEPT_MS = 300_000;

const DEVICE = `SELECT d.device_id, d.org_id, d.public_key, d.revoked_at, o.disabled_at
  FROM runner_devices d LEFT JOIN organisations o ON o.id = d.org_id`;

export class LinkTable {
  constructor(
    private readonly database: Database,
    private readonly instance: string,
  ) {}

  /** Adds a device, or replaces it. A replaced one is not revoked any more. */
  async putDevice(device: Pick<Device, 'deviceId' | 'orgId' | 'publicKey'>, now: number): Promise<void> {
    await this.database.run([
      `INSERT INTO runner_devices (device_id, org_id, public_key, created_at) VALUES (:deviceId, :orgId, :publicKey, :now)
       ON CONFLICT (device_id) DO UPDATE SET org_id = excluded.org_id, public_key = excluded.public_key, revoked_at = NULL`,
      { ...device, now },
    ]);
  }

  async device(id: string): Promise<Device | undefined> {
    const [rows] = await this.database.run([`${DEVICE} WHERE d.device_id = :id`, { id }]);
    return rows?.[0] === undefined ? undefined : fromRow(rows[0]);
  }

  /** Disables an organisation (`disabledAt`) or enables it (null). */
  async setDisabled(orgId: string, disabledAt: number | null): Promise<void> {
    await this.database.run([
      `INSERT INTO organisations (id, disabled_at) VALUES (:orgId, :disabledAt)
       ON CONFLICT (id) DO UPDATE SET disabled_at = excluded.disabled_at`,
      { orgId, disabledAt },
    ]);
  }

  /** Uses up a nonce. Returns false if this device used it before, or was revoked meanwhile. */
  async useNonce(deviceId: string, nonce: string, now: number): Promise<boolean> {
    const [rows] = await this.database.run([
      `INSERT INTO hello_nonces SELECT device_id, :nonce, :now FROM runner_devices
       WHERE device_id = :deviceId AND revoked_at IS NULL ON CONFLICT (device_id, nonce) DO NOTHING RETURNING nonce`,
      { deviceId, nonce, now },
    ]);
    return rows?.[0] !== undefined;
  }

  /** Whether the device has not used this nonce yet. Unlike {@link useNonce}, it writes nothing. */
  async isNewNonce(deviceId: string, nonce: string): Promise<boolean> {
    const [rows] = await this.database.run([
      'SELECT nonce FROM hello_nonces WHERE device_id = :deviceId AND nonce = :nonce',
      { deviceId, nonce },
    ]);
    return rows?.[0] === undefined;
  }

  /** The number of a runner's latest connection, or 0. */
  async latest(runner: string): Promise<number> {
    const [rows] = await this.database.run(['SELECT link FROM runner_links WHERE runner_key = :runner', { runner }]);
    return Number(rows?.[0]?.['link'] ?? 0);
  }

  /**
   * Numbers a runner's new connection, and moves to it the listed jobs whose leases are still valid. From then on no
   * earlier connection can change those jobs.
   *
   * A runner without a row gets the current time in milliseconds as its number, and each later hello adds one. The
   * numbers therefore grow more slowly than the time, so a runner whose old row was removed never gets a number twice.
   *
   * `leases` matters after an outage, in which no gateway could store renewals: a lease that expired after `overAt` is
   * extended to `until`.
   *
   * `replaces` is the {@link latest} number at the time of the hello. If the runner has reconnected since, nothing
   * changes and the returned number is 0. This check works even if the gateways' clocks differ.
   */
  async open(
    { key }: RunnerIdentity,
    capabilities: string,
    listed: readonly Listed[],
    now: number,
    leases: { readonly overAt: number; readonly until: number } = { overAt: now, until: now },
    replaces: number | null = null,
  ): Promise<{ link: number; resumed: Resumed[] }> {
    const values = { runner: key, instance: this.instance, now, ...leases };
    const wanted = this.database.dialect.rows(':listed');
    const move = moveText(
      'resumed',
      `runner_key = :runner AND lease_expires_at > :overAt
         AND EXISTS (SELECT 1 FROM runner_links l
           WHERE l.runner_key = :runner AND l.gateway_instance = :instance AND l.connected_at = :now)
         AND id ${this.database.dialect.oneOf(':listed', 'jobId')} AND EXISTS (SELECT 1 FROM ${wanted} WHERE value->>'jobId' = id AND CAST(value->>'leaseEpoch' AS BIGINT) = lease_epoch)`,
      `, lease_expires_at = CASE WHEN lease_expires_at > :now THEN lease_expires_at ELSE :until END,
         gateway_instance = :instance, link = (SELECT link FROM runner_links WHERE runner_links.runner_key = :runner),
         attempt = attempt + CASE WHEN state = 'Assigned' THEN 1 ELSE 0 END, started_at = coalesce(started_at, :now)`,
    );
    const [links, resumed = []] = await this.database.run(
      [
        `INSERT INTO runner_links (runner_key, link, gateway_instance, capabilities, connected_at)
         VALUES (:runner, :now, :instance, :capabilities, :now) ON CONFLICT (runner_key) DO UPDATE SET
           link = runner_links.link + 1, gateway_instance = excluded.gateway_instance,
           capabilities = excluded.capabilities, connected_at = excluded.connected_at
         WHERE runner_links.link = coalesce(:replaces, runner_links.link) RETURNING link`,
        { ...values, capabilities, replaces },
      ],
      ...(listed.length === 0
        ? []
        : [
            [
              move.replace(
                /RETURNING .*/,
                'RETURNING id, lease_epoch, lease_expires_at, session_id, timeout_sec, cancel_reason, cancel_deadline',
              ),
              { ...values, listed: JSON.stringify(listed) },
            ] as const,
          ]),
    );
    return { link: Number(links?.[0]?.['link'] ?? 0), resumed: resumed.map((row) => fromRow(row)) };
  }

  /** Records a runner's report that another host has connected with its identity. */
  async noteSharedKey(runner: string, now: number): Promise<void> {
    await this.database.run([
      'UPDATE runner_links SET shared_key_at = :now WHERE runner_key = :runner',
      { runner, now },
    ]);
  }

  /** Records the end of a connection. If the runner has a newer connection, it stays marked as connected. */
  async closed(runnerKey: string, link: number, now: number): Promise<void> {
    await this.database.run(
      [
        'UPDATE runner_links SET gateway_instance = NULL WHERE runner_key = :runner AND link = :link',
        { runner: runnerKey, link },
      ],
      [
        'UPDATE runner_devices SET seen_at = :now WHERE device_id = :device',
        { device: runnerKey.replace(/^device:/, ''), now },
      ],
    );
  }

  /**
   * Returns those of these connections that must be closed, because the runner is revoked, its organisation is
   * disabled, or it has a newer connection.
   */
  async outdated(links: readonly { readonly key: string; readonly link: number }[]): Promise<Standing[]> {
    if (links.length === 0) return [];
    const [rows = []] = await this.database.run([
      `SELECT l.runner_key, l.link, d.revoked_at, o.disabled_at FROM ${this.database.dialect.rows(':links')}
         JOIN runner_links l ON l.runner_key = value->>'key'
         LEFT JOIN runner_devices d ON d.device_id = substr(l.runner_key, 8) AND l.runner_key LIKE 'device:%'
         LEFT JOIN organisations o ON o.id = d.org_id
       WHERE l.link > CAST(value->>'link' AS BIGINT) OR d.revoked_at IS NOT NULL OR o.disabled_at IS NOT NULL`,
      { links: JSON.stringify(links) },
    ]);
    return rows.map((row) => fromRow(row));
  }

  /**
   * Renews the leases that end after `notBefore`, in one statement, and returns the ids of their jobs. After an outage,
   * pass its start as `notBefore`, so that leases which expired meanwhile continue unless their jobs have changed.
   */
  async renew(renewals: readonly Renewal[], leaseEndsAt: number, notBefore: number): Promise<Set<string>> {
    const { rows, oneOf } = this.database.dialect;
    const [renewed = []] = await this.database.run([
      `UPDATE runner_jobs SET lease_expires_at = :ends, progress = coalesce(value->>'progress', progress) FROM ${rows(':renewals')}
       WHERE id = value->>'jobId' AND id ${oneOf(':renewals', 'jobId')} AND lease_epoch = CAST(value->>'epoch' AS BIGINT)
         AND link = CAST(value->>'link' AS BIGINT) AND gateway_instance = :instance
         AND state IN ('Assigned', 'Running') AND lease_expires_at > :notBefore RETURNING id`,
      { renewals: JSON.stringify(renewals), ends: leaseEndsAt, instance: this.instance, notBefore },
      'unflushed',
    ]);
    return new Set(renewed.map((row: Row) => String(row['id'])));
  }
}
