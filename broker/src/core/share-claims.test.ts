/** What a waiting job keeps from later jobs, if units have shares. */
import { describe, expect, it } from 'vitest';
import { CardHost } from '../../tests/card-host.js';
import { ShareHost as Host, TWO_EACH } from '../../tests/share-host.js';

describe('the first job that lacks only shares', () => {
  it.each([0, 1])('gets the first unit that becomes free (%i), and no later job starts there before', (unit) => {
    const h = new Host();
    const [first, second, whole, small] = h.fill(1, 1, 2, 1);
    expect(h.where(first, second, whole, small)).toBe('0 1 - -');
    expect(h.job(small).waiting).toEqual({
      reason: 'resource',
      message: `resource gpu, behind job ${whole}, which gets the first unit that has room for it`,
      jobs: [whole],
      resources: ['gpu'],
    });
    expect(h.finish([first, second][unit])).toEqual([whole, small]);
    expect(h.where(whole, small)).toBe(`${unit} ${1 - unit}`);
  });

  it('is not overtaken by a queue of short jobs beside a long one', () => {
    const h = new Host();
    const [long, ...short] = h.fill(...Array(30).fill(1));
    const urgent = h.use(2, { priority: 100 });
    expect(h.where(long, ...short.slice(0, 3))).toBe('0 1 0 1');
    expect([h.finish(short[1]), h.finish(short[0]), h.finish(short[2])]).toEqual([[], [], [urgent, short[3]]]);
  });

  it('lets the later jobs start when it is cancelled', () => {
    const h = new Host();
    const [, , whole, ...small] = h.fill(1, 1, 2, 1, 1);
    h.ask('cancel', { job_id: whole });
    expect(h.started()).toEqual(small);
  });

  it('is not overtaken by the jobs that a script without resources only submits', () => {
    const h = new Host();
    const feeder = h.submit('t');
    h.fill(1, 1, 2);
    h.request(h.client({ from_job: feeder }), 'watch', { job_ids: [h.use(1)] });
    expect(h.started()).toEqual([]);
  });

  it.each(['follow them', 'they are seen to wait for'])('is not overtaken beside scripts with jobs that %s', (kind) => {
    const h = new Host();
    const [long, ...short] = h.fill(1, 1, 1, 1, 1, 1);
    for (const script of [long, ...short.slice(0, 3)]) {
      const child = h.enqueue(h.client({ from_job: script }), 't', kind === 'follow them' ? { after: [script] } : {});
      if (kind !== 'follow them') h.waitIn(script, child);
    }
    const urgent = h.use(2, { priority: 100 });
    for (const script of [short[1], short[0], short[2]]) h.finish(script);
    expect(h.where(long, urgent, short[3])).toBe('0 1 0');
  });

  it('leaves later jobs a unit that could not hold it, even if that has fewer free shares', () => {
    const h = new Host({ a: 8, b: 8, c: 3 });
    expect(h.where(...h.fill(1, 1, 8, 2, 1, 1))).toBe('a b - c c -');
  });

  it('keeps each unit that could be one of several that it needs', () => {
    const h = new Host({ a: 4, b: 4, c: 4, d: 2 });
    expect(h.where(...h.fill(1, 1, 1, 7, 1, 1, 1))).toBe('a b c - d d -');
  });

  it('holds back no earlier job, and none without the resource', () => {
    const h = new Host();
    h.fill(1, 1, 2);
    expect([h.use(1, { priority: 1 }), h.submit('t')]).toEqual(h.started());
  });

  it('is the only one that keeps units, so a second claims only its own size', () => {
    const h = new Host({ a: 8, b: 4, c: 4 });
    expect(h.where(...h.fill(8, 1, 1, 8, 4, 1))).toBe('a b c - - c');
  });
});

describe('a job that lacks more than shares claims only its own size', () => {
  it.each([
    ['its queue', { queues: { q: 1 } }, { queue: 'q' }, 't'],
    ['another resource', { resources: { cpu: 1 } }, { uses: { gpu: 2, cpu: 1 } }, 't'],
    ['a slot', {}, {}, 'u'],
  ])('%s', (_, policy, options, task) => {
    const h = new Host();
    h.reload(policy);
    h.executor('u', { max_concurrency: 1 });
    h.fill(1, 1);
    h.use(2, options, task);
    const small = h.fill(1, 1);
    expect(h.where(...small)).toBe('- -');
    const other = h.submit(task, { ...options, uses: options.uses ? { cpu: 1 } : {}, priority: 1 });
    expect([h.started(), h.where(...small)]).toEqual([expect.arrayContaining([other]), '1 -']);
  });
});

describe('no unit is kept from', () => {
  it('the steps of two scripts on different units', () => {
    const h = new Host(TWO_EACH, { a: {}, b: {} });
    const scripts = ['a', 'b'].map((task) => h.submit(task));
    expect([h.started(), h.where(...scripts)]).toEqual([scripts, '0 1']);
    h.fill(2, 1, 1);
    const steps = scripts.map((parent) => h.use(1, { parent, step: 's' }));
    expect(h.started()).toHaveLength(1);
    expect(h.finish(steps[0])).toEqual([steps[1]]);
  });

  it.each([
    ['wait', {}],
    ['wait passively', { passive_wait: true }],
    ['wait as another user', { isForeign: true }],
  ])('the jobs for which two such scripts %s, also behind equal jobs', (_, hello) => {
    const h = new Host();
    const [first, second, whole, ...small] = h.fill(1, 1, 2, 1, 1);
    const children = [first, second].map((script) => {
      const client = h.client({ within_job: script, ...hello });
      const child = h.enqueue(client, 't', { uses: { gpu: 1 } });
      h.request(client, 'watch', { job_ids: [child] });
      return child;
    });
    expect([h.started(), h.finish(children[0]), h.finish(children[1])]).toEqual([[children[0]], [children[1]], []]);
    expect(h.finish(second)).toEqual([whole, small[0]]);
  });

  it('the jobs that two such scripts watch through an SDK, which names only `from_job`', () => {
    const h = new Host();
    const [first, second, , ...children] = h.fill(1, 1, 2, 1, 1);
    for (const [at, script] of [first, second].entries())
      h.request(h.client({ from_job: script }), 'watch', { job_ids: [children[at]] });
    expect([h.started(), h.finish(children[0])]).toEqual([[children[0]], [children[1]]]);
  });

  it.each([false, true])('the jobs that two such scripts submit and then poll (restart: %s)', (restarts) => {
    const h = new Host();
    const [first, second, whole] = h.fill(1, 1, 2);
    const submitIn = (script: string) => h.enqueue(h.client({ from_job: script }), 't', { uses: { gpu: 1 } });
    // One script cannot block the large job, so both units stay kept.
    const children = [submitIn(first)];
    expect(h.started()).toEqual([]);
    if (restarts) {
      h.crash();
      const resume = [first, second].map((job_id) => ({ ...h.runs.get(job_id).ids, job_id, state: 'running' }));
      h.runs.get(first).connection = h.executor('t', { resume });
    }
    children.push(submitIn(second));
    expect(h.started()).toEqual([children[0]]);
    // The first script can then end, so the units are kept again.
    expect([h.finish(children[0]), h.finish(first)]).toEqual([[], [whole, children[1]]]);
  });

  it.each(['poll', 'watch'])('the jobs that two scripts on found cards %s', (how) => {
    const h = new CardHost();
    const scripts = [h.use({ gpu_gib: 4 }), h.use({ gpu_gib: 4 })];
    const whole = h.use();
    const uses = { gpu_gib: 4 };
    const children = scripts.map((script) => {
      const client = h.client({ from_job: script });
      if (how === 'poll') return h.enqueue(client, 't', { uses });
      const child = h.use(uses);
      h.request(client, 'watch', { job_ids: [child] });
      return child;
    });
    h.wait(1);
    expect(h.where(...scripts, whole, children[0])).toBe('0 1 - 1');
    for (const id of [children[0], scripts[0]]) h.finish(id);
    h.wait(10);
    expect(h.where(whole, children[1])).toBe('0 1');
  });

  it('a dependency of an awaited job', () => {
    const h = new Host();
    const [script, , , , dependency] = h.fill(1, 1, 2, 1, 1);
    h.waitIn(script, h.submit('t', { after: [dependency] }));
    expect(h.started()).toEqual([dependency]);
  });

  it("a loaded resident executor's job, unless it needs a further share", () => {
    const h = new Host({ 0: 4, 1: 4 });
    h.setRules('a', { uses: { gpu: 2 }, resident_id: h.newId(), start_id: h.newId() });
    h.load('a', 4);
    const first = h.submit('a');
    const [other, whole] = h.fill(1, 4);
    const [more, plain] = [h.use(3, {}, 'a'), h.submit('a')];
    expect(h.where(first, other, whole, more, plain)).toBe('0 1 - - 0');
  });
});

it('an awaited job that waits behind an equal one claims no second unit', () => {
  const h = new Host();
  const [first, second, , large, small] = h.fill(1, 1, 2, 2, 1);
  h.waitIn(first, large);
  h.waitIn(second, small);
  expect(h.started()).toEqual([small]);
});

describe('a job that waits for its queue', () => {
  function sweep() {
    const h = new Host();
    h.reload({ queues: { cnn: 1 } });
    const running = h.fill(1, 1, 1, 1);
    const small = [1, 1, 1].map((count) => h.use(count, { queue: 'cnn' }));
    const large = h.use(4, { queue: 'cnn' });
    const others = h.fill(...Array(20).fill(1));
    return { h, running, small, large, others };
  }

  it("claims no share while it is not the queue's next job", () => {
    const { h, running, small, others } = sweep();
    expect(running.flatMap((id) => h.finish(id))).toEqual([small[0], ...others.slice(0, 3)]);
    expect([h.finish(small[0]), h.finish(others[0])]).toEqual([[small[1]], [others[3]]]);
  });

  it('claims them once it is next, and starts', () => {
    const { h, running, small, large, others } = sweep();
    for (const id of [...running, small[0], small[1]]) h.finish(id);
    expect([...others.slice(0, 3), small[2]].flatMap((id) => h.finish(id))).toEqual([large]);
  });

  it('is next if the jobs before it may not start', () => {
    const h = new Host();
    h.reload({ queues: { cnn: 1 } });
    h.executor('u');
    h.setRules('u', { draining: true });
    const [running] = h.fill(1);
    h.use(1, { queue: 'cnn' }, 'u');
    h.use(4, { queue: 'cnn' });
    const holder = h.submit('t', { queue: 'cnn' });
    const [later] = h.fill(1);
    expect([h.job(holder).state, h.finish(running), h.where(later)]).toEqual(['executing', [], '-']);
  });
});
