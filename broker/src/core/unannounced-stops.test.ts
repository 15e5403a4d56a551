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

it('a retry counts anew', () => {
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

/** Jobs that have been through two stops together. The first one runs again. */
function suspects(tasks) {
  const h = new SharedHost({}, { executors: { 'task:t': {}, 'task:u': {} } });
  const ids = tasks.map((task) => h.submit(task));
  let executors = [];
  const restartProcess = (running) => {
    executors.forEach((executor, at) => void h.request(executor, 'unregister_tasks', { tasks: ['tu'[at]] }));
    for (const id of running) h.finish(id, 'interrupted');
    for (const executor of executors) h.disconnect(executor);
    executors = ['t', 'u'].map((task) => h.executor(task, { runtime_id: `task:${task}` }));
    return h.started();
  };
  expect([restartProcess([]), restartProcess(ids), restartProcess(ids)]).toEqual([ids, ids, [ids[0]]]);
  return { h, ids, restartProcess };
}

it.each(['t', 'u'])("the third stop spares the culprit's neighbour of task %s", (task) => {
  const { h, ids, restartProcess } = suspects(['t', task]);
  expect(restartProcess([ids[0]])).toEqual([ids[1]]);
  h.finish(ids[1]);
  expect(ids.map((id) => h.job(id).state)).toEqual(['discarded', 'completed']);
});

it('a job that waits for its turn after two stops holds up no other job', () => {
  const { h, ids } = suspects(['t', 'u']);
  const later = h.submit('u');
  expect(h.started()).toEqual([later]);
  expect(h.finish(ids[0])).toEqual([ids[1]]);
});

it('a job does not wait for its turn behind one that waits for it', () => {
  const { h, ids } = suspects(['t', 'u']);
  h.request(h.client({ within_job: ids[0] }), 'watch', { job_ids: [ids[1]] });
  expect(h.started()).toEqual([ids[1]]);
});

it('the others take their turns while the first waits for the last of them', () => {
  const { h, ids } = suspects(['t', 'u', 'u']);
  h.request(h.client({ within_job: ids[0] }), 'watch', { job_ids: [ids[2]] });
  expect([h.started(), h.finish(ids[1])]).toEqual([[ids[1]], [ids[2]]]);
});

it('a job does not wait for its turn behind one that waits for a third, which may depend on it', () => {
  const { h, ids } = suspects(['t', 'u']);
  const between = h.submit('u');
  expect(h.started()).toEqual([between]);
  h.request(h.client({ within_job: ids[0] }), 'watch', { job_ids: [between] });
  expect(h.started()).toEqual([ids[1]]);
});

it("a step does not wait for its turn behind a job that waits for the step's script", () => {
  const h = new SharedHost({}, { executors: { 'task:t': {} } });
  h.executor('s');
  const [waiter, script] = [h.submit('t'), h.submit('s')];
  expect(h.started()).toEqual([script]);
  const step = h.submit('t', { parent: script, step: 'one' });
  for (let stop = 0; stop < 2; stop++) {
    const executor = h.executor('t', { runtime_id: 'task:t' });
    expect(h.started()).toEqual([waiter, step]);
    h.request(executor, 'unregister_tasks', { tasks: ['t'] });
    for (const id of [waiter, step]) h.finish(id, 'interrupted');
    h.disconnect(executor);
  }
  h.executor('t', { runtime_id: 'task:t' });
  expect(h.started()).toEqual([waiter]);
  h.request(h.client({ within_job: waiter }), 'watch', { job_ids: [script] });
  expect(h.started()).toEqual([step]);
});
