/** With a million finished jobs a gateway must be as quick as on its first day: no statement reads a whole table of jobs. */
import { PostgresServer, requires, Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, expect, test } from 'vitest';
import { openPostgres } from './postgres.js';
import { Store } from './store.js';

const scope = new Scope();
afterEach(() => scope.close());

test.runIf(requires('postgres'))('every statement about jobs and sessions has its index', async () => {
  const server = await PostgresServer.run(scope);
  const url = await server.database();
  // An index reads its table when it is made. So the tables are made first, and then the statistics begin anew.
  const maker = openPostgres(url);
  await Store.open(maker, 'maker', 10, Date.now());
  await maker.close();
  const database = openPostgres(url);
  await database.run(['SELECT pg_stat_reset()']);
  scope.defer('database', () => database.close());
  const now = Date.now();
  const { jobs, queue, links, sessions, duties, senders } = await Store.open(database, 'one', 10, now);
  const none = { runtimeImageDigest: null, fontsetVersion: null };
  const lane = { id: 'lane', target: 'CloudPool', orgId: 'org', jobType: 'video.compile', ...none } as const;
  await queue.addLane(lane);
  const rest = {
    stepId: 's',
    iteration: 0,
    purpose: 'p',
    priority: 0,
    timeoutSec: 9,
    idleTimeoutSec: 9,
    maxOutputBytes: 1,
  };
  const texts = { requires: '{}', spec: '{}', isOneShot: 0, maxAttempts: 1, createdAt: now };
  const { id: laneId, target, orgId, jobType } = lane;
  const job = {
    ...rest,
    ...texts,
    lane: laneId,
    target,
    orgId,
    jobType,
    executionId: 'e',
    idempotencyKey: 'k',
    id: 'j',
  };
  await jobs.create(job);
  await queue.waitingLanes();
  await queue.first([lane], 1, 1);
  const { link } = await links.open({ key: 'pool:w', runnerId: 'w', kind: 'CloudPool', orgId: null }, '{}', [], now);
  const share = { jobId: 'j', runnerKey: 'pool:w', link, sessionId: 'session' };
  expect(await queue.claim([share], { now, leaseEndsAt: now + 45_000, answerBy: now + 10_000 })).toHaveLength(1);
  const hold = { jobId: 'j', epoch: 1, link };
  expect(await jobs.accept(hold, now)).toBe(true);
  expect(await links.renew([hold], now + 45_000, now)).toEqual(new Set(['j']));
  await sessions.beginOp(hold, 'session', 'op', now);
  await sessions.endOp(hold, 'session', 'op', now);
  await sessions.routes(['session']);
  await links.open(
    { key: 'pool:w', runnerId: 'w', kind: 'CloudPool', orgId: null },
    '{}',
    [{ jobId: 'j', leaseEpoch: 1 }],
    now,
  );
  await senders.hasJob('sender', 'j');
  await senders.hasSession('sender', 'session');
  await senders.invite({ id: 'sender', name: 'laptop', orgId: 'org' }, 'code', now);
  expect(await senders.activity(now)).toMatchObject([{ name: 'laptop', waiting: 0, held: 0 }]);
  await senders.revoke('sender', now);
  expect(await senders.revoked()).toEqual([{ id: 'sender', hasJobs: false }]);
  await jobs.cancelAllOf('sender', { reason: 'user', why: 'sender_revoked', deadline: now }, now);
  await jobs.cancelledHere();
  await jobs.passDeadlines(now);
  await jobs.reap(now, 10_000);
  await jobs.cancel('j', { reason: 'user', why: 'cancelled', deadline: now }, now);
  expect(await jobs.settle({ ...hold, link: link + 1 }, 'completedCancelled', now)).toMatchObject({
    state: 'Cancelled',
  });
  await jobs.ended(['j']);
  expect(await duties.hasUnfinishedJob()).toBe(false);
  await duties.tidy(now, 0);
  await duties.removeEnded(now - 9_000);
  await queue.depth();
  // An idle connection reports its statistics after 10 s, a closing one at once.
  await database.close();
  const reader = openPostgres(url);
  scope.defer('reader', () => reader.close());
  const counted = `SELECT relname, seq_scan, idx_scan FROM pg_stat_user_tables
    WHERE relname IN ('runner_jobs', 'runner_sessions') ORDER BY relname`;
  const seen = await until(
    async () => {
      const [rows = []] = await reader.run([counted]);
      return rows.every((row) => Number(row['idx_scan']) > 5) ? rows : undefined;
    },
    { what: 'the statistics', everyMs: 300 },
  );
  expect(seen.map((row) => [row['relname'], row['seq_scan']])).toEqual([
    ['runner_jobs', 0],
    ['runner_sessions', 0],
  ]);
});
