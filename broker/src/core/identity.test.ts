/** Executors that all call themselves `worker-1` with pid 1, as in containers. */
import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';
import { TwinHost } from '../../tests/twin-host.js';

const GPU = { uses: ['gpu'], timeout_ms: 86_400_000 };
const WINDOW_MS = 15_000;

it('executors with one runtime id share no job, pinned session or resource, and leave nothing held', () => {
  for (let seed = 1; seed <= 24; seed++) {
    const host = new TwinHost(seed);
    expect(() => host.run(200), `seed ${seed}`).not.toThrow();
    expect(host.starts, `seed ${seed}`).toBeGreaterThan(10);
  }
}, 180_000);

describe('a resource of an executor in another PID namespace', () => {
  function held(isVisible: boolean) {
    const h = new SharedHost({}, { resources: { gpu: 1 } });
    h.alive.add(1).add(4711);
    if (isVisible) h.nested.set('box/1', 4711);
    const holder = h.worker(['a'], { pid: 1, pid_namespace: 'box', instance_id: 'x' });
    h.executor('b');
    const [, waiter] = [h.submit('a', GPU), h.submit('b', GPU)];
    h.started();
    h.disconnect(holder);
    return { h, waiter };
  }

  it('is held while its process runs, and then while its programs do', () => {
    const { h, waiter } = held(true);
    h.pass(4 * WINDOW_MS);
    h.alive.delete(4711);
    h.programs.add('x');
    h.pass(WINDOW_MS);
    expect(h.started()).toEqual([]);
    h.programs.clear();
    h.pass(300);
    expect(h.started()).toEqual([waiter]);
  });

  it('is free after one resume window if the broker cannot see that process', () => {
    const { h, waiter } = held(false);
    h.pass(WINDOW_MS - 100);
    expect(h.started()).toEqual([]);
    h.pass(400);
    expect(h.started()).toEqual([waiter]);
  });
});

it("Tay's client keeps a resource over a reconnect, until it reports the job that it kept running", () => {
  const h = new SharedHost({}, { resources: { gpu: 1 } });
  const first = h.plainWorker(['a'], { runtime_id: 'worker' });
  h.executor('b');
  const [job, waiter] = [h.submit('a', GPU), h.submit('b', GPU)];
  h.started();
  h.disconnect(first);
  const second = h.plainWorker([], { runtime_id: 'worker' });
  h.pass(5000);
  expect(h.started()).toEqual([]);
  h.request(second, 'succeeded', h.runs.get(job).ids);
  expect(h.started()).toEqual([waiter]);
});

it.each([
  ['python-9b120abf30861b8423b982580ee5216b', 'open'],
  ['7f3e9a52-5b1c-4d0e-9a77-3c2f1e0d9b88', 'open'],
  ['worker', 'lost'],
])('the pinned session of a plain executor named %s is %s after a restart of the broker', (runtime_id, state) => {
  const h = new SharedHost();
  h.plainWorker(['t'], { runtime_id });
  h.ask('open_session', { session_id: 's', task: 't' });
  h.submit('t', {}, { session_id: 's' });
  h.finish(h.started()[0]);
  h.crash();
  h.plainWorker(['t'], { runtime_id });
  h.pass(2 * WINDOW_MS);
  expect(h.ask('inspect', { what: 'session', id: 's' }).data.state).toBe(state);
});

it.each([
  ['on the host', 7],
  ['in a container', 1],
])('an executor of 0.2.0 %s keeps its job and session over an upgrade of the broker', (_, pid) => {
  const h = new SharedHost();
  h.alive.add(7);
  h.worker(['t'], { runtime_id: 'w', pid });
  h.ask('open_session', { session_id: 's', task: 't' });
  const job = h.submit('t', {}, { session_id: 's' });
  h.started();
  const { ids } = h.runs.get(job);
  const row = [ids.execution_id, 'w', pid, true, false, h.wall, { mark: 'boot-0' }];
  h.journal.database.prepare('UPDATE jobs SET execution = ?').run(JSON.stringify(row));
  h.journal.database
    .prepare('UPDATE sessions SET runtime_pid = ?, runtime_identity = NULL, runtime_mark = NULL')
    .run(pid);
  h.crash();
  h.worker(['t'], { runtime_id: 'w', pid: 1 });
  const back = h.worker(['t'], { runtime_id: 'w', pid, resume: [{ ...ids, job_id: job, state: 'finished' }] });
  h.request(back, 'succeeded', ids);
  h.pass(2 * WINDOW_MS);
  const next = h.submit('t', {}, { session_id: 's' });
  expect([h.job(job).state, h.take(back, 'execute').job_id]).toEqual(['completed', next]);
});
