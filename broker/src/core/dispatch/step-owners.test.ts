import { expect, it } from 'vitest';
import { SharedHost } from '../../../tests/shared-host.js';

const LONG = { timeout_ms: 80_000_000 };
const OWNER = 900;

function running(hello = {}) {
  const h = new SharedHost();
  h.executor('script', { pid: 1 });
  const worker = h.executor('work', { pid: 2 });
  const script = h.submit('script', LONG);
  h.started();
  h.alive.add(OWNER);
  const owner = h.client({ within_job: script, pid: OWNER, owns_steps: true, ...hello });
  const step = h.enqueue(owner, 'work', { parent: script, step: 'a', ...LONG });
  expect(h.started()).toEqual([step]);
  const die = () => {
    h.disconnect(owner);
    h.alive.delete(OWNER);
    h.pass(10);
  };
  return { h, worker, script, owner, step, die };
}

/** Whether each `cancel_execution` that a connection has got says `kill`. */
const stops = (h, connection) =>
  h.sent.get(connection).flatMap(({ type, kill }) => (type === 'cancel_execution' ? [kill === true] : []));

it('leaves a step alone whose owner lives without a connection, also after a restart', () => {
  const { h, worker, script, owner, step } = running();
  h.disconnect(owner);
  h.pass(60_000);
  expect(stops(h, worker)).toEqual([]);
  h.crash();
  for (const [at, id] of [script, step].entries())
    h.executor(at ? 'work' : 'script', {
      pid: at + 1,
      resume: [{ ...h.runs.get(id).ids, job_id: id, state: 'running' }],
    });
  h.pass(60_000);
  expect(h.job(step).state).toBe('executing');
  h.alive.delete(OWNER);
  h.pass(100);
  expect(h.job(step).state).toBe('cancelled');
});

it.each([
  ['has not sent owns_steps', { owns_steps: false }],
  ['is in a PID namespace that the broker cannot see', { pid_namespace: 'elsewhere' }],
])('leaves the step of a client alone that %s', (_, hello) => {
  const { h, step, die } = running(hello);
  die();
  expect(h.job(step).state).toBe('executing');
});

it('sends the kill before any plain cancel, and lets the script succeed without the step', () => {
  const { h, worker, script, step, die } = running();
  die();
  expect(stops(h, worker)[0]).toBe(true);
  expect(h.job(step).state).toBe('cancelled');
  h.finish(script);
  expect(h.job(script).state).toBe('completed');
});

it("notices the death if the script's report overtakes the end of the connection", () => {
  const { h, worker, script } = running();
  h.alive.delete(OWNER);
  h.finish(script);
  expect([h.job(script).state, stops(h, worker)[0]]).toEqual(['completed', true]);
});

it('never starts a queued step whose owner has died', () => {
  const { h, script, owner, die } = running();
  const queued = h.enqueue(owner, 'later', { parent: script, step: 'b' });
  die();
  h.executor('later');
  expect([h.job(queued).state, h.started()]).toEqual(['cancelled', []]);
});

it.each([
  ['is cancelled', (h, script) => h.ask('cancel', { job_id: script })],
  ['has a marker of its executor', (h, script) => h.ending.add(script)],
  ['has lost its executor', (h) => h.alive.delete(1)],
])('only cancels the step if its script %s', (_, end) => {
  const { h, worker, script, step, die } = running();
  end(h, script);
  die();
  expect([h.job(step).state, stops(h, worker)]).toEqual(['cancelled', [false]]);
});

it('tells the owner whether its script is being ended', () => {
  const { h, script, owner, step } = running();
  expect(h.request(owner, 'cancel', { job_id: step })).not.toHaveProperty('parent_ending');
  h.ending.add(script);
  expect(h.request(owner, 'cancel', { job_id: step })).toMatchObject({ stopped: false, parent_ending: true });
});
