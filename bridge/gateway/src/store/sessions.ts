/**
 * Stores the state of sessions, including the id of the running op. An op's arguments are never stored, because they
 * contain presigned URLs. The id is enough to refuse a second op after a restart.
 */
import type { Database, Row } from './database.js';
import { fromRow, GUARD, HELD, type Hold, type Job } from './rows.js';

/** Which gateway serves a session, and whether the session is still open. */
export interface Route {
  readonly sessionId: string;
  readonly jobId: string;
  readonly closedAt: number | null;
  readonly closeReason: string | null;
  readonly state: Job['state'];
  readonly leaseExpiresAt: number | null;
  readonly timeoutSec: number;
  /** The gateway to which the runner was connected last, and its address for other gateways. */
  readonly gatewayInstance: string | null;
  readonly address: string | null;
}

/**
 * The result of `beginOp`. `mine`: the op may run. `busy`: another op is running. `gone`: the session is closed, or its
 * job is no longer assigned to this connection.
 */
export type OpStart =
  | { readonly kind: 'mine' }
  | { readonly kind: 'busy'; readonly opId: string }
  | { readonly kind: 'gone' };

export class SessionTable {
  constructor(
    private readonly database: Database,
    private readonly instance: string,
  ) {}

  /** The routes of sessions. Unknown sessions have none. */
  async routes(ids: readonly string[]): Promise<Route[]> {
    const [rows = []] = await this.database.run([
      `SELECT s.id AS session_id, s.job_id, s.closed_at, s.close_reason, j.state, j.lease_expires_at, j.timeout_sec,
         j.gateway_instance, i.address
       FROM runner_sessions s JOIN runner_jobs j ON j.id = s.job_id
         LEFT JOIN gateway_instances i ON i.id = j.gateway_instance
       WHERE s.id ${this.database.dialect.oneOf(':ids', 'id')}`,
      { ids: JSON.stringify(ids.map((id) => ({ id }))) },
    ]);
    return rows.map((row) => fromRow(row));
  }

  /** Records the session's running op. Repeating the call for the same op is allowed. */
  async beginOp(hold: Hold, sessionId: string, opId: string, now: number): Promise<OpStart> {
    const values = { ...this.#guard(hold, now), session: sessionId, op: opId };
    const [begun, known] = await this.database.run(
      [
        `UPDATE runner_sessions SET op_id = :op, last_op_at = :now
         WHERE id = :session AND closed_at IS NULL AND (op_id IS NULL OR op_id = :op)
           AND EXISTS (SELECT 1 FROM runner_jobs WHERE ${GUARD} AND state IN ${HELD}) RETURNING op_id`,
        values,
      ],
      ['SELECT op_id FROM runner_sessions WHERE id = :session AND closed_at IS NULL', { session: sessionId }],
    );
    if (begun?.[0] !== undefined) return { kind: 'mine' };
    const other = opIdOf(known?.[0]);
    return other === undefined || other === opId ? { kind: 'gone' } : { kind: 'busy', opId: other };
  }

  /**
   * Records that an op has ended. Repeating this call is safe. Returns false if another op is running, or if this
   * connection no longer holds the session.
   */
  async endOp(hold: Hold, sessionId: string, opId: string, now: number): Promise<boolean> {
    const [rows] = await this.database.run([
      `UPDATE runner_sessions SET op_id = NULL, last_op_at = :now
       WHERE id = :session AND (closed_at IS NULL OR close_reason = 'closed') AND (op_id IS NULL OR op_id = :op)
         AND EXISTS (SELECT 1 FROM runner_jobs WHERE ${GUARD} AND state = 'Running') RETURNING id`,
      { ...this.#guard(hold, now), session: sessionId, op: opId },
    ]);
    return rows?.[0] !== undefined;
  }

  /** Closes a session after its `close` op has succeeded. The runner must then send `complete` by `completeDueAt`. */
  async close(hold: Hold, sessionId: string, now: number, completeDueAt: number): Promise<void> {
    const values = { ...this.#guard(hold, now), session: sessionId, due: completeDueAt };
    await this.database.run(
      [`UPDATE runner_jobs SET complete_due_at = :due WHERE state = 'Running' AND ${GUARD}`, values],
      [
        `UPDATE runner_sessions SET closed_at = :now, close_reason = 'closed', op_id = NULL
         WHERE id = :session AND closed_at IS NULL`,
        values,
      ],
    );
  }

  #guard({ jobId, epoch, link }: Hold, now: number) {
    return { job: jobId, epoch, link, instance: this.instance, now };
  }
}

function opIdOf(row: Row | undefined): string | undefined {
  return typeof row?.['op_id'] === 'string' ? row['op_id'] : undefined;
}
