import { ORDER_MARK } from '@reelhost/protocol/internal';
import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const FOREIGN = { isForeign: true };
const FAILURE = { error: { type: 'KeyError', message: 'x' } };
const ordered = (digit) => ({ id: ORDER_MARK.padStart(32, digit) });

/** What a cleanup is told about these jobs, after a restart. */
function viewsOf(h, ...after) {
  h.crash();
  h.submit('clean', { after, run_if: 'always' });
  return h.take(h.executor('clean', { after_results: true }), 'execute').after;
}
const partsIn = (h, ...after) => viewsOf(h, ...after).map(({ foreign }) => foreign);

it.each(['reelhost.command.v1', 'reelhost.command-uses.v1', 'any'])(
  "a job of %s with an order waits for the owner's executor, and holds up no other job",
  (task) => {
    const h = new SharedHost();
    const [own, plain] = [h.submit(task, ordered('1')), h.submit(task)];
    h.executor(task, { ...FOREIGN, runtime_id: `task:${task}` });
    expect(h.started()).toEqual([plain]);
    const owner = h.executor(task);
    expect([h.started(), h.runs.get(own).connection]).toEqual([[own], owner]);
  },
);

it('another user takes no job of a [[task]], not even by listing its op', () => {
  const h = new SharedHost({}, { executors: { 'task:t': {} } });
  h.executor('t', FOREIGN);
  h.executor('t', FOREIGN, { ops: ['a'] });
  const id = h.submit('t', {}, { args: { op: 'a' } });
  expect(h.started()).toEqual([]);
  expect(h.ask('watch_registry').runtimes.map(({ tasks }) => tasks)).toEqual([{}, {}]);
  const owner = h.executor('t');
  expect([h.started(), h.runs.get(id).connection]).toEqual([[id], owner]);
});

it('another user cannot end or repeat a running command in the name of its absent executor', () => {
  const h = new SharedHost({}, { executors: { t: {} } });
  const owner = h.executor('t', { pid: 7 });
  const id = h.submit('t', ordered('1'));
  h.started();
  h.disconnect(owner);
  h.executor('t', { ...FOREIGN, pid: 7 });
  h.request(h.client(FOREIGN), 'executor_exited', { name: 't', reason: 'invented' });
  expect(h.job(id).state).toBe('executing');
  h.pass(600_000);
  expect(JSON.stringify(h.job(id))).not.toContain('invented');
});

it('a job is foreign if another user has submitted, scheduled, served or cancelled it', () => {
  const h = new SharedHost();
  const stranger = h.client(FOREIGN);
  h.executor('ours');
  h.executor('theirs', { ...FOREIGN, extensions: [] });
  const schedule = { task: 'ours', every: { seconds: 3600 }, declaration_id: 's' };
  h.request(stranger, 'schedule', schedule);
  h.pass(1);
  const scheduled = h.ask('inspect', { what: 'schedules' }).data[0].last_job_id;
  const ids = [h.submit('ours'), h.enqueue(stranger, 'ours'), h.enqueue(stranger, 'ours', ordered('1')), scheduled];
  ids.push(h.submit('theirs'));
  const cancelled = h.submit('nobody');
  h.request(stranger, 'cancel', { job_id: cancelled });
  h.started();
  for (const id of ids) h.finish(id);
  const expected = [undefined, 'submitted', 'submitted', 'submitted', 'served', 'cancelled'];
  expect(partsIn(h, ...ids, cancelled)).toEqual(expected);
});

it("dependents of a foreign job are foreign too, except the owner's commands that ran", () => {
  const h = new SharedHost();
  h.executor('ours');
  h.executor('theirs', FOREIGN);
  const [good, bad] = [h.submit('theirs'), h.submit('theirs')];
  const relay = h.submit('ours', { after: [good] });
  const [ran, blocked] = [good, bad].map((id, at) => h.submit('ours', { ...ordered(`${at + 1}`), after: [id] }));
  h.started();
  for (const id of [good, relay, ran]) h.finish(id);
  h.finish(bad, 'failed', FAILURE);
  expect(partsIn(h, relay, ran, blocked)).toEqual(['dependency', undefined, 'dependency']);
});

it('a retry clears a foreign cancel, but not a foreign run, whose output is still there', () => {
  const h = new SharedHost();
  const [served, cancelled] = [h.submit('t'), h.submit('t')];
  h.request(h.client(FOREIGN), 'cancel', { job_id: cancelled });
  const stranger = h.executor('t', FOREIGN);
  h.started();
  h.finish(served, 'failed', FAILURE);
  h.disconnect(stranger);
  h.executor('t');
  for (const job_id of [served, cancelled]) h.ask('retry', { job_id });
  for (const id of h.started()) h.finish(id);
  expect(partsIn(h, served, cancelled)).toEqual(['served', undefined]);
});

it("another user can tighten the host's umask, but not loosen it", () => {
  const h = new SharedHost();
  const [worker, stranger] = [h.executor('t'), h.client(FOREIGN)];
  const given = (from, umask) => {
    h.enqueue(from, 't', { umask });
    return h.take(worker, 'execute').umask;
  };
  expect([given(stranger, 0), given(stranger, 0o007), given(h.producer, 0)]).toEqual([0o022, 0o027, 0]);
});

it('a dependent learns that a job has not started, also since its retry', () => {
  const h = new SharedHost();
  const worker = h.executor('t');
  const [ran, retried] = [h.submit('t'), h.submit('t')];
  const blocked = h.submit('t', { after: [ran] });
  for (const id of h.started()) h.finish(id, 'failed', FAILURE);
  h.disconnect(worker);
  for (const type of ['retry', 'cancel']) h.ask(type, { job_id: retried });
  expect(viewsOf(h, ran, retried, blocked).map(({ started }) => started)).toEqual([undefined, false, false]);
});

it('a claim shows that a command on the shared socket comes from the owner', () => {
  const h = new SharedHost();
  const shared = h.client(FOREIGN);
  const { id } = ordered('1');
  h.claims.add(id);
  h.enqueue(shared, 't', { id });
  expect(h.job(id).foreign).toBeUndefined();
});

it('a job that another user has served stays foreign after a retry, even if its dependency was foreign first', () => {
  const h = new SharedHost();
  h.executor('t', FOREIGN);
  const parent = h.submit('t');
  const child = h.submit('u', { after: [parent] });
  const owner = h.executor('u');
  h.started();
  h.finish(parent);
  h.finish(child, 'failed', FAILURE);
  h.disconnect(owner);
  h.ask('retry', { job_id: child });
  expect(h.job(child).foreign).toBe('dependency');
  h.executor('u', FOREIGN);
  expect(h.job(child).foreign).toBe('served');
});

it('a schedule is foreign, also after a restart, until the owner declares it', () => {
  const h = new SharedHost();
  const schedule = { task: 't', every: { seconds: 60 }, declaration_id: 's', overlap: 'allow' };
  const markAfter = (peer) => {
    h.request(h.client(peer), 'schedule', schedule);
    h.crash();
    h.pass(60_000);
    return h.job(h.ask('inspect', { what: 'schedules' }).data[0].last_job_id).foreign;
  };
  expect([FOREIGN, {}, FOREIGN].map(markAfter)).toEqual(['submitted', undefined, undefined]);
});

it('other users who hold every connection cannot lock the owner out', () => {
  const h = new SharedHost({ maxConnections: 4 });
  const connect = (name, who) => h.client({ runtime_id: name, ...who });
  for (const name of ['a', 'b', 'c', 'd']) connect(name, FOREIGN);
  expect(h.greetings.get(connect('owner'))).toMatchObject({ type: 'hello_ok' });
  expect(h.events.filter(({ event }) => event === 'peer.refused')).toMatchObject([{ runtimeId: 'd' }]);
});
