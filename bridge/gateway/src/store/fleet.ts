/**
 * Reads the dashboard's data, and stores the operator's pauses of runners. The queries never scan the finished jobs:
 * they read only the latest failed ones, and those requested by id.
 */
import { DAY_MS } from '../core/limits.js';
import type { Lane } from '../core/routing.js';
import type { Database } from './database.js';
import {
  fromRow,
  HELD,
  type Job,
  LANE_NEEDS,
  LISTED_NAME,
  laneFromRow,
  NOT_HANDED_BACK,
  TIMED_OUT,
  withTask,
} from './rows.js';

/** Waiting and held jobs of one lane. `oldest` is the creation time of the job that has waited longest. */
export interface LaneRow extends Lane {
  readonly waiting: number;
  readonly held: number;
  readonly oldest: number | null;
}

/** A paired device that is not revoked, or a pool worker that is connected or has connected within the last day. */
export interface MachineRow {
  readonly runnerKey: string;
  /** The name that a paired computer gave itself. */
  readonly name: string | null;
  readonly orgId: string | null;
  /** JSON text, or null for a device that never connected. */
  readonly capabilities: string | null;
  readonly connectedAt: number | null;
  /** When a device's latest connection ended. Null if its gateway crashed, and so did not record that. */
  readonly seenAt: number | null;
  /** When the runner's gateway last reported that it is alive. */
  readonly gatewaySeenAt: number | null;
  readonly pausedAt: number | null;
  readonly sharedKeyAt?: number | null;
}

export type RevokedRow = Pick<MachineRow, 'runnerKey' | 'name' | 'orgId'> & { readonly revokedAt: number };

interface OfTask {
  readonly task?: string | null;
}

export type HeldRow = Pick<
  Job,
  'id' | 'name' | 'sender' | 'jobType' | 'orgId' | 'executionId' | 'state' | 'startedAt' | 'cancelDeadline' | 'progress'
> &
  OfTask & {
    readonly runnerKey: string;
    /** 1 if the lease is over, or the runner has connected again without the job. */
    readonly isLost?: number | null;
  };

export type FailedRow = Pick<
  Job,
  'id' | 'name' | 'sender' | 'jobType' | 'orgId' | 'executionId' | 'runnerKey' | 'finishedAt' | 'state' | 'failure'
> &
  OfTask;

export type NamedRow = Pick<Job, 'id' | 'name' | 'sender' | 'jobType' | 'orgId' | 'executionId'> & OfTask;

const MOST_MACHINES = 5_000;
const MOST_HELD = 5_000;
const MOST_FAILURES = 100;
const NEWEST_FIRST = `ORDER BY finished_at DESC LIMIT ${MOST_FAILURES}`;
/** Failed and timed-out jobs have an index each. */
const LATEST_FAILED = `${[`state IN ('Failed', 'Expired') AND ${NOT_HANDED_BACK}`, TIMED_OUT]
  .map(
    (condition, at) => `SELECT * FROM (SELECT id, ${LISTED_NAME} AS name, sender, job_type, org_id, execution_id,
      runner_key, finished_at, state, failure, ${LANE_NEEDS} FROM runner_jobs WHERE ${condition} ${NEWEST_FIRST}) AS kind_${at}`,
  )
  .join(' UNION ALL ')} ${NEWEST_FIRST}`;

export class FleetTable {
  constructor(private readonly database: Database) {}

  /** Reads the fleet's rows in one transaction. `jobs` lists further job ids, whose rows are returned as `named`. */
  async read(
    now: number,
    jobs: readonly string[] = [],
  ): Promise<{
    readonly lanes: LaneRow[];
    readonly machines: MachineRow[];
    readonly held: HeldRow[];
    readonly failed: FailedRow[];
    readonly named: NamedRow[];
    readonly revoked: RevokedRow[];
  }> {
    const [lanes = [], machines = [], held = [], failed = [], named = [], revoked = []] = await this.database.run(
      // Find each lane's oldest job by its lowest `seq`, because the index of queued jobs does not contain creation
      // times.
      [
        `SELECT lanes.*, waiting, held, runner_jobs.created_at AS oldest FROM (
           SELECT lane, sum(waiting) AS waiting, sum(held) AS held, max(first) AS first FROM (
             SELECT lane, count(*) AS waiting, 0 AS held, min(seq) AS first
               FROM runner_jobs WHERE state = 'Queued' GROUP BY lane
             UNION ALL
             SELECT lane, 0, count(*), NULL FROM runner_jobs WHERE state IN ${HELD} GROUP BY lane) AS both_kinds
           GROUP BY lane) AS counted
           JOIN lanes ON lanes.id = counted.lane LEFT JOIN runner_jobs ON runner_jobs.seq = counted.first`,
      ],
      [
        `SELECT known.runner_key, d.name, d.org_id, l.capabilities, l.connected_at, i.seen_at AS gateway_seen_at,
           CASE WHEN l.gateway_instance IS NULL THEN d.seen_at END AS seen_at, p.paused_at, l.shared_key_at
         FROM (SELECT runner_key, CASE WHEN runner_key LIKE 'device:%' THEN substr(runner_key, 8) END AS device
             FROM runner_links WHERE gateway_instance IS NOT NULL OR connected_at > :day
           UNION SELECT 'device:' || device_id, device_id FROM runner_devices WHERE revoked_at IS NULL) AS known
           LEFT JOIN runner_links l ON l.runner_key = known.runner_key
           LEFT JOIN runner_devices d ON d.device_id = known.device
           LEFT JOIN gateway_instances i ON i.id = l.gateway_instance
           LEFT JOIN runner_pauses p ON p.runner_key = known.runner_key
         WHERE d.revoked_at IS NULL ORDER BY known.runner_key LIMIT ${MOST_MACHINES}`,
        { day: now - DAY_MS },
      ],
      // With `seq + 0` no index can serve the sort, so the database finds the few held jobs first instead of reading
      // all jobs in order.
      [
        `SELECT id, ${LISTED_NAME} AS name, sender, job_type, org_id, execution_id, runner_key, state, started_at, cancel_deadline, progress,
           ${LANE_NEEDS}, CASE WHEN lease_expires_at <= :now
             OR link < (SELECT link FROM runner_links l WHERE l.runner_key = runner_jobs.runner_key) THEN 1 END AS is_lost
         FROM runner_jobs WHERE state IN ${HELD} ORDER BY seq + 0 LIMIT ${MOST_HELD}`,
        { now },
      ],
      [LATEST_FAILED],
      [
        `SELECT id, ${LISTED_NAME} AS name, sender, job_type, org_id, execution_id, ${LANE_NEEDS} FROM runner_jobs
         WHERE id IN (SELECT value->>'id' FROM ${this.database.dialect.rows(':jobs')})`,
        { jobs: JSON.stringify(jobs.map((id) => ({ id }))) },
      ],
      [
        `SELECT 'device:' || device_id AS runner_key, name, org_id, revoked_at FROM runner_devices
         WHERE revoked_at IS NOT NULL ORDER BY revoked_at DESC LIMIT ${MOST_MACHINES}`,
      ],
    );
    return {
      lanes: lanes.map((row) => {
        const lane: LaneRow = laneFromRow(row);
        return { ...lane, waiting: Number(lane.waiting), held: Number(lane.held) };
      }),
      machines: machines.map((row) => fromRow(row)),
      held: held.map((row) => withTask(row)),
      failed: failed.map((row) => withTask(row)),
      named: named.map((row) => withTask(row)),
      revoked: revoked.map((row) => fromRow(row)),
    };
  }

  /** Lists the other gateways that were seen after `since` and have an address. */
  async others(instance: string, since: number): Promise<{ instance: string; address: string }[]> {
    const [rows = []] = await this.database.run([
      'SELECT id AS instance, address FROM gateway_instances WHERE id <> :instance AND seen_at > :since AND address IS NOT NULL',
      { instance, since },
    ]);
    return rows.map((row) => fromRow(row));
  }

  /** Pauses a runner, or resumes it if `pausedAt` is null. Returns false if the runner is unknown. */
  async pause(runnerKey: string, pausedAt: number | null): Promise<boolean> {
    const known = `SELECT runner_key FROM runner_links WHERE runner_key = :runner
      UNION SELECT 'device:' || device_id FROM runner_devices WHERE 'device:' || device_id = :runner`;
    const values = { runner: runnerKey };
    const [rows = []] = await this.database.run(
      [known, values],
      pausedAt === null
        ? ['DELETE FROM runner_pauses WHERE runner_key = :runner', values]
        : [
            `INSERT INTO runner_pauses SELECT runner_key, :at FROM (${known}) AS known WHERE TRUE
             ON CONFLICT (runner_key) DO NOTHING`,
            { ...values, at: pausedAt },
          ],
    );
    return rows.length > 0;
  }

  /** Returns the keys of the runners that the operator has paused. */
  async paused(): Promise<Set<string>> {
    const [rows = []] = await this.database.run(['SELECT runner_key FROM runner_pauses']);
    return new Set(rows.map((row) => String(row['runner_key'])));
  }
}
