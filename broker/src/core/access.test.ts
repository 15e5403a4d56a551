/** On a shared socket, work of the host's own tasks belongs to its submitter. docs/security.md, "Queued commands". */
import { ORDER_MARK } from '@reelhost/protocol/internal';
import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const OWNER = {};
const [ANN, BOB, UNKNOWN] = [1001, 1002, undefined].map((uid) => ({ isForeign: true, uid }));
const FAILURE = { error: { type: 'KeyError', message: 'canary' } };
const ENCODE = 'reelhost.run.v1';

const startHost = (more = {}) => new SharedHost({}, { executors: { 'task:own': {} }, ...more });
const ask = (h, user, type, fields) => h.request(h.client(user), type, fields);
const submit = (h, user, ...rest) => h.enqueue(h.client(user), ...rest);
const listed = (h, user, more = {}) => ask(h, user, 'inspect', { what: 'jobs', ...more }).data.map(({ id }) => id);
const readers = (h, job_id) => [OWNER, ANN, BOB, UNKNOWN].filter((user) => !ask(h, user, 'status', { job_id }).error);
const declare = (h, user, task, more = {}) =>
  ask(h, user, 'schedule', { task, every: { seconds: 60 }, declaration_id: 's', overlap: 'allow', ...more });

describe.each([
  ['a [[task]]', 'own', {}],
  ['an encode', ENCODE, {}],
  ['a command', 'reelhost.command.v1', { id: ORDER_MARK.padStart(32, '1') }],
])('%s', (_, task, options) => {
  it.each([
    ['the owner', OWNER],
    ['a member', ANN],
  ])('of %s is closed to other members while it waits, runs and has ended, also after a restart', (_, user) => {
    const h = startHost();
    const job_id = submit(h, user, task, options);
    const expectClosed = () => {
      for (const other of [BOB, UNKNOWN]) {
        const peer = h.client(other);
        const codeOf = (type, fields) => h.request(peer, type, fields).error?.code;
        for (const type of ['status', 'result', 'cancel', 'retry', 'remove', 'set_priority'])
          expect(codeOf(type, { job_id, priority: 1 }), type).toBe('not_found');
        for (const what of ['job', 'steps']) expect(codeOf('inspect', { what, id: job_id })).toBe('not_found');
        for (const options of [{ id: job_id }, { after: [job_id] }])
          expect(codeOf('enqueue', { task, args: {}, options, watch: true })).toBe('invalid_enqueue');
        expect(h.request(peer, 'watch', { job_ids: [job_id] }).unknown).toEqual([job_id]);
        for (const state of [undefined, 'waiting', 'available', 'executing', 'discarded', 'failed'])
          expect(listed(h, other, { state })).toEqual([]);
        expect(listed(h, other, { id: job_id })).toEqual([]);
      }
      expect([listed(h, user), listed(h, OWNER)]).toEqual([[job_id], [job_id]]);
    };
    expectClosed();
    h.crash();
    for (const member of [ANN, BOB]) h.executor(task, member);
    expect(h.started()).toEqual([]);
    h.executor(task);
    expect(h.started()).toEqual([job_id]);
    expectClosed();
    h.finish(job_id, 'failed', FAILURE);
    h.crash();
    expectClosed();
    expect(ask(h, user, 'retry', { job_id }).type).toBe('retried');
    expectClosed();
    expect(ask(h, user, 'cancel', { job_id }).type).toBe('cancelled');
  });
});

it("other tasks keep Tay's open rules, and an unknown member's job is open, but runs on the owner's executor", () => {
  const h = startHost();
  const ids = [submit(h, OWNER, 'open'), submit(h, ANN, 'open'), submit(h, UNKNOWN, 'own')];
  h.crash();
  for (const task of ['open', 'own']) h.executor(task, BOB);
  expect(h.started()).toEqual(ids.slice(0, 2));
  for (const job_id of ids) {
    expect(readers(h, job_id)).toEqual([OWNER, ANN, BOB, UNKNOWN]);
    expect(ask(h, BOB, 'cancel', { job_id }).type).toBe('cancelled');
  }
});

it('work becomes private with its [[task]] table, and stays so without it', () => {
  const h = new SharedHost();
  const early = submit(h, ANN, 'own');
  h.reload({ executors: { 'task:own': {} } });
  const worker = h.executor('own', { runtime_id: 'task:own' });
  h.started();
  h.finish(early);
  h.disconnect(worker);
  const waiting = submit(h, ANN, 'own');
  declare(h, ANN, 'own');
  h.reload({ executors: {} });
  expect(readers(h, early)).toEqual([OWNER, ANN]);
  h.crash();
  h.pass(1);
  const jobs = listed(h, OWNER);
  expect(jobs).toEqual([expect.any(String), waiting, early]);
  for (const id of jobs) expect(readers(h, id)).toEqual([OWNER, ANN]);
  const open = submit(h, ANN, 'own');
  h.executor('own', BOB);
  expect(h.started()).toEqual([open]);
});

it("a member's pages are full although other jobs lie between theirs", () => {
  const h = startHost();
  const ids = [0, 1, 2].map(() => [submit(h, ANN, 'own'), h.submit('own'), h.submit('own')][0]).reverse();
  const first = ask(h, ANN, 'inspect', { what: 'jobs', limit: 2 });
  expect(first.data.map(({ id }) => id)).toEqual(ids.slice(0, 2));
  expect(listed(h, ANN, { limit: 2, cursor: first.next_cursor })).toEqual(ids.slice(2));
});

it('neither the views of the host nor its events name a hidden job', () => {
  const h = startHost({ resources: { gpu: 1 } });
  const member = h.client(ANN);
  h.request(member, 'watch_ends');
  h.executor('own');
  const gpu = { uses: { gpu: 1 } };
  const [running, waiting, mine] = [h.submit('own', gpu), h.submit('own', gpu), h.enqueue(member, 'own', gpu)];
  h.started();
  const views = ['stats', 'resources', 'runtimes', 'jobs'].map((what) => h.request(member, 'inspect', { what }).data);
  expect(JSON.stringify(views)).not.toMatch(new RegExp(`${running}|${waiting}`));
  expect(views[1].resources).toMatchObject([{ used: 1, waiting: 2 }]);
  expect(views[3][0].waiting.message).toContain('resource gpu, held by job (hidden)');
  for (const id of [running, waiting, mine]) h.finish(id);
  h.pass(1_000);
  const late = h.client(ANN);
  h.request(late, 'watch_ends', { since: 0, missed_since: 0 });
  h.pass(1_000);
  for (const peer of [member, late]) expect(h.take(peer, 'jobs_ended')).toMatchObject({ done: 1, job_ids: [mine] });
});

it("an open job does not pass on its private dependency's result or failure, nor its private step's", () => {
  const h = startHost();
  h.executor('own');
  const [good, bad] = [h.submit('own'), h.submit('own')];
  const [ran, blocked] = [good, bad].map((id) => h.submit('open', { after: [id] }));
  const worker = h.executor('open', { ...ANN, after_results: true });
  h.started();
  h.finish(bad, 'failed', FAILURE);
  h.request(h.runs.get(good).connection, 'succeeded', { ...h.runs.get(good).ids, result: 'canary' });
  expect(h.take(worker, 'execute')).toMatchObject({ job_id: ran, after: [{ job_id: good, failed: false }] });

  h.executor('script');
  const script = h.submit('script');
  const step = h.submit('own', { parent: script, step: 'a' });
  h.started();
  h.finish(step, 'failed', FAILURE);
  h.finish(script, 'failed', { error: { type: 'KeyError', message: 'x' } });
  const seenBy = (user) => [blocked, script].map((id) => JSON.stringify(ask(h, user, 'inspect', { what: 'job', id })));
  expect(seenBy(OWNER)).toEqual([expect.stringContaining('canary'), expect.stringContaining('canary')]);
  expect(seenBy(ANN).join()).not.toContain('canary');
  expect(ask(h, ANN, 'inspect', { what: 'steps', id: script }).data).toEqual([]);
});

it("a member's executor gets a private dependency's result only if the member has submitted it", () => {
  const h = startHost();
  h.executor('own');
  const after = [h.submit('own'), submit(h, ANN, 'own')];
  for (const id of h.started()) h.finish(id, 'succeeded', { result: 1 });
  h.submit('open', { after });
  const { after: views } = h.take(h.executor('open', { ...ANN, after_results: true }), 'execute');
  expect(views.map(({ result_json }) => result_json)).toEqual([undefined, '1']);
});

it('a retry revives only the dependents that its user may change', () => {
  const h = startHost();
  const job_id = h.submit('open');
  const [open, owners, mine] = [
    [OWNER, 'open'],
    [OWNER, 'own'],
    [ANN, 'own'],
  ].map(([user, task]) => submit(h, user, task, { after: [job_id] }));
  h.ask('cancel', { job_id });
  expect(ask(h, ANN, 'retry', { job_id }).revived).toEqual([open, mine]);
  expect(h.job(owners).state).toBe('discarded');
  expect(h.ask('retry', { job_id: owners }).type).toBe('retried');
});

it("a member can neither close a session with a hidden job nor resume that job's execution", () => {
  const h = startHost();
  const worker = h.executor('own');
  h.ask('open_session', { session_id: 's', task: 'own' });
  const id = h.submit('own', {}, { session_id: 's' });
  h.started();
  expect(ask(h, ANN, 'close_session', { session_id: 's' }).error.code).toBe('session_conflict');
  h.disconnect(worker);
  const thief = h.executor('own', { ...ANN, resume: [{ ...h.runs.get(id).ids, job_id: id, state: 'running' }] });
  expect(h.greetings.get(thief).resume).toMatchObject([{ wanted: false }]);
});

it.each([
  ['the owner', OWNER],
  ['a member', ANN],
])('a schedule of %s and its jobs are closed to other members, also after a restart', (_, user) => {
  const h = startHost();
  const schedule_id = 's';
  declare(h, user, 'own');
  h.crash();
  h.pass(1);
  const seenBy = (user) =>
    [ask(h, user, 'schedules').schedules, ask(h, user, 'inspect', { what: 'schedules' }).data, listed(h, user)].map(
      ({ length }) => length,
    );
  expect([user, OWNER, BOB, UNKNOWN].map(seenBy)).toEqual([
    [1, 1, 1],
    [1, 1, 1],
    [0, 0, 0],
    [0, 0, 0],
  ]);
  for (const type of ['schedule_status', 'cancel_schedule', 'run_schedule'])
    expect(ask(h, BOB, type, { schedule_id }).error.code).toBe('schedule_not_found');
  for (const task of ['own', 'open']) expect(declare(h, BOB, task).error.code).toBe('invalid_schedule');
  expect(declare(h, user, 'own', { args: { a: 1 } }).type).toBe('scheduled');
  expect(ask(h, user, 'cancel_schedule', { schedule_id }).type).toBe('schedule_cancelled');
  expect(declare(h, BOB, 'own', { delay_ms: 1_000 }).schedule.active_job_id).toBeNull();
});

it.each([
  ['of another task', OWNER, 'open'],
  ['of an unknown member', UNKNOWN, 'own'],
])('a schedule %s stays open, also after an equal declaration', (_, user, task) => {
  const h = startHost();
  for (const each of [user, ANN]) declare(h, each, task);
  expect(ask(h, BOB, 'schedules').schedules).toHaveLength(1);
  expect(ask(h, BOB, 'cancel_schedule', { schedule_id: 's' }).type).toBe('schedule_cancelled');
});

it.each([
  ['the owner', OWNER, 'own'],
  ['an unknown member, as in a journal of 0.15.0', UNKNOWN, 'own'],
  ['a member for an open task', ANN, 'open'],
])('the owner replaces a schedule of %s', (_, user, task) => {
  const h = startHost();
  declare(h, user, task);
  h.crash();
  expect(declare(h, OWNER, 'own', { args: { a: 1 } }).type).toBe('scheduled');
});

it("the owner must remove a member's private schedule to take its name", () => {
  const h = startHost();
  declare(h, ANN, 'own');
  h.crash();
  for (const more of [{}, { args: { a: 1 } }])
    expect(declare(h, OWNER, 'own', more).error?.code).toBe('invalid_schedule');
  expect(ask(h, ANN, 'schedules').schedules).toHaveLength(1);
  ask(h, OWNER, 'cancel_schedule', { schedule_id: 's' });
  expect(declare(h, OWNER, 'own').type).toBe('scheduled');
});

it("a member's schedule does not keep the owner's Tay worker from starting, which needs its declarations accepted", () => {
  const h = startHost();
  declare(h, ANN, 'own');
  expect(declare(h, OWNER, 'open').type).toBe('scheduled');
});
