/** Stores the paired devices and their invitations. */
import type { Database, Row } from './database.js';
import { fromRow } from './rows.js';

/** A paired computer. Times are milliseconds since 1970, or null. */
export interface PairedDevice {
  readonly deviceId: string;
  /** The name that the device gave itself. */
  readonly name: string | null;
  readonly orgId: string;
  readonly pairedAt: number;
  readonly revokedAt: number | null;
  readonly isConnected: boolean;
  /** When its latest connection began. */
  readonly connectedAt: number | null;
  /** Null if it has never connected, or if its gateway crashed and left no heartbeat. */
  readonly lastSeenAt: number | null;
  readonly sharedKeyAt: number | null;
}

/**
 * If another gateway has not recorded that it is alive for this long, its devices count as disconnected. A gateway that
 * is not alone records this every ten seconds.
 */
const GATEWAY_LOST_MS = 30_000;

export class DeviceTable {
  constructor(
    private readonly database: Database,
    private readonly instance: string,
  ) {}

  /** Lists all devices, or only the one with `id`. Revoked devices are included. */
  async list(now: number, id: string | null = null): Promise<PairedDevice[]> {
    const [rows = []] = await this.database.run([
      `SELECT d.device_id, d.name, d.org_id, d.created_at, d.revoked_at, d.seen_at, l.connected_at,
         l.shared_key_at, l.gateway_instance, i.seen_at AS gateway_seen_at
       FROM runner_devices d LEFT JOIN runner_links l ON l.runner_key = 'device:' || d.device_id
         LEFT JOIN gateway_instances i ON i.id = l.gateway_instance
       ${id === null ? '' : 'WHERE d.device_id = :id'} ORDER BY d.created_at, d.device_id`,
      id === null ? {} : { id },
    ]);
    return rows.map((row) => pairedDevice(row, this.instance, now));
  }

  /** Stores an invitation under the hash of its code. */
  async invite(hash: string, orgId: string, expiresAt: number): Promise<void> {
    await this.database.run([
      'INSERT INTO invitations (code_hash, org_id, expires_at) VALUES (:hash, :orgId, :expiresAt)',
      { hash, orgId, expiresAt },
    ]);
  }

  /** Returns the organisation of an invitation, even a used one. An invitation is kept for a day after it expires. */
  async invitedTo(hash: string): Promise<string | undefined> {
    const [rows] = await this.database.run(['SELECT org_id FROM invitations WHERE code_hash = :hash', { hash }]);
    return rows?.[0] === undefined ? undefined : String(rows[0]['org_id']);
  }

  /**
   * Redeems an invitation for a device. Only the first use changes anything, so a device can retry after a lost
   * response, and a revoked device cannot rejoin with its old code.
   */
  async accept(
    hash: string,
    device: { readonly deviceId: string; readonly publicKey: string; readonly name: string },
    now: number,
  ): Promise<'paired' | 'code_used' | 'code_expired' | 'device_revoked'> {
    const values = { ...device, hash, now };
    const [, , rows] = await this.database.run(
      [
        `UPDATE invitations SET used_at = :now, device_id = :deviceId
         WHERE code_hash = :hash AND used_at IS NULL AND expires_at > :now`,
        values,
      ],
      [
        `INSERT INTO runner_devices (device_id, org_id, public_key, created_at, name)
         SELECT device_id, org_id, :publicKey, used_at, :name FROM invitations
         WHERE code_hash = :hash AND device_id = :deviceId AND used_at = :now
         ON CONFLICT (device_id) DO UPDATE SET created_at = excluded.created_at, name = excluded.name, revoked_at = NULL`,
        values,
      ],
      [
        `SELECT i.device_id, d.revoked_at FROM invitations i LEFT JOIN runner_devices d ON d.device_id = i.device_id
         WHERE i.code_hash = :hash`,
        values,
      ],
    );
    const user = rows?.[0]?.['device_id'] ?? null;
    if (user === null) return 'code_expired';
    if (user !== device.deviceId) return 'code_used';
    return rows?.[0]?.['revoked_at'] === null ? 'paired' : 'device_revoked';
  }

  /** Revokes a device. Only a new invitation brings it back. Returns false if it is unknown. */
  async revoke(id: string, now: number): Promise<boolean> {
    const [rows] = await this.database.run([
      'UPDATE runner_devices SET revoked_at = coalesce(revoked_at, :now) WHERE device_id = :id RETURNING device_id',
      { id, now },
    ]);
    return rows?.[0] !== undefined;
  }
}

function pairedDevice(row: Row, instance: string, now: number): PairedDevice {
  const { deviceId, name, orgId, createdAt, revokedAt, seenAt, connectedAt, gatewayInstance, gatewaySeenAt } = fromRow<
    {
      [Name in 'createdAt' | 'revokedAt' | 'seenAt' | 'connectedAt' | 'gatewaySeenAt']: number | null;
    } & { deviceId: string; name: string | null; orgId: string; gatewayInstance: string | null }
  >(row);
  const isConnected = gatewayInstance === instance || now - (gatewaySeenAt ?? 0) < GATEWAY_LOST_MS;
  // A crashed gateway did not record the end of its connections, so use the time at which that gateway was last seen.
  const endedAt = gatewayInstance === null ? seenAt : gatewaySeenAt && Math.max(gatewaySeenAt, connectedAt ?? 0);
  return {
    deviceId,
    name,
    orgId,
    pairedAt: createdAt ?? 0,
    revokedAt,
    isConnected,
    connectedAt,
    lastSeenAt: isConnected ? now : endedAt,
    sharedKeyAt: row['shared_key_at'] as number | null,
  };
}
