import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const BUG = { type: 'RuntimeError', message: 'CUDA error', traceback: 'Traceback' };
const ONCE = { retries: 0, timeout_ms: 60_000 };

function host(rules: object = { replaces_spoiled: true }, hello: object = {}) {
  const h = new SharedHost({}, { executors: { model: rules } });
  const model = h.executor('model', { max_concurrency: 1, ...hello });
  const begin = (more = {}) => {
    const id = h.submit('model', ONCE, more);
    expect(h.started()).toEqual([id]);
    return id;
  };
  const run = (...errors: (object | null)[]) => {
    for (const error of errors) h.finish(begin(), error ? 'failed' : 'succeeded', error ? { error } : {});
  };
  const states = () => (h.ask('inspect', { what: 'stats' }).data.spoiled ?? []).map(({ state }) => state);
  const replace = () => {
    h.disconnect(model);
    h.ask('executor_exited', { name: 'model', reason: 'exited with code 0' });
    h.executor('model', { max_concurrency: 1 });
  };
  return { h, begin, run, states, replace };
}

it('withholds jobs from the third unhandled exception on, and forgets a replacement an hour after it', () => {
  const { h, run, states, replace } = host();
  run(BUG, BUG, { type: 'bad_input' }, BUG);
  const next = h.submit('model', ONCE);
  expect([h.started(), states()]).toEqual([[], ['replacing']]);
  replace();
  expect([h.started(), states()]).toEqual([[next], ['replaced']]);
  h.finish(next);
  expect(states()).toEqual(['recovered']);
  h.pass(3_600_001);
  expect(states()).toEqual([]);
});

it.each([
  ['a success between them', [BUG, BUG, null, BUG, BUG]],
  ['errors without a stack', Array(4).fill({ type: 'bad_input' })],
  ...['cancelled', 'timeout', 'command_failed', 'invalid_args'].map((type) => [type, Array(4).fill({ ...BUG, type })]),
])('keeps a process after %s', (_, errors) => {
  const { run, states } = host();
  run(...errors);
  expect(states()).toEqual([]);
});

it('does not count what a handler raises after a cancel or a timeout', () => {
  const { h, begin, states } = host();
  for (let job = 0; job < 6; job += 1) {
    const id = begin();
    if (job < 3) h.ask('cancel', { job_id: id });
    else h.pass(ONCE.timeout_ms);
    h.finish(id, 'failed', { error: BUG });
  }
  expect(states()).toEqual([]);
});

it('counts the attempts of one job once', () => {
  const { h, states } = host();
  const id = h.submit('model', { retries: 4 });
  for (let attempt = 0; attempt < 5; attempt += 1) {
    expect(h.started()).toEqual([id]);
    h.finish(id, 'failed', { error: BUG });
    h.pass(1_250 * 2 ** attempt);
  }
  expect(states()).toEqual([]);
});

it('keeps giving jobs to an executor that no supervisor replaces', () => {
  const { run, states } = host({});
  run(BUG, BUG, BUG, BUG);
  expect(states()).toEqual([]);
});

it('keeps a process while it holds a session, and gives a spoiled one no new session', () => {
  const { h, begin, run, states } = host();
  h.ask('open_session', { session_id: 'one', task: 'model' });
  h.finish(begin({ session_id: 'one' }));
  run(BUG, BUG, BUG, BUG);
  expect(states()).toEqual(['in_session']);
  h.ask('close_session', { session_id: 'one' });
  run(BUG);
  h.ask('open_session', { session_id: 'two', task: 'model' });
  h.submit('model', ONCE, { session_id: 'two' });
  expect([h.started(), states()]).toEqual([[], ['replacing']]);
});

it('returns the jobs that a spoiled process had got in advance, without an attempt', () => {
  const { h, run, replace } = host(undefined, { prefetch: 8 });
  run(null);
  const ids = Array.from({ length: 6 }, () => h.submit('model', ONCE));
  expect(h.started()).toEqual(ids);
  for (const id of ids) expect(h.finish(id, 'failed', { error: BUG })).toEqual([]);
  expect(ids.map((id) => h.job(id).attempt)).toEqual([1, 1, 1, 0, 0, 0]);
  replace();
  expect(h.started()).toEqual([ids[3]]);
});
