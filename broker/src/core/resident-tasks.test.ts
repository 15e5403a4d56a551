/** Jobs of tasks that a resident executor has not registered yet. */
import { describe, expect, it } from 'vitest';
import { ResidentHost } from '../../tests/resident-host.js';

const GPU = { uses: ['gpu'], timeout_ms: 80_000_000 };

/** `a` has made way right after its first task, and `b` is loaded. */
function twoModels(rules = {}): ResidentHost {
  const h = new ResidentHost({ a: rules, b: {} });
  h.executor('other');
  h.load('a');
  h.exit('a');
  h.load('b');
  return h;
}

function search(h: ResidentHost): void {
  h.pass(60_100);
  expect([h.states, h.exit('b'), h.states, h.load('a')]).toEqual(['b unloading', [], 'a loading', []]);
}

describe('a task that is registered late', () => {
  it.each([{}, { idle_stop_ms: 2_000 }])('is found for its job, with %j', (rules) => {
    const h = twoModels(rules);
    const job = h.submit('late');
    search(h);
    h.pass(50_000);
    expect(h.register('a', 'late')).toEqual([job]);
  });

  /** `b` has loaded for a job of its late task, and an encode waits. */
  function reloaded() {
    const h = twoModels();
    h.register('b', 'late');
    const [first, job, encode] = [h.submit('other', GPU), h.submit('late'), h.submit('other', GPU)];
    h.exit('b');
    h.finish(first);
    h.load('b');
    h.pass(50_000);
    expect(h.states).toBe('b loaded');
    return { h, job, encode };
  }

  it('is awaited in later loads', () => {
    const { h, job, encode } = reloaded();
    expect([h.register('b', 'late'), h.finish(job), h.exit('b')]).toEqual([[job], [], [encode]]);
  });

  it('is no longer awaited once its job is cancelled', () => {
    const { h, job } = reloaded();
    h.ask('cancel', { job_id: job });
    expect(h.states).toBe('b unloading');
  });

  it('is forgotten if it does not come again', () => {
    const { h, encode } = reloaded();
    h.pass(10_000);
    expect([h.states, h.exit('b'), h.finish(encode), h.states]).toEqual(['b unloading', [encode], [], '']);
  });
});

describe('a mistyped task', () => {
  it('costs one load, and none during a pause', () => {
    const h = twoModels();
    h.pass(61_000);
    h.submit('typo');
    h.pause(true);
    h.exit('b');
    h.pass(600_000);
    expect(h.states).toBe('');
    h.pause(false);
    h.pass(60_100);
    h.load('a');
    h.pass(600_000);
    const job = h.submit('b');
    expect([h.exit('a'), h.load('b'), h.finish(job)]).toEqual([[], [job], []]);
    h.pass(600_000);
    expect(h.states).toBe('b loaded');
  });

  it('blocks no other job, and does not cause a model to be unloaded again between its regular jobs', () => {
    const h = twoModels();
    h.submit('typo');
    search(h);
    const first = h.submit('b');
    expect([h.states, h.exit('a'), h.load('b'), h.finish(first)]).toEqual(['a unloading', [], [first], []]);
    for (let round = 0; round < 3; round++) {
      h.pass(90_000);
      const job = h.submit('b');
      expect([h.started(), h.finish(job)]).toEqual([[job], []]);
    }
  });
});

describe('a step whose script keeps a new resident executor from starting', () => {
  function stepOf(task: string, executors = {}) {
    const h = new ResidentHost({}, { units: { gpu: ['0'] }, executors });
    h.executor('other');
    const parent = h.submit('other', GPU);
    h.setRules('a', { uses: ['gpu'], resident_id: h.newId(), start_id: h.newId() });
    const step = h.submit(task, { parent, step: 'one' });
    h.pass(1_000);
    return { h, step };
  }

  it('fails at once if no other executor is to come', () => {
    const { h, step } = stepOf('a');
    expect(h.job(step).error.message).toContain('no executor serves a, and the resources of executor a are held');
  });

  it.each([
    ['slow', 'executing'],
    ['a', 'discarded'],
  ])('waits for an executor that is still starting, and one of the task %s is then %s', (task, state) => {
    const { h, step } = stepOf(task, { slow: {} });
    expect(h.job(step).state).toBe('available');
    h.executor('slow');
    h.pass(1_000);
    expect(h.job(step).state).toBe(state);
  });
});
