import { describe, expect, it } from 'vitest';
import { ResidentHost } from '../../tests/resident-host.js';

const LONG = { timeout_ms: 80_000_000 };
const GPU = { uses: ['gpu'], ...LONG };

/** Both have started once, and `b` is loaded, with 9 s of its turn left. */
function twoModels(slots = 1, rules = {}): ResidentHost {
  const h = new ResidentHost({ a: {}, b: rules });
  h.executor('other');
  h.load('a');
  h.exit('a');
  h.load('b', slots);
  return h;
}

function script(h: ResidentHost, task = 'other', options = {}): (step: string, more?: object) => string {
  const parent = h.submit(task, { ...LONG, ...options });
  return (step, more = {}) => h.submit(step, { parent, step: h.newId(), ...more });
}

describe('the hold of a resident executor', () => {
  it('goes to each one in turn, ahead of waiting jobs, and lasts until its process is gone', () => {
    const h = new ResidentHost({ a: {}, b: {} });
    h.executor('other');
    const encode = h.submit('other', { ...GPU, priority: 9 });
    expect(h.job(h.submit('a')).waiting.message).toBe('an executor that serves a; a is loading; b has not loaded yet');
    expect([h.load('a'), h.states]).toEqual([[], 'a unloading']);
    expect([h.exit('a'), h.states]).toEqual([[], 'b loading']);
    h.load('b');
    h.crash();
    h.executor('other');
    h.pass(86_400_000);
    expect(h.job(encode).waiting.message).toBe('resource gpu, held by executor b (unloading)');
    expect(h.exit('b')).toEqual([encode]);
    h.finish(encode);
    expect(h.states).toBe('a loading');
  });

  it('is shared by its jobs, which do not pass an earlier encode', () => {
    const h = twoModels(3);
    const jobs = [h.submit('b'), h.submit('b')];
    const encode = h.submit('other', GPU);
    h.submit('b');
    expect(h.started()).toEqual(jobs);
    expect(h.ask('inspect', { what: 'resources' }).data.resources).toMatchObject([
      { used: 1, holders: [{ executor: 'b', resident: 'loaded', units: ['0'] }] },
    ]);
    for (const job of jobs) expect(h.finish(job)).toEqual([]);
    expect(h.exit('b')).toEqual([encode]);
  });

  it('goes to a client that waits for its very unit, although another unit is free', () => {
    const h = new ResidentHost({ a: {} }, { units: { gpu: ['0', '1'] } });
    const first = h.submit('a');
    h.load('a');
    const wish = { hold_id: 'r', name: 'relay', uses: ['gpu'], units: { gpu: ['0'] }, timeout_ms: 9_000, waits: true };
    expect(h.ask('hold', wish).state).toBe('refused');
    h.submit('a');
    expect(h.finish(first)).toEqual([]);
    expect(h.ask('hold', wish).state).toBe('refused');
    h.exit('a');
    expect(h.ask('hold', wish).state).toBe('held');
    expect(h.loads).toMatchObject([{ state: 'loading', units: { gpu: ['1'] } }]);
  });

  it.each([
    ['a pause', (h) => h.pause(true)],
    ['a whole-host job', (h) => h.submit('other', { exclusive: true })],
    ['idle_stop_ms', (h) => h.setRules('b', { idle_stop_ms: 500 })],
  ])('ends for %s after its job, despite an open session', (_, cause) => {
    const h = twoModels();
    h.ask('open_session', { session_id: 's', task: 'b' });
    const job = h.submit('b');
    cause(h);
    h.pass(1_000);
    expect([h.started(), h.states]).toEqual([[job], 'b loaded']);
    h.finish(job);
    h.pass(600);
    expect([h.started(), h.states]).toEqual([[], 'b unloading']);
  });

  it('lasts while work goes on after its outcome', () => {
    const h = twoModels();
    const [job] = [h.submit('b'), h.submit('a')];
    h.started();
    h.finish(job, 'succeeded', { working: true });
    h.pass(60_000);
    expect([h.job(job).state, h.states]).toEqual(['completed', 'b loaded']);
    h.finish(job);
    expect(h.states).toBe('b unloading');
  });

  it('counts as stuck while hung work keeps a restarted executor from registering the task of a job', () => {
    const h = twoModels();
    const stuck = (): unknown => h.ask('inspect', { what: 'stats' }).data.stuck_work;
    const hung = h.submit('b');
    h.started();
    h.finish(hung, 'succeeded', { working: true });
    const mistyped = h.submit('typo');
    h.pass(61_000);
    expect(stuck()).toBeUndefined();
    h.ask('cancel', { job_id: mistyped });
    h.setRules('a', { resident_id: h.newId() });
    expect(stuck()).toBeUndefined();
    h.submit('a');
    expect(stuck()).toMatchObject([{ job_id: hung, executor: 'b', blocking: true }]);
  });

  it('outlasts a pause with ignore_pause, and jobs without resources', () => {
    const h = twoModels(1, { ignore_pause: true });
    h.submit('other');
    h.pause(true);
    expect([h.started().length, h.states]).toEqual([1, 'b loaded']);
  });

  it('ends if its process does not come back to a new broker', () => {
    const h = twoModels();
    h.crash();
    h.submit('b');
    expect(h.states).toBe('b loaded');
    h.pass(200_100);
    h.exit('b');
    expect(h.states).toBe('b loading');
  });
});

describe('a turn', () => {
  it('lets jobs pass those of another resident executor for ten times as long as the start took', () => {
    const h = twoModels();
    const [b1, a1, b2] = ['b', 'a', 'b', 'b'].map((task) => h.submit(task));
    h.started();
    h.pass(8_900);
    expect(h.finish(b1)).toEqual([b2]);
    h.pass(200);
    expect([h.finish(b2), h.exit('b'), h.load('a')]).toEqual([[], [], [a1]]);
  });

  it.each([
    ['a higher priority', (h) => h.submit('a', { priority: 1 })],
    ['an encode behind such a job', (h) => [h.submit('a'), h.submit('other', GPU)]],
  ])('does not let a job pass %s', (_, submit) => {
    const h = twoModels();
    const first = h.submit('b');
    submit(h);
    h.submit('b');
    h.started();
    expect([h.finish(first), h.exit('b'), h.states]).toEqual([[], [], 'a loading']);
  });

  it('applies to steps too', () => {
    const h = twoModels();
    const step = script(h);
    const [b1, a1, b2] = ['b', 'a', 'b'].map((task) => step(task));
    h.started();
    expect([h.finish(b1), h.finish(b2), h.exit('b'), h.load('a')]).toEqual([[b2], [], [], [a1]]);
  });
});

describe('a load', () => {
  it("does not count towards a job's timeout", () => {
    const h = twoModels();
    const job = h.submit('a', { timeout_ms: 5_000 });
    h.exit('b');
    h.pass(290_000);
    expect(h.job(job).waiting.message).toBe('executor a, which is loading');
    h.load('a');
    h.finish(job);
    expect(h.job(job)).toMatchObject({ state: 'completed', attempt: 1 });
  });

  it.each([
    ['an encode of higher priority', (h) => h.submit('other', { ...GPU, priority: 1 })],
    ["another model's job of higher priority", (h) => h.submit('b', { priority: 1 })],
    ['a whole-host job of higher priority', (h) => h.submit('other', { exclusive: true, priority: 1 })],
  ])('serves the job that has asked for it, and no other, before %s', (_, submit) => {
    const h = twoModels();
    const [job] = [h.submit('a'), h.submit('a')];
    h.exit('b');
    submit(h);
    expect([h.load('a'), h.states]).toEqual([[job], 'a loaded']);
    expect([h.finish(job), h.states]).toEqual([[], 'a unloading']);
  });

  it('ends with a pause if it only serves to learn the tasks, but not if a job has asked for it', () => {
    const first = new ResidentHost({ a: {} });
    first.pause(true);
    expect([first.states, first.exit('a'), first.states]).toEqual(['a unloading', [], '']);
    first.pause(false);
    expect(first.states).toBe('a loading');

    const h = twoModels();
    const job = h.submit('a');
    h.exit('b');
    h.pause(true);
    expect(h.load('a')).toEqual([job]);
  });

  it('is ended after five minutes, and tried again behind the waiting jobs', () => {
    const h = twoModels();
    h.submit('a', { priority: 1 });
    const other = h.submit('b');
    h.exit('b');
    h.pass(300_100);
    expect(h.states).toBe('a overdue');
    h.exit('a', { start_id: undefined });
    h.setRules('a', { start_id: h.newId() });
    expect(h.load('b')).toEqual([other]);
    h.submit('b');
    expect([h.finish(other), h.exit('b'), h.states]).toEqual([[], [], 'a loading']);
  });
});

describe('the start after an overdue one', () => {
  /** Lets a start hang until it is overdue, and the next one begin. Returns its limit in minutes. */
  function hang(h: ResidentHost): number {
    let minutes = 0;
    h.pass(100);
    for (; h.states === 'a loading' && minutes < 100; minutes++) h.pass(60_000);
    expect(h.loads).toMatchObject([{ state: 'overdue', limit_ms: minutes * 60_000 }]);
    h.exit('a');
    return minutes;
  }

  it.each([
    [undefined, [5, 5, 5]],
    [60_000, [5, 5, 5]],
    [1_800_000, [5, 10, 20, 30, 30]],
  ])('gets twice the last limit, up to a timeout_ms of %s', (timeoutMs, limits) => {
    const h = new ResidentHost({ a: { timeout_ms: timeoutMs } });
    expect(limits.map(() => hang(h))).toEqual(limits);
  });

  it('follows a new timeout_ms, also through a restart of the executor and of the broker', () => {
    const h = new ResidentHost({ a: {} });
    hang(h);
    h.setRules('a', { timeout_ms: 3_600_000, resident_id: h.newId() });
    h.crash();
    expect(hang(h)).toBe(10);
  });

  it.each([
    ['has loaded', (h) => [h.pass(480_000), h.load('a'), h.exit('a'), h.submit('a')]],
    ['has crashed', (h) => h.exit('a')],
  ])('is the last start with a longer limit if the executor %s', (_, end) => {
    const h = new ResidentHost({ a: { timeout_ms: 3_600_000 } });
    hang(h);
    end(h);
    expect(hang(h)).toBe(5);
  });
});

describe('a step fails at once', () => {
  it('if its script holds what its resident executor needs', () => {
    const h = twoModels();
    const step = script(h, 'other', GPU);
    h.exit('b');
    expect(h.job(step('a')).error.message).toContain('nothing is lent to or by the resident executor a');
  });

  it("if it needs what its parent's resident executor holds, unless it runs there too", () => {
    const h = twoModels(2);
    const step = script(h, 'b');
    expect([step('a'), step('other', GPU), step('other'), step('b')].map((id) => h.job(id).state)).toEqual([
      'discarded',
      'discarded',
      'executing',
      'executing',
    ]);
  });
});
