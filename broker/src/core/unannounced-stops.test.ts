import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

function begin(name = 'task:t', executors = { [name]: {} }) {
  const h = new SharedHost({}, { executors });
  const id = h.submit('t', { retries: 1 });
  const connect = () => h.executor('t', { runtime_id: name }, { idempotent: false });
  /** Runs the job on a new process, which then stops. */
  const runAndStop = (meanwhile = () => {}) => {
    const executor = connect();
    expect(h.started()).toEqual([id]);
    meanwhile();
    h.finish(id, 'interrupted');
    h.disconnect(executor);
    h.reload({ draining: false, executors });
    h.ask('executor_exited', { name, reason: 'exited with code 0' });
  };
  return { h, id, connect, runAndStop };
}

it("the third unannounced stop fails a task's job, and the next job runs", () => {
  const { h, id, connect, runAndStop } = begin();
  for (let n = 0; n < 3; n++) runAndStop();
  const next = h.submit('t');
  connect();
  expect(h.started()).toEqual([next]);
  expect(h.job(id)).toMatchObject({ state: 'discarded', attempt: 1, error: { type: 'interrupted_too_often' } });
});

it('a retry resets the count of unannounced stops', () => {
  const { h, id, connect, runAndStop } = begin();
  for (let round = 0; round < 2; round++) {
    for (let n = 0; n < 3; n++) runAndStop();
    h.disconnect(connect());
    expect(h.ask('retry', { job_id: id }).type).toBe('retried');
  }
});

it('a job that is cancelled after its third stop stays cancelled', () => {
  const { h, id, connect, runAndStop } = begin();
  for (let n = 0; n < 3; n++) runAndStop();
  h.ask('cancel', { job_id: id });
  connect();
  expect(h.job(id).state).toBe('cancelled');
});

it('a job outlasts every shutdown that reaches its executor first, even as its third stop', () => {
  const { h, id, runAndStop } = begin();
  for (const stops of [1, 1, 1, 3, 3, 1]) {
    for (let n = 0; n < stops; n++) runAndStop();
    h.restart();
  }
  expect(h.job(id)).toMatchObject({ state: 'available', attempt: 0, interruptions: 0 });
});

it.each([
  ['stop of the host', { draining: true }],
  ['restart of the task', { executors: { 'task:t': { draining: true } } }],
])('an announced %s never counts', (_, policy) => {
  const { h, id, connect, runAndStop } = begin();
  runAndStop();
  for (let n = 0; n < 5; n++) runAndStop(() => h.reload(policy));
  runAndStop();
  connect();
  expect(h.started()).toEqual([id]);
});

it.each([
  ['an [[executor]]', 't', { t: {} }],
  ['an executor that up has not started', 'task:t', {}],
])('a job of %s outlasts any number of stops', (_, name, executors) => {
  const { h, id, runAndStop } = begin(name, executors);
  for (let n = 0; n < 5; n++) runAndStop();
  expect(h.job(id).state).toBe('available');
});

it("a script's count starts anew with each step that succeeds", () => {
  const { h, id, runAndStop } = begin();
  h.executor('s');
  for (let n = 0; n < 5; n++)
    runAndStop(() => {
      const step = h.submit('s', { parent: id, step: `step${n}` });
      expect(h.started()).toEqual([step]);
      h.finish(step);
    });
  expect(h.job(id).state).toBe('available');
});

it('jobs that run together go on together after two stops, and all fail at the third', () => {
  const { h, id, connect } = begin();
  const ids = [id, h.submit('t', { retries: 1 })];
  for (let stop = 0; stop < 3; stop++) {
    const executor = connect();
    expect(h.started()).toEqual(ids);
    h.request(executor, 'unregister_tasks', { tasks: ['t'] });
    for (const each of ids) h.finish(each, 'interrupted');
    h.disconnect(executor);
  }
  connect();
  expect(ids.map((each) => h.job(each).error.type)).toEqual(['interrupted_too_often', 'interrupted_too_often']);
});
