/** The promises about jobs, leases, sessions and ops, after any history. The histories differ in every run. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Lane } from '../core/routing.js';
import { isTerminal, type JobEvent } from '../core/transitions.js';
import type { Database } from './database.js';
import { fromRow, type Hold, type Job } from './rows.js';
import { openSqlite } from './sqlite.js';
import { Store } from './store.js';

const START = Date.parse('2030-01-01T00:00:00Z');
const lane: Lane = {
  id: 'lane',
  target: 'CloudPool',
  orgId: 'org',
  jobType: 'video.compile',
  runtimeImageDigest: null,
  fontsetVersion: null,
};
const SLOTS_OF_ORG = 3;
const ENDS: readonly JobEvent[] = ['completedSucceeded', 'completedCancelled', 'failed', 'rejected'];

const small = fc.nat(3);
/** Counted from the latest one, which is most often still held. */
const hold = fc.oneof({ weight: 3, arbitrary: fc.nat(2) }, fc.nat(20));
const step = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constant('create' as const), execution: small, isOneShot: fc.boolean() }),
  },
  { weight: 5, arbitrary: fc.record({ do: fc.constant('claim' as const), runner: small }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('connect' as const), gateway: fc.nat(1), runner: small }) },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('accept' as const), hold }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('end' as const), hold, how: small }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('renew' as const), hold }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('op' as const), hold, isAnswer: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('cancel' as const), job: fc.nat(9) }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('pass' as const), ms: fc.constantFrom(1_000, 9_000, 30_000) }) },
);
type Step = typeof step extends fc.Arbitrary<infer One> ? One : never;

/** Two gateways on one database, and everything that runners ever held: also what is not theirs any more. */
class World {
  now = START;
  readonly holds: { readonly hold: Hold; readonly gateway: number }[] = [];
  readonly seen = new Set<string>();
  readonly #links = new Map<number, { readonly link: number; readonly gateway: number }>();
  #before = new Map<string, Job>();

  private constructor(
    readonly database: Database,
    private readonly gateways: readonly [Store, Store],
  ) {}

  static async create(): Promise<World> {
    const database = openSqlite(undefined);
    const gateways = [
      await Store.open(database, 'a', SLOTS_OF_ORG, START),
      await Store.open(database, 'b', SLOTS_OF_ORG, START),
    ] as const;
    await gateways[0].queue.addLane(lane);
    await gateways[1].queue.addLane(lane);
    return new World(database, gateways);
  }

  async take(one: Step, id: number): Promise<void> {
    const { now } = this;
    const [store] = this.gateways;
    const at = 'hold' in one ? this.holds.at(-1 - (one.hold % Math.max(1, this.holds.length))) : undefined;
    const holder = this.gateways[at?.gateway ?? 0] as Store;
    if (one.do === 'create') await store.jobs.create(newJob(id, one.execution, one.isOneShot, now));
    else if (one.do === 'pass') {
      this.now += one.ms;
      await store.jobs.passDeadlines(this.now);
      await store.jobs.reap(this.now, 10_000);
    } else if (one.do === 'cancel') {
      await store.jobs.cancel(`j-${one.job}`, { reason: 'user', why: 'cancelled', deadline: now + 10_000 }, now);
    } else if (one.do === 'connect') await this.#connect(one.runner, one.gateway);
    else if (one.do === 'claim') await this.#claim(one.runner);
    else if (at !== undefined) {
      const isChanged = await this.#write(one, holder, at.hold);
      const job = this.#before.get(at.hold.jobId);
      const isHolder =
        job?.leaseEpoch === at.hold.epoch &&
        job.link === at.hold.link &&
        job.gatewayInstance === holder.instance &&
        (job.leaseExpiresAt ?? 0) > now;
      expect(isChanged && !isHolder, 'somebody else changed a held job').toBe(false);
    }
  }

  /** What one holder, perhaps a former one, writes. Returns whether the database took it. */
  async #write(one: Step, { jobs, links, sessions }: Store, hold: Hold): Promise<boolean> {
    const { now } = this;
    const session = `s-${hold.jobId}-${hold.epoch}`;
    if (one.do === 'accept') return await jobs.accept(hold, now);
    if (one.do === 'end') return (await jobs.settle(hold, ENDS[one.how] as JobEvent, now)) !== undefined;
    if (one.do === 'renew') return (await links.renew([hold], now + 45_000, now)).size > 0;
    if (one.do !== 'op') return false;
    if (one.isAnswer) return await sessions.endOp(hold, session, 'op', now);
    return (await sessions.beginOp(hold, session, 'op', now)).kind === 'mine';
  }

  async #connect(runner: number, gateway: number): Promise<void> {
    const key = `pool:${runner}`;
    const listed = this.holds.map(({ hold }) => ({ jobId: hold.jobId, leaseEpoch: hold.epoch }));
    const identity = { key, runnerId: String(runner), kind: 'CloudPool', orgId: null } as const;
    const { link, resumed } = await (this.gateways[gateway] as Store).links.open(identity, '{}', listed, this.now);
    this.#links.set(runner, { link, gateway });
    for (const job of resumed) this.holds.push({ hold: { jobId: job.id, epoch: job.leaseEpoch, link }, gateway });
  }

  async #claim(runner: number): Promise<void> {
    if (!this.#links.has(runner)) await this.#connect(runner, runner % 2);
    const { link, gateway } = this.#links.get(runner) ?? { link: 0, gateway: 0 };
    const store = this.gateways[gateway] as Store;
    const { jobs } = await store.queue.first([lane], 5, 10);
    const shares = jobs.map((job) => ({
      jobId: job.id,
      runnerKey: `pool:${runner}`,
      link,
      sessionId: `s-${job.id}-${(this.#before.get(job.id)?.leaseEpoch ?? 0) + 1}`,
    }));
    const times = { now: this.now, leaseEndsAt: this.now + 45_000, answerBy: this.now + 10_000 };
    for (const job of await store.queue.claim(shares, times)) {
      this.holds.push({ hold: { jobId: job.id, epoch: job.leaseEpoch, link }, gateway });
    }
  }

  /** Everything that must be true now, and since the last look. */
  async check(): Promise<void> {
    const [rows = [], sessions = []] = await this.database.run(
      ['SELECT * FROM runner_jobs'],
      ['SELECT * FROM runner_sessions WHERE closed_at IS NULL'],
    );
    const jobs = new Map(rows.map((row) => [String(row['id']), fromRow<Job>(row)]));
    const held = [...jobs.values()].filter((job) => job.state === 'Assigned' || job.state === 'Running');
    expect(held.length, 'slots of the organisation').toBeLessThanOrEqual(SLOTS_OF_ORG);
    for (const job of held) {
      const lacks = [job.leaseExpiresAt, job.runnerKey, job.gatewayInstance, job.link].includes(null);
      expect(lacks, `${job.id} is held by somebody, for some time`).toBe(false);
    }
    for (const row of sessions) {
      const job = jobs.get(String(row['job_id']));
      const isServed = job !== undefined && job.sessionId === row['id'] && held.includes(job);
      expect(isServed, `the open session ${String(row['id'])} belongs to a held job`).toBe(true);
    }
    for (const [id, job] of jobs) {
      this.seen.add(job.state);
      const before = this.#before.get(id);
      if (before === undefined) continue;
      expect(job.leaseEpoch, 'an epoch never falls').toBeGreaterThanOrEqual(before.leaseEpoch);
      if (isTerminal(before.state)) expect(job, 'an ended job never changes').toEqual(before);
      const isNew = job.state === 'Assigned' && before.state !== 'Assigned';
      if (isNew) expect(job.leaseEpoch, 'a claim raises the epoch').toBe(before.leaseEpoch + 1);
    }
    this.#before = jobs;
  }
}

function newJob(id: number, execution: number, isOneShot: boolean, createdAt: number) {
  return {
    id: `j-${id}`,
    idempotencyKey: `k-${id}`,
    lane: lane.id,
    executionId: `e-${execution}`,
    stepId: 's',
    iteration: 0,
    purpose: 'p',
    jobType: lane.jobType,
    target: lane.target,
    orgId: lane.orgId,
    priority: id % 2,
    timeoutSec: 100,
    idleTimeoutSec: 60,
    maxOutputBytes: 1,
    isOneShot: isOneShot ? 1 : 0,
    maxAttempts: 2,
    createdAt,
    requires: '{}',
    spec: '{}',
  };
}

test('invariants hold after any events, even with stale runners and gateways [RB-JOB-01] [RB-FEN-01] [RB-SES-04]', async () => {
  const seen = new Set<string>();
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 10, maxLength: 60 }), async (steps) => {
      const world = await World.create();
      try {
        for (const [id, one] of steps.entries()) {
          await world.take(one, id);
          await world.check();
        }
        // In the end nobody holds a job for ever.
        for (let round = 0; round < 4; round += 1) await world.take({ do: 'pass', ms: 30_000 }, 0);
        await world.check();
        const [held] = await world.database.run(["SELECT id FROM runner_jobs WHERE state IN ('Assigned', 'Running')"]);
        expect(held).toEqual([]);
      } finally {
        for (const state of world.seen) seen.add(state);
        await world.database.close();
      }
    }),
    { numRuns: 200 },
  );
  expect([...seen].sort()).toEqual(['Assigned', 'Cancelled', 'Expired', 'Failed', 'Queued', 'Running', 'Succeeded']);
});
