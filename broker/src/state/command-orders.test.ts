/** An order holds secrets, and lets its command run. So it stays exactly as long as it is needed. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { orderFile, ordersFolder } from '@reelhost/daemon/commands/command-order';
import { claimJob, openClaims, readClaims } from '@reelhost/daemon/commands/order-claims';
import { listJobFiles, writeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { Scope } from '@reelhost/fixtures/harness';
import { LOCAL_RUN_TASK, ORDER_MARK, scheduleOrderArgs } from '@reelhost/protocol/internal';
import { afterEach, expect, test, vi } from 'vitest';
import { finishedJob, recordsOf } from '../../tests/journal-rows.js';
import { Journal } from '../journal/journal.js';
import { CommandOrders } from './command-orders.js';

const ALL = ['command', 'env', 'stdin'];
const [JOB, OTHER] = ['1', '2'].map((digit) => ORDER_MARK.padStart(32, digit));
const SCHEDULE = `schedule-${'a'.repeat(32)}`;
const scope = new Scope();
afterEach(() => scope.close());

async function folderWith(id, stored = null) {
  const dir = await scope.tempDir('orders');
  openClaims(dir);
  for (const kind of ALL) writeFileSync(orderFile(dir, id, kind), kind, { mode: 0o600 });
  const view = { jobs: new Map(), schedules: new Map() };
  const journal = new Journal(':memory:', 'normal');
  scope.defer('journal', () => journal.close());
  if (stored === 'expired') journal.commit({ ...recordsOf([finishedJob(1, 9, { id })]), tombstones: [id] });
  else if (stored !== null) journal.commit(recordsOf([finishedJob(1, 9, { id, ...stored })]));
  const orders = new CommandOrders(dir, journal, createLog('broker', 'silent'), () => view);
  return { dir, view, journal, orders, left: () => ALL.filter((kind) => existsSync(orderFile(dir, id, kind))) };
}

test.each([
  ['is unknown', null, []],
  ['has expired', 'expired', []],
  ['has succeeded', { state: 'completed', failure: null }, ['command']],
  ['has completed with a failure', { state: 'completed', failure: 'exit code 1' }, ALL],
  ['waits in the journal', { state: 'available', completedAt: null }, ALL],
  ['was cancelled', { state: 'cancelled', failure: null }, ALL],
])('a sweep keeps only the files that are still needed for a job that %s', async (_, stored, expected) => {
  const { orders, left } = await folderWith(JOB, stored);
  orders.sweep();
  expect(left()).toEqual(expected);
});

test('a sweep makes two queries, however many commands are stored', async () => {
  const { dir, journal, orders, left } = await folderWith(JOB);
  const jobs = Array.from({ length: 50 }, (_, at) => finishedJob(at + 1, 9));
  journal.commit(recordsOf(jobs));
  for (const { id } of jobs) for (const kind of ALL) writeFileSync(orderFile(dir, id, kind), '');
  const statement = Object.getPrototypeOf(journal.database.prepare('SELECT 1'));
  const spies = ['get', 'all', 'iterate'].map((method) => vi.spyOn(statement, method));
  for (const spy of spies) scope.defer('spy', () => spy.mockRestore());
  orders.sweep();
  expect(spies.flatMap((spy) => spy.mock.calls)).toHaveLength(2);
  expect(left()).toEqual([]);
  expect(readdirSync(ordersFolder(dir)).sort()).toEqual(['claims', ...jobs.map(({ id }) => `${id}.command`)]);
});

test('a sweep that cannot read the journal keeps the orders, and does not throw', async () => {
  const { journal, orders, left } = await folderWith(JOB);
  journal.database.exec('DROP TABLE outcomes');
  orders.sweep();
  expect(left()).toEqual(ALL);
});

test('a sweep keeps the order of a job that is claimed, or not yet in the journal', async () => {
  const { dir, view, orders, left } = await folderWith(JOB);
  const claim = claimJob(dir, JOB);
  orders.sweep();
  expect(left()).toEqual(ALL);
  claim.release();
  view.jobs.set(JOB, {});
  const torn = `${orderFile(dir, JOB, 'env')}.tmp`;
  writeFileSync(torn, 'secret');
  orders.sweep();
  expect([left(), existsSync(torn)]).toEqual([ALL, false]);
});

test("a sweep keeps a schedule's order until the schedule is cancelled", async () => {
  const { view, orders, left } = await folderWith(SCHEDULE);
  const leftWith = (cancelledAt) => {
    view.schedules.set('s', { cancelledAt, definition: { args: scheduleOrderArgs(SCHEDULE) } });
    orders.sweep();
    return left();
  };
  expect([null, 1].map(leftWith)).toEqual([ALL, []]);
});

test('variables and input go with the success of a job, and the command when the job is forgotten', async () => {
  const { orders, left } = await folderWith(JOB);
  orders.close(JOB);
  expect(left()).toEqual(['command']);
  orders.forget(JOB);
  expect(left()).toEqual([]);
});

test.each(['forget', 'remove'])("%s recognises an encode by its job's task", async (method) => {
  const { dir, orders } = await folderWith(JOB);
  const id = 'a'.repeat(32);
  writeLocalOrder(dir, id, { schema: 'reelhost.run/1', argv: [] });
  orders[method](id, 'other');
  expect(listJobFiles(dir)).toHaveLength(1);
  orders[method](id, LOCAL_RUN_TASK);
  expect(listJobFiles(dir)).toEqual([]);
});

test("a firing's copy outlives the order of its schedule, even if it is made twice", async () => {
  const { dir, orders, left } = await folderWith(SCHEDULE);
  orders.copy(SCHEDULE, JOB);
  orders.copy(SCHEDULE, JOB);
  orders.close(SCHEDULE);
  expect(left()).toEqual([]);
  for (const kind of ['command', 'env']) expect(readFileSync(orderFile(dir, JOB, kind), 'utf8')).toBe(kind);
});

test('a claim counts once, and only for its own job', async () => {
  const { dir, orders } = await folderWith(JOB);
  claimJob(dir, JOB);
  expect([OTHER, JOB, JOB].map((id) => orders.takeClaim(id))).toEqual([false, true, false]);
});

test('the claim of a process that has ended proves nothing, and goes with its order', async () => {
  const { dir, orders, left } = await folderWith(JOB);
  claimJob(dir, OTHER);
  const claims = join(ordersFolder(dir), 'claims');
  const [, , ...facts] = readdirSync(claims)[0].split(',');
  // No system gives out this pid.
  writeFileSync(join(claims, [JOB, 2 ** 31 - 1, ...facts].join()), '');
  expect(orders.takeClaim(JOB)).toBe(false);
  orders.run();
  expect([left(), readClaims(dir).map(({ jobId }) => jobId)]).toEqual([[], [OTHER]]);
});
