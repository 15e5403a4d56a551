/**
 * Reads the queue and claims jobs from it, which assigns them to runners. At a gateway, a lane is the set of jobs with
 * the same routing conditions.
 *
 * A claim has two steps. First the gateway reads, without a lock, the first waiting jobs of the lanes that its runners
 * match, and chooses a runner for each. Then one transaction assigns all those jobs, and skips any that another gateway
 * has taken meanwhile.
 */
import type { Lane, WaitingJob } from '../core/routing.js';
import { moveOf } from '../core/transitions.js';
import type { Database, Row, Statement } from './database.js';
import { fromRow, HELD, laneFromRow, type Offered } from './rows.js';

/** The planned assignment of a job to a runner. `sessionId` is the id of the job's new session. */
export interface Share {
  readonly jobId: string;
  readonly runnerKey: string;
  readonly link: number;
  readonly sessionId: string;
  /** The job's lane when it was matched to the runner. The job is not assigned if its lane has changed since. */
  readonly lane?: string;
}

/** The extra time that an offer gets to transfer its spec over the slowest supported link: a second per full 100 kB. */
const SPEC_MS = 'CAST(octet_length(spec) AS BIGINT) / 100000 * 1000';

/** The current time and the deadlines for newly assigned jobs. Each job's {@link SPEC_MS} is added to the deadlines. */
export interface ClaimTimes {
  readonly now: number;
  readonly leaseEndsAt: number;
  readonly answerBy: number;
}

export class Queue {
  readonly #lanes = new Map<string, Lane>();

  constructor(
    private readonly database: Database,
    private readonly instance: string,
    private readonly slotsPerOrg: number,
  ) {}

  /** The known lanes, by id. A lane never changes. */
  get lanes(): ReadonlyMap<string, Lane> {
    return this.#lanes;
  }

  /** Makes sure that a lane and its organisation have rows. */
  async addLane(lane: Lane): Promise<void> {
    if (this.#lanes.has(lane.id)) return;
    await this.database.run(
      ['INSERT INTO organisations (id) VALUES (:orgId) ON CONFLICT (id) DO NOTHING', { orgId: lane.orgId }],
      [
        `INSERT INTO lanes VALUES (:id, :target, :orgId, :jobType, :runtimeImageDigest, :fontsetVersion, :needs)
         ON CONFLICT (id) DO NOTHING`,
        { ...lane, needs: lane.needs === undefined ? null : JSON.stringify(lane.needs) },
      ],
    );
    this.#lanes.set(lane.id, lane);
  }

  /**
   * Moves a job from the lane `from` to the lane `to`, which must have the same `target`. Returns false if the job has
   * ended, or is no longer in `from`.
   */
  async changeLane(jobId: string, from: string, to: string): Promise<boolean> {
    const [rows = []] = await this.database.run([
      'UPDATE runner_jobs SET lane = :to WHERE id = :jobId AND lane = :from AND finished_at IS NULL RETURNING id',
      { jobId, from, to },
    ]);
    return rows.length > 0;
  }

  async lane(id: string): Promise<Lane | undefined> {
    await this.#known([{ lane: id }]);
    return this.#lanes.get(id);
  }

  /** Returns the lanes that have waiting jobs. The query reads one index entry for each lane. */
  async waitingLanes(): Promise<Lane[]> {
    const next = (after: string): string =>
      `(SELECT lane FROM runner_jobs WHERE state = 'Queued' ${after} ORDER BY lane LIMIT 1)`;
    const [rows = []] = await this.database.run([
      `WITH RECURSIVE waiting (lane) AS (
         SELECT ${next('')} UNION ALL SELECT ${next('AND lane > waiting.lane')} FROM waiting WHERE lane IS NOT NULL)
       SELECT lane FROM waiting WHERE lane IS NOT NULL`,
    ]);
    return [...(await this.#known(rows)).keys()];
  }

  /** Returns the rows keyed by the lane that their `lane` column names. Lanes that are not cached yet are loaded. */
  async #known<T extends Row>(rows: readonly T[]): Promise<Map<Lane, T>> {
    const unknown = rows.map((row) => ({ id: String(row['lane']) })).filter(({ id }) => !this.#lanes.has(id));
    if (unknown.length > 0) {
      const [found = []] = await this.database.run([
        `SELECT * FROM lanes WHERE id ${this.database.dialect.oneOf(':ids', 'id')}`,
        { ids: JSON.stringify(unknown) },
      ]);
      for (const row of found) this.#lanes.set(String(row['id']), laneFromRow(row));
    }
    const lanes = new Map<Lane, T>();
    for (const row of rows) {
      const lane = this.#lanes.get(String(row['lane']));
      if (lane !== undefined) lanes.set(lane, row);
    }
    return lanes;
  }

  /**
   * Returns the first waiting jobs of these lanes, at most `count` of each. Jobs that allow larger outputs than
   * `maxOutputBytes` are left out. `room` is how many more jobs each organisation may run on pool workers.
   */
  async first(
    lanes: readonly Lane[],
    count: number,
    maxOutputBytes: number,
  ): Promise<{ readonly jobs: WaitingJob[]; readonly room: Map<string, number> }> {
    const orgs = [...new Set(lanes.filter((lane) => lane.target === 'CloudPool').map((lane) => lane.orgId))];
    const [room = [], ...jobs] = await this.database.run(
      [
        `SELECT id, coalesce(pool_slots, :slots) - (SELECT count(*) FROM runner_jobs
           WHERE org_id = organisations.id AND target = 'CloudPool' AND state IN ${HELD}) AS room
         FROM organisations WHERE id ${this.database.dialect.oneOf(':orgs', 'id')}`,
        { slots: this.slotsPerOrg, orgs: JSON.stringify(orgs.map((id) => ({ id }))) },
      ],
      ...lanes.map(
        (lane): Statement => [
          `SELECT id, lane, priority, seq, max_output_bytes FROM runner_jobs
           WHERE state = 'Queued' AND lane = :lane AND max_output_bytes <= :bytes ORDER BY priority DESC, seq LIMIT :count`,
          { lane: lane.id, bytes: maxOutputBytes, count },
        ],
      ),
    );
    return {
      jobs: jobs.flat().map((row) => fromRow(row)),
      room: new Map(room.map((row) => [String(row['id']), Number(row['room'])])),
    };
  }

  /**
   * Assigns the jobs that are still waiting, opens their sessions, and returns those jobs.
   *
   * To enforce each organisation's limit of pool slots, it locks the organisations and then counts their assigned jobs.
   * The lock needs its own statement: a count in the same statement would see the rows as they were before the lock was
   * granted, and admit too many jobs.
   */
  async claim(shares: readonly Share[], { now, leaseEndsAt, answerBy }: ClaimTimes): Promise<Offered[]> {
    const { rows, oneOf, skipLocked, lock } = this.database.dialect;
    const { to } = moveOf('claimed');
    const values = { shares: JSON.stringify(shares), now, instance: this.instance };
    const isShared = `id ${oneOf(':shares', 'jobId')}`;
    const [, claimed = [], opened = []] = await this.database.run(
      [
        `SELECT id FROM organisations WHERE id IN (
           SELECT org_id FROM runner_jobs WHERE target = 'CloudPool' AND ${isShared}) ORDER BY id ${lock}`,
        values,
      ],
      [
        `WITH free AS MATERIALIZED (
           SELECT j.id AS job, j.target AS place, j.org_id AS org, j.priority AS rank, j.seq AS age,
             value->>'runnerKey' AS runner, CAST(value->>'link' AS BIGINT) AS number, value->>'sessionId' AS session
           FROM runner_jobs j JOIN ${rows(':shares')} ON j.id = value->>'jobId'
           WHERE j.state = 'Queued' AND j.lane = coalesce(value->>'lane', j.lane) ${skipLocked}),
         counted AS (SELECT free.*, row_number() OVER (PARTITION BY place, org ORDER BY rank DESC, age) AS place_in_org
           FROM free),
         room AS MATERIALIZED (SELECT id, coalesce(pool_slots, :slots) - (SELECT count(*) FROM runner_jobs
             WHERE org_id = organisations.id AND target = 'CloudPool' AND state IN ${HELD}) AS slots
           FROM organisations WHERE id IN (SELECT org FROM free WHERE place = 'CloudPool')),
         allowed AS MATERIALIZED (SELECT counted.* FROM counted LEFT JOIN room ON room.id = org
           WHERE place <> 'CloudPool' OR place_in_org <= slots)
         UPDATE runner_jobs SET state = '${to}', lease_epoch = lease_epoch + 1,
           lease_expires_at = :ends + ${SPEC_MS}, answer_by = :answer + ${SPEC_MS},
           runner_key = runner, link = number, gateway_instance = :instance, session_id = session
         FROM allowed WHERE runner_jobs.id = job RETURNING ${OFFERED}`,
        { ...values, slots: this.slotsPerOrg, ends: leaseEndsAt, answer: answerBy },
      ],
      [
        `INSERT INTO runner_sessions (id, job_id, execution_id, opened_at, last_op_at)
         SELECT session_id, id, execution_id, :now, :now FROM runner_jobs
         WHERE ${isShared} AND session_id ${oneOf(':shares', 'sessionId')} AND is_one_shot = 0
         ON CONFLICT (execution_id) WHERE closed_at IS NULL DO NOTHING RETURNING id`,
        values,
      ],
      // Clear the session id of each job for which no session was opened. An execution may have only one open session,
      // so its second concurrent job runs without one.
      [
        `UPDATE runner_jobs SET session_id = NULL WHERE ${isShared} AND session_id IS NOT NULL
           AND NOT EXISTS (SELECT 1 FROM runner_sessions WHERE runner_sessions.id = runner_jobs.session_id)`,
        values,
      ],
    );
    const sessions = new Set(opened.map((row) => row['id']));
    return claimed.map((row) => {
      const job: Offered = fromRow(row);
      return sessions.has(job.sessionId) ? job : { ...job, sessionId: null };
    });
  }

  /** Counts the waiting and held jobs of each lane. The query uses their indexes, and reads no finished job. */
  async depth(): Promise<{ readonly lane: Lane; readonly waiting: number; readonly held: number }[]> {
    const [rows = []] = await this.database.run([
      `SELECT lane, sum(waiting) AS waiting, sum(held) AS held FROM (
         SELECT lane, count(*) AS waiting, 0 AS held FROM runner_jobs WHERE state = 'Queued' GROUP BY lane
         UNION ALL SELECT lane, 0, count(*) FROM runner_jobs WHERE state IN ${HELD} GROUP BY lane) AS counted
       GROUP BY lane`,
    ]);
    const lanes = [...(await this.#known(rows))];
    return lanes.map(([lane, row]) => ({ lane, waiting: Number(row['waiting']), held: Number(row['held']) }));
  }
}

/** The columns of {@link Offered}. */
const OFFERED = `id, execution_id, is_one_shot, job_type, org_id, timeout_sec, idle_timeout_sec, max_output_bytes, requires,
  spec, attempt, lease_epoch, lease_expires_at, answer_by, session_id, name`;
