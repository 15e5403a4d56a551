import { join } from 'node:path';
import { PostgresServer, requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { Lane, RunnerIdentity } from '../core/routing.js';
import type { Database } from './database.js';
import { openPostgres } from './postgres.js';
import type { Hold, Job, NewJob, Offered } from './rows.js';
import { openSqlite } from './sqlite.js';
import { Store } from './store.js';

const NOW = Date.parse('2030-01-01T00:00:00Z');
const LEASE = { now: NOW, leaseEndsAt: NOW + 45_000, answerBy: NOW + 10_000 };
const lane: Lane = {
  id: 'lane-1',
  target: 'CloudPool',
  orgId: 'org-1',
  jobType: 'video.compile',
  runtimeImageDigest: null,
  fontsetVersion: null,
};

const scope = new Scope();
const server = new Scope();
let postgres: PostgresServer | undefined;
beforeAll(async () => {
  if (requires('postgres')) postgres = await PostgresServer.run(server);
});
afterEach(() => scope.close());
afterAll(() => server.close());

let jobs = 0;
function newJob(over: Partial<NewJob> = {}): NewJob {
  jobs += 1;
  return {
    id: `job-${jobs}`,
    idempotencyKey: `key-${jobs}`,
    lane: lane.id,
    executionId: `execution-${jobs}`,
    stepId: 's',
    iteration: 0,
    purpose: 'p',
    jobType: lane.jobType,
    target: lane.target,
    orgId: lane.orgId,
    priority: 0,
    timeoutSec: 600,
    idleTimeoutSec: 300,
    maxOutputBytes: 1_000,
    isOneShot: 0,
    maxAttempts: 2,
    createdAt: NOW,
    requires: '{}',
    spec: '{"big":1180591620717411303424}',
    ...over,
  };
}

function worker(name: string): RunnerIdentity {
  return { key: `pool:${name}`, runnerId: name, kind: 'CloudPool', orgId: null };
}

const databases: readonly (readonly [string, () => Promise<() => Database>])[] = [
  [
    'SQLite',
    async () => {
      const file = join(await scope.tempDir('store'), 'gateway.sqlite');
      return () => openSqlite(file);
    },
  ],
  [
    'PostgreSQL',
    async () => {
      const url = await (postgres as PostgresServer).database();
      return () => openPostgres(url);
    },
  ],
];

describe.each(databases)('%s', (name, prepare) => {
  const its = test.runIf(name !== 'PostgreSQL' || requires('postgres'));

  /** Stores of several gateways on one database. */
  async function gateways(count: number, slotsPerOrg = 100): Promise<Store[]> {
    const open = await prepare();
    return await Promise.all(
      Array.from({ length: count }, async (_, at) => {
        const database = open();
        scope.defer('database', () => database.close());
        return await Store.open(database, `gateway-${at}`, slotsPerOrg, NOW);
      }),
    );
  }

  /** A store with a lane. */
  async function gateway(): Promise<Store> {
    const [store] = await gateways(1);
    await (store as Store).queue.addLane(lane);
    return store as Store;
  }

  async function claim(store: Store, runner: RunnerIdentity, link: number, ids: readonly string[]): Promise<Offered[]> {
    const shares = ids.map((jobId) => ({
      jobId,
      runnerKey: runner.key,
      link,
      sessionId: `session-of-${jobId}-${link}`,
    }));
    return await store.queue.claim(shares, LEASE);
  }

  /** A running job with its runner's connection. */
  async function running(
    store: Store,
    over: Partial<NewJob> = {},
  ): Promise<{ hold: Hold; runner: RunnerIdentity; job: Job }> {
    const { job } = await store.jobs.create(newJob(over));
    const runner = worker(`w-${job.id}`);
    const { link } = await store.links.open(runner, '{}', [], NOW);
    const [claimed] = await claim(store, runner, link, [job.id]);
    const hold = { jobId: job.id, epoch: Number(claimed?.leaseEpoch), link };
    expect(await store.jobs.accept(hold, NOW)).toBe(true);
    return { hold, runner, job: (await store.jobs.read(job.id)) as Job };
  }

  its('several gateways start at once on an empty database and share one key', async () => {
    const stores = await gateways(4);
    const keys = new Set(stores.map((store) => Buffer.from(store.tokenKey).toString('hex')));
    expect([...keys].map((key) => key.length)).toEqual([64]);
  });

  its('one key makes one job, from whichever gateway it comes', async () => {
    const [one, other] = (await gateways(2)) as [Store, Store];
    await one.queue.addLane(lane);
    const wanted = newJob();
    const made = await Promise.all(
      [one, other, one, other].map((store) => store.jobs.create({ ...wanted, id: `${wanted.id}-${Math.random()}` })),
    );
    expect(made.filter(({ created }) => created)).toHaveLength(1);
    const { job } = made[0] as { job: Job };
    expect(made.map((each) => each.job)).toEqual(made.map(() => job));
    expect(await other.jobs.read(job.id)).toEqual(job);
    expect(job).toMatchObject({ state: 'Queued', spec: wanted.spec, iteration: 0, leaseExpiresAt: null });
  });

  its('the waiting jobs of a lane come by priority, then by age; too large ones are left out', async () => {
    const store = await gateway();
    const other = { ...lane, id: 'lane-2', jobType: 'video.analyze.extract' };
    await store.queue.addLane(other);
    const ids = [];
    for (const over of [{}, { priority: 5 }, { maxOutputBytes: 9_000 }, { lane: other.id }, {}]) {
      ids.push((await store.jobs.create(newJob(over))).job.id);
    }
    expect((await store.queue.waitingLanes()).map((one) => one.id).sort()).toEqual(['lane-1', 'lane-2']);
    const { jobs: first, room } = await store.queue.first([lane], 2, 5_000);
    expect(first.map((job) => job.id)).toEqual([ids[1], ids[0]]);
    expect([...room]).toEqual([['org-1', 100]]);
    expect((await store.queue.depth()).map((one) => [one.lane.id, one.waiting, one.held]).sort()).toEqual([
      ['lane-1', 4, 0],
      ['lane-2', 1, 0],
    ]);
  });

  its('a job that moves to another target escapes a claim for its old lane, and a claimed job stays', async () => {
    const store = await gateway();
    const other = { ...lane, id: 'other-lane', target: 'OrgRunner' } as const;
    await store.queue.addLane(other);
    const { job } = await store.jobs.create(newJob());
    expect(await store.jobs.retarget(job.id, other)).toMatchObject({ target: 'OrgRunner', lane: other.id });
    const share = { jobId: job.id, runnerKey: 'pool:w', link: 1, sessionId: 's' };
    expect(await store.queue.claim([{ ...share, lane: lane.id }], LEASE)).toEqual([]);
    expect(await store.queue.claim([{ ...share, lane: other.id }], LEASE)).toHaveLength(1);
    expect(await store.jobs.retarget(job.id, lane)).toMatchObject({ state: 'Assigned', target: 'OrgRunner' });
  });

  its('no job is claimed twice, and no organisation gets more than its slots, by many claims at once', async () => {
    const stores = await gateways(4, 5);
    const [store] = stores as [Store];
    await store.queue.addLane(lane);
    const ids: string[] = [];
    for (let count = 0; count < 20; count += 1) {
      ids.push((await store.jobs.create(newJob())).job.id);
    }
    const claims = stores.flatMap((one, at) =>
      [0, 5, 10].map((from) => claim(one, worker(`w-${at}`), 1, ids.slice(from, from + 10))),
    );
    const got = (await Promise.all(claims)).flat().map((job) => job.id);
    expect(got).toHaveLength(5);
    expect(new Set(got).size).toBe(5);
  });

  its(
    'a claim raises the epoch, opens one session for each execution, and leaves a second job without one',
    async () => {
      const store = await gateway();
      const [first, second] = [newJob({ executionId: 'e' }), newJob({ executionId: 'e' })];
      for (const job of [first, second]) await store.jobs.create(job);
      const claimed = await claim(store, worker('w'), 1, [first.id, second.id]);
      expect(claimed.map((job) => [job.leaseEpoch, job.answerBy, job.leaseExpiresAt])).toEqual(
        Array.from({ length: 2 }, () => [1, LEASE.answerBy, LEASE.leaseEndsAt]),
      );
      expect(claimed.filter((job) => job.sessionId !== null)).toHaveLength(1);
      const stored = await Promise.all([first, second].map((job) => store.jobs.read(job.id)));
      expect(stored.map((job) => job?.state)).toEqual(['Assigned', 'Assigned']);
      expect(stored.map((job) => job?.sessionId).sort()).toEqual(claimed.map((job) => job.sessionId).sort());
    },
  );

  its(
    'only the holder settles: not with another epoch, an older connection, from another gateway, or after the lease',
    async () => {
      const [store, other] = (await gateways(2)) as [Store, Store];
      await store.queue.addLane(lane);
      const { hold } = await running(store);
      const settle = (by: Store, over: Partial<Hold>, now = NOW) =>
        by.jobs.settle({ ...hold, ...over }, 'completedSucceeded', now);
      expect(await settle(store, { epoch: 2 })).toBeUndefined();
      expect(await settle(store, { link: hold.link + 1 })).toBeUndefined();
      expect(await settle(other, {})).toBeUndefined();
      expect(await settle(store, {}, LEASE.leaseEndsAt)).toBeUndefined();
      const result = '{"frames":3}';
      expect(await store.jobs.settle(hold, 'completedSucceeded', NOW, { result })).toMatchObject({
        state: 'Succeeded',
      });
      expect(await settle(store, {})).toBeUndefined();
      expect(await store.jobs.read(hold.jobId)).toMatchObject({ state: 'Succeeded', result, finishedAt: NOW });
      const [route] = await store.sessions.routes([`session-of-${hold.jobId}-${hold.link}`]);
      expect(route).toMatchObject({ closeReason: 'completed', closedAt: NOW });
    },
  );

  its(
    'a runner that comes back elsewhere takes its jobs along, and the gateway it left changes nothing more',
    async () => {
      const [left, next] = (await gateways(2)) as [Store, Store];
      await left.queue.addLane(lane);
      await next.duties.seen('http://next', NOW);
      const { hold, runner } = await running(left);
      const wrongEpoch = await next.links.open(runner, '{}', [{ jobId: hold.jobId, leaseEpoch: 2 }], NOW);
      expect(wrongEpoch.resumed).toEqual([]);
      const { link, resumed } = await next.links.open(runner, '{}', [{ jobId: hold.jobId, leaseEpoch: 1 }], NOW);
      expect(link).toBe(hold.link + 2);
      const session = `session-of-${hold.jobId}-${hold.link}`;
      expect(resumed).toMatchObject([{ id: hold.jobId, sessionId: session, cancelReason: null }]);
      expect(await left.links.renew([hold], NOW + 60_000, NOW)).toEqual(new Set());
      expect(await left.jobs.settle(hold, 'failed', NOW)).toBeUndefined();
      expect(await next.links.renew([{ ...hold, link }], NOW + 60_000, NOW)).toEqual(new Set([hold.jobId]));
      const [route] = await left.sessions.routes([session]);
      expect(route).toMatchObject({ gatewayInstance: 'gateway-1', address: 'http://next', closedAt: null });
      expect(await next.links.outdated([{ key: runner.key, link }])).toEqual([]);
      expect(await left.links.outdated([{ key: runner.key, link: hold.link }])).toEqual([
        { runnerKey: runner.key, link, revokedAt: null, disabledAt: null },
      ]);
      await left.links.closed(runner.key, hold.link, NOW);
      expect(await next.jobs.settle({ ...hold, link }, 'failed', NOW, { failure: '{}' })).toMatchObject({
        state: 'Failed',
      });
    },
  );

  its('a holder of an earlier lease changes nothing, even on the same connection', async () => {
    const store = await gateway();
    const { job } = await store.jobs.create(newJob());
    const offer = (sessionId: string) =>
      store.queue.claim([{ jobId: job.id, runnerKey: 'pool:w', link: 1, sessionId }], LEASE);
    await offer('first');
    await store.jobs.passDeadlines(LEASE.answerBy);
    await offer('second');
    const [old, current] = [1, 2].map((epoch) => ({ jobId: job.id, epoch, link: 1 }));
    expect(await store.jobs.accept(old, NOW)).toBe(false);
    expect(await store.jobs.accept(current, NOW)).toBe(true);
    const before = await store.jobs.read(job.id);
    expect(await store.jobs.accept(old, NOW)).toBe(false);
    expect(await store.links.renew([old], NOW + 60_000, NOW)).toEqual(new Set());
    expect(await store.sessions.beginOp(old, 'second', 'op', NOW)).toEqual({ kind: 'gone' });
    expect(await store.sessions.beginOp(current, 'second', 'op', NOW)).toEqual({ kind: 'mine' });
    expect(await store.sessions.endOp(old, 'second', 'op', NOW)).toBe(false);
    expect(await store.jobs.settle(old, 'completedSucceeded', NOW)).toBeUndefined();
    expect((await store.links.open(worker('w'), '{}', [{ jobId: job.id, leaseEpoch: 1 }], NOW)).resumed).toEqual([]);
    expect(await store.jobs.read(job.id)).toEqual(before);
  });

  its('a timer for the old end of a renewed lease expires nothing', async () => {
    const store = await gateway();
    const { hold, job } = await running(store, { isOneShot: 1 });
    await store.links.renew([hold], LEASE.leaseEndsAt + 1, NOW);
    expect(await store.jobs.expire(job.id, LEASE.leaseEndsAt)).toEqual([]);
    expect(await store.jobs.expire(job.id, LEASE.leaseEndsAt + 1)).toMatchObject([{ state: 'Queued' }]);
  });

  its('a cancelled one-shot job is not queued again when its lease ends', async () => {
    const store = await gateway();
    const { job } = await running(store, { isOneShot: 1 });
    await store.jobs.cancel(job.id, { reason: 'user', why: 'cancelled', deadline: NOW + 60_000 }, NOW);
    expect(await store.jobs.expire(job.id, LEASE.leaseEndsAt)).toMatchObject([{ state: 'Cancelled' }]);
  });

  its('a hello from before the latest connection changes nothing, whichever clock is ahead', async () => {
    const [stalled, next] = (await gateways(2)) as [Store, Store];
    await stalled.queue.addLane(lane);
    expect(await stalled.links.latest('pool:unknown')).toBe(0);
    for (const skewMs of [-5_000, 0, 5_000]) {
      const { hold, runner } = await running(stalled);
      const listed = [{ jobId: hold.jobId, leaseEpoch: hold.epoch }];
      const seen = await stalled.links.latest(runner.key);
      const { link } = await next.links.open(runner, '{}', listed, NOW + skewMs, undefined, seen);
      expect(link).toBe(hold.link + 1);
      for (const replaces of [seen, 0]) {
        const stale = await stalled.links.open(runner, '{}', listed, NOW, undefined, replaces);
        expect(stale).toEqual({ link: 0, resumed: [] });
      }
      expect(await next.links.outdated([{ key: runner.key, link }])).toEqual([]);
      expect(await next.jobs.read(hold.jobId)).toMatchObject({ gatewayInstance: 'gateway-1', link });
    }
  });

  its('leases are renewed together; one that ended stays ended, unless the database was away', async () => {
    const store = await gateway();
    const held = [await running(store), await running(store), await running(store)].map(({ hold }) => hold);
    const late = LEASE.leaseEndsAt + 15_000;
    const stranger = { jobId: 'nobody', epoch: 1, link: 1 };
    const progress = '{"percent":7}';
    const renewed = await store.links.renew(
      [{ ...(held[0] as Hold), progress }, ...held.slice(1), stranger],
      late,
      NOW,
    );
    expect(renewed).toEqual(new Set(held.map((hold) => hold.jobId)));
    expect(await store.jobs.read(held[0]?.jobId ?? '')).toMatchObject({ leaseExpiresAt: late, progress });
    expect(await store.links.renew(held, late + 45_000, late)).toEqual(new Set());
    expect((await store.links.renew(held, late + 45_000, late - 1)).size).toBe(3);
  });

  its('an op begins once, may begin again, and keeps others out, also for a gateway that starts anew', async () => {
    const store = await gateway();
    const { hold, job } = await running(store);
    const session = String(job.sessionId);
    const begin = (opId: string, over: Partial<Hold> = {}) =>
      store.sessions.beginOp({ ...hold, ...over }, session, opId, NOW);
    expect(await begin('a')).toEqual({ kind: 'mine' });
    expect(await begin('a')).toEqual({ kind: 'mine' });
    expect(await begin('b')).toEqual({ kind: 'busy', opId: 'a' });
    expect(await begin('a', { link: 9 })).toEqual({ kind: 'gone' });
    expect(await store.sessions.endOp(hold, session, 'b', NOW)).toBe(false);
    expect(await store.sessions.endOp(hold, session, 'a', NOW)).toBe(true);
    expect(await begin('b')).toEqual({ kind: 'mine' });
    await store.sessions.close(hold, session, NOW, NOW + 10_000);
    expect(await begin('c')).toEqual({ kind: 'gone' });
    expect(await store.jobs.passDeadlines(NOW + 10_000)).toMatchObject([{ id: hold.jobId, state: 'Succeeded' }]);
    expect(await store.sessions.routes([session, 'unknown'])).toMatchObject([
      { closeReason: 'closed', state: 'Succeeded' },
    ]);
  });

  its('an offer that nobody answers returns to the queue, and the next runner gets a session', async () => {
    const store = await gateway();
    const { job } = await store.jobs.create(newJob());
    await claim(store, worker('w'), 1, [job.id]);
    expect(await store.jobs.passDeadlines(LEASE.answerBy - 1)).toEqual([]);
    expect(await store.jobs.passDeadlines(LEASE.answerBy)).toMatchObject([
      { id: job.id, state: 'Queued', sessionId: null },
    ]);
    const [again] = await claim(store, worker('x'), 2, [job.id]);
    expect(again).toMatchObject({ leaseEpoch: 2, attempt: 0 });
    expect(again?.sessionId).not.toBeNull();
  });

  its('a cancel ends a waiting job at once and a held one at the answer of its runner', async () => {
    const store = await gateway();
    const cause = { reason: 'user', why: 'cancelled', deadline: NOW + 10_000 } as const;
    const waiting = (await store.jobs.create(newJob())).job;
    expect(await store.jobs.cancel(waiting.id, cause, NOW)).toMatchObject({ state: 'Cancelled', finishedAt: NOW });
    expect(await store.jobs.cancel('nobody', cause, NOW)).toBeUndefined();
    const { hold, job } = await running(store);
    expect(await store.jobs.cancel(job.id, cause, NOW)).toMatchObject({ state: 'Running', cancelReason: 'user' });
    expect(await store.jobs.cancelledHere()).toEqual([
      { id: job.id, cancelReason: 'user', cancelDeadline: NOW + 10_000 },
    ]);
    expect(await store.sessions.routes([String(job.sessionId)])).toMatchObject([{ closeReason: 'cancelled' }]);
    expect(await store.jobs.settle(hold, 'completedSucceeded', NOW)).toMatchObject({ state: 'Cancelled' });
    const slow = await running(store);
    await store.jobs.cancel(slow.job.id, cause, NOW);
    expect(await store.jobs.passDeadlines(NOW + 10_000)).toMatchObject([{ id: slow.job.id, state: 'Cancelled' }]);
  });

  its(
    'the reaper ends lost sessions, tries one-shot jobs again, and cancels old, idle and orphaned work [RB-SES-02] [RB-SES-03] [RB-REA-03]',
    async () => {
      const store = await gateway();
      const session = await running(store);
      const shot = await running(store, { isOneShot: 1 });
      const last = await running(store, { isOneShot: 1, maxAttempts: 1 });
      const states = Object.fromEntries(
        (await store.jobs.reap(LEASE.leaseEndsAt, 10_000)).map((job) => [job.id, job.state]),
      );
      expect(states).toEqual({ [session.job.id]: 'Expired', [shot.job.id]: 'Queued', [last.job.id]: 'Failed' });
      expect(await store.jobs.read(session.job.id)).toMatchObject({ failure: expect.stringContaining('session_lost') });
      expect(shot.job.sessionId).toBeNull();

      const old = await running(store, { timeoutSec: 20 });
      const idle = await running(store, { idleTimeoutSec: 20 });
      const busy = await running(store, { idleTimeoutSec: 20 });
      const orphan = await running(store);
      await store.sessions.beginOp(busy.hold, String(busy.job.sessionId), 'op', NOW);
      await store.jobs.endExecution(orphan.job.executionId, NOW);
      await store.jobs.reap(NOW + 20_000, 10_000);
      const whys = await Promise.all(
        [old, idle, busy, orphan].map(async ({ job }) => (await store.jobs.read(job.id))?.cancelWhy),
      );
      expect(whys).toEqual(['session_timeout', 'idle_timeout', null, 'execution_ended']);
    },
  );

  its('only its own runner resumes a job, while the lease runs, and that costs no attempt', async () => {
    const store = await gateway();
    const { hold, runner } = await running(store);
    const resume = async (by: RunnerIdentity, now: number) =>
      (await store.links.open(by, '{}', [{ jobId: hold.jobId, leaseEpoch: hold.epoch }], now)).resumed.length;
    expect(await resume(worker('stranger'), NOW)).toBe(0);
    expect(await resume(runner, LEASE.leaseEndsAt - 1)).toBe(1);
    expect(await resume(runner, LEASE.leaseEndsAt)).toBe(0);
    expect(await store.jobs.read(hold.jobId)).toMatchObject({ attempt: 1, startedAt: NOW, runnerKey: runner.key });
  });

  its('the end of an older connection leaves the newer one connected', async () => {
    const store = await gateway();
    await store.duties.seen(null, NOW);
    await store.links.putDevice({ deviceId: 'd', orgId: 'org-1', publicKey: 'k' }, NOW);
    const { link } = await store.links.open({ ...worker('d'), key: 'device:d' }, '{}', [], NOW);
    await store.links.open({ ...worker('d'), key: 'device:d' }, '{}', [], NOW);
    await store.links.closed('device:d', link, NOW);
    expect(await store.devices.list(NOW)).toMatchObject([{ isConnected: true }]);
    await store.links.closed('device:d', link + 1, NOW);
    expect(await store.devices.list(NOW)).toMatchObject([{ isConnected: false }]);
  });

  its('a job is abandoned when its last keepalive is old enough, and silence during an outage is free', async () => {
    const store = await gateway();
    const { job } = await store.jobs.create(newJob({ abandonAfterSec: 60 }));
    await store.jobs.create(newJob());
    expect(await store.jobs.keepAlive([job.id, 'nobody'], NOW + 30_000)).toEqual(new Set([job.id]));
    expect(await store.jobs.abandon(NOW + 89_999, NOW, 10_000)).toEqual([]);
    expect(await store.jobs.abandon(NOW + 90_000, NOW + 30_001, 10_000)).toEqual([]);
    expect(await store.jobs.abandon(NOW + 90_000, NOW + 30_000, 10_000)).toMatchObject([{ id: job.id }]);
    expect(await store.jobs.keepAlive([job.id], NOW + 90_000)).toEqual(new Set());
  });

  its('a session is idle from the end of its last op', async () => {
    const store = await gateway();
    const { hold, job } = await running(store, { idleTimeoutSec: 20 });
    await store.sessions.beginOp(hold, String(job.sessionId), 'op', NOW);
    await store.sessions.endOp(hold, String(job.sessionId), 'op', NOW + 15_000);
    const whyAt = (now: number) => store.jobs.reap(now, 10_000).then(() => store.jobs.read(job.id));
    expect(await whyAt(NOW + 34_999)).toMatchObject({ cancelWhy: null });
    expect(await whyAt(NOW + 35_000)).toMatchObject({ cancelWhy: 'idle_timeout' });
  });

  its('a second cancel keeps the reason and the deadline of the first', async () => {
    const store = await gateway();
    const { job } = await running(store);
    await store.jobs.cancel(job.id, { reason: 'user', why: 'cancelled', deadline: NOW + 10_000 }, NOW);
    const again = await store.jobs.cancel(job.id, { reason: 'revoked', why: 'revoked', deadline: NOW + 20_000 }, NOW);
    expect(again).toMatchObject({ cancelReason: 'user', cancelDeadline: NOW + 10_000 });
  });

  its('a nonce stays used for its whole time, and is removed afterwards', async () => {
    const store = await gateway();
    await store.links.putDevice({ deviceId: 'd', orgId: 'org-1', publicKey: 'k' }, NOW);
    await store.links.useNonce('d', 'n', NOW);
    await store.duties.tidy(NOW + 300_000, 300_000);
    expect(await store.links.useNonce('d', 'n', NOW + 300_000)).toBe(false);
    await store.duties.tidy(NOW + 300_001, 300_000);
    expect(await store.links.isNewNonce('d', 'n')).toBe(true);
  });

  its('a login to the page ends at its time or its logout, and the database lacks its key', async () => {
    const { pageSessions, database } = await gateway();
    for (const key of ['key-a', 'key-b']) await pageSessions.begin(key, NOW + 10, NOW);
    expect(JSON.stringify(await database.run(['SELECT * FROM page_sessions']))).not.toContain('key-a');
    expect([await pageSessions.isOpen('key-a', NOW + 9), await pageSessions.isOpen('key-a', NOW + 10)]).toEqual([
      true,
      false,
    ]);
    await pageSessions.end('key-a', NOW);
    expect([await pageSessions.isOpen('key-a', NOW), await pageSessions.isOpen('key-b', NOW)]).toEqual([false, true]);
  });

  its('revoking a runner ends only its own jobs, and a late failure report changes no ended job', async () => {
    const store = await gateway();
    const [lost, other] = [await running(store), await running(store)];
    await store.jobs.expireAllOf(lost.runner.key, NOW);
    expect(await store.jobs.read(other.job.id)).toMatchObject({ state: 'Running' });
    const ended = await store.jobs.read(lost.job.id);
    expect(ended).toMatchObject({ finishedAt: NOW });
    const cause = { reason: 'execution_ended', why: 'late', deadline: NOW + 5 } as const;
    const failure = { op: 'o', code: 'late', fault: 'host', message: 'm', log: null } as const;
    expect(await store.jobs.cancel(lost.job.id, cause, NOW + 1, failure)).toEqual(ended);
    await store.failures.add({ ...other.hold, epoch: other.hold.epoch - 1 }, failure, NOW);
    expect(await store.failures.strikes()).toEqual([]);
  });

  its('devices, nonces and organisations', async () => {
    const store = await gateway();
    const device = { deviceId: 'd', orgId: 'org-9', publicKey: 'k' };
    await store.links.putDevice(device, NOW);
    expect(await store.links.device('d')).toEqual({ ...device, revokedAt: null, disabledAt: null });
    const used = await Promise.all([1, 2, 3].map(() => store.links.useNonce('d', 'n', NOW)));
    expect(used.filter(Boolean)).toHaveLength(1);
    await store.links.setDisabled('org-9', NOW);
    expect(await store.links.device('d')).toMatchObject({ disabledAt: NOW });
    expect(await store.devices.revoke('d', NOW)).toBe(true);
    expect(await store.devices.revoke('nobody', NOW)).toBe(false);
    expect(await store.links.useNonce('d', 'm', NOW)).toBe(false);
  });

  its('one gateway at a time has a duty, and another one takes it over', async () => {
    const [one, other] = (await gateways(2)) as [Store, Store];
    expect(await one.duties.take('reaper', NOW + 20_000, NOW)).toBe(0);
    expect(await other.duties.take('reaper', NOW + 20_000, NOW)).toBe(undefined);
    expect(await one.duties.take('reaper', NOW + 30_000, NOW + 10_000)).toBe(0);
    expect(await other.duties.take('reaper', NOW + 60_000, NOW + 35_000)).toBe(5_000);
  });

  its('an ended job is forgotten after its time, with its session; a waiting one never', async () => {
    const store = await gateway();
    const [old, recent] = [await running(store), await running(store)];
    const waiting = (await store.jobs.create(newJob())).job;
    await store.jobs.settle(old.hold, 'completedSucceeded', NOW + 1);
    await store.jobs.settle(recent.hold, 'completedSucceeded', NOW + 3);
    expect(await store.duties.removeEnded(NOW + 2)).toBe(false);
    const left = await Promise.all([old.job, recent.job, waiting].map(({ id }) => store.jobs.read(id)));
    expect(left.map((job) => job?.state)).toEqual([undefined, 'Succeeded', 'Queued']);
    const [sessions] = await store.database.run(['SELECT job_id FROM runner_sessions']);
    expect(sessions).toEqual([{ job_id: recent.job.id }]);
  });

  its('ended jobs go in portions, as many as there are', async () => {
    const store = await gateway();
    const ids = JSON.stringify(Array.from({ length: 600 }, (_, at) => String(at)));
    await store.database.run([
      `INSERT INTO runner_sessions (id, job_id, execution_id, opened_at, closed_at, last_op_at)
       SELECT CAST(value AS TEXT), 'j', 'e', 1, 1, 1 FROM ${store.database.dialect.rows(':ids')}`,
      { ids },
    ]);
    const rounds = [];
    for (let count = 0; count < 3; count += 1) rounds.push(await store.duties.removeEnded(NOW));
    expect(rounds).toEqual([true, true, false]);
    expect((await store.database.run(['SELECT id FROM runner_sessions']))[0]).toEqual([]);
  });

  its(
    'a pool worker that stays away is forgotten, and no later connection gets the number of an earlier one',
    async () => {
      const [store, other] = (await gateways(2)) as [Store, Store];
      const DAY_MS = 86_400_000;
      await store.duties.seen(null, NOW);
      const names = ['gone', 'paused', 'connected', 'lost'];
      let link = 0;
      for (const name of names) {
        ({ link } = await (name === 'lost' ? other : store).links.open(worker(name), '{}', [], NOW));
        if (name === 'gone' || name === 'paused') await store.links.closed(`pool:${name}`, link, NOW);
      }
      await store.fleet.pause('pool:paused', NOW);
      const left = async (): Promise<string[]> => {
        const [rows = []] = await store.database.run(['SELECT runner_key FROM runner_links ORDER BY runner_key']);
        return rows.map((row) => String(row['runner_key']).slice(5));
      };
      await store.duties.tidy(NOW + DAY_MS, 0);
      expect(await left()).toEqual([...names].sort());
      await store.duties.seen(null, NOW + DAY_MS);
      await store.duties.tidy(NOW + DAY_MS + 1, 0);
      expect(await left()).toEqual(['connected', 'paused']);
      // The clock of this computer may have been set back a little meanwhile.
      const back = await other.links.open(worker('gone'), '{}', [], NOW + DAY_MS - 3_600_000);
      expect(back.link).toBeGreaterThan(link);
    },
  );

  its('what the page reads: the oldest waiting job, all machines, held and failed jobs; and its pauses', async () => {
    const store = await gateway();
    await store.duties.seen('http://127.0.0.1:1', NOW);
    const failed = await running(store);
    await store.jobs.settle(failed.hold, 'failed', NOW, { failure: '{"code":"c"}' });
    const held = await running(store);
    await store.links.putDevice({ deviceId: 'd', orgId: 'org-9', publicKey: 'k' }, NOW);
    await store.jobs.create(newJob({ createdAt: NOW - 9_000, priority: -1 }));
    await store.jobs.create(newJob({ createdAt: NOW - 1_000 }));
    expect(await store.fleet.pause('device:d', NOW)).toBe(true);
    expect(await store.fleet.pause('device:d', NOW + 1)).toBe(true);
    expect(await store.fleet.pause('device:nobody', NOW)).toBe(false);
    expect(await store.fleet.paused()).toEqual(new Set(['device:d']));
    expect(await store.fleet.read(NOW)).toMatchObject({
      lanes: [{ id: lane.id, jobType: lane.jobType, waiting: 2, held: 1, oldest: NOW - 9_000 }],
      machines: expect.arrayContaining([
        expect.objectContaining({ runnerKey: 'device:d', orgId: 'org-9', connectedAt: null, pausedAt: NOW }),
        expect.objectContaining({ runnerKey: held.runner.key, connectedAt: NOW, gatewaySeenAt: NOW, pausedAt: null }),
      ]),
      held: [{ id: held.job.id, runnerKey: held.runner.key }],
      failed: [{ id: failed.job.id, failure: '{"code":"c"}' }],
    });
    await store.fleet.pause('device:d', null);
    expect(await store.fleet.paused()).toEqual(new Set());
  });
});
