/** Which card a job gets, as far as the host's own work decides. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CardHost as Host } from '../../../tests/card-host.js';

const whole = (gpu = 1) => ({ gpu });
const gib = (gpu_gib) => ({ gpu_gib });
const refusal = (h, uses) => h.ask('enqueue', { task: 't', args: {}, options: { uses } }).error?.message;

it.each([
  [[24, 24], [whole(), whole(), whole()], '0 1 -'],
  [[24, 24], [whole(2), whole()], '0,1 -'],
  [[24, 24], [gib(12), gib(12), gib(12), gib(12), gib(1)], '0 1 0 1 -'],
  [[24, 24], [gib(16), gib(16), gib(16)], '0 1 -'],
  [[24, 24], [gib(1), whole(), whole()], '0 1 -'],
  [[24, 24], [whole(), whole(), gib(1)], '0 1 -'],
  [
    [24, 80],
    [
      { gpu: 1, gpu_gib: 40 },
      { gpu: 1, gpu_gib: 40 },
    ],
    '1 -',
  ],
  [[24, 80, 80], [{ gpu: 2, gpu_gib: 40 }, gib(24), gib(1)], '1,2 0 -'],
  [[null, 24], [gib(1), gib(24), whole()], '1 - 0'],
])('on cards of %j GiB, the jobs %j get %s', (sizes, jobs, cards) => {
  const h = new Host(sizes);
  expect(h.where(...jobs.map((uses) => h.use(uses)))).toBe(cards);
});

it('tells the executor its cards, and the job what it has asked for', () => {
  const h = new Host();
  const worker = h.executor('u');
  h.submit('u', { uses: gib(20) });
  h.answer();
  expect(h.take(worker, 'execute')).toMatchObject({ uses: gib(20), units: { gpu: ['0'] }, cards: 'found' });
  const { resources, gpus } = h.ask('inspect', { what: 'resources' }).data;
  expect(resources).toMatchObject([{ name: 'gpu', capacity: 2, used: 1, units: ['0', '1'], holders: [{ count: 1 }] }]);
  expect(gpus.cards.map(({ holders }) => holders)).toMatchObject([[{ task: 'u', gib: 20 }], []]);
});

it.each([
  [[24, 24], whole(3), 'it uses 3 of gpu, but this host has 2'],
  [[24, 24], gib(25), "it uses 25 GiB of one card, but this host's cards have 24 GiB, 24 GiB"],
  [[24, 80], { gpu: 2, gpu_gib: 40 }, 'it uses 2 cards of at least 40 GiB each'],
  [[null], gib(1), "this host's card has an unknown size"],
  [[], whole(), 'it has found no NVIDIA card, because nvidia-smi lists none'],
  [[24], { gpu_gb: 8 }, 'there is no resource gpu_gb; this host has gpu, gpu_gib'],
  [[], { gpu_gb: 8 }, 'this host has none'],
  [[24], { gpu: 1, disk: 1 }, 'there is no resource disk'],
])('on cards of %j GiB, %j is refused', (sizes, uses, message) => {
  const h = new Host(sizes);
  h.answer();
  expect(refusal(h, uses)).toContain(message);
});

it('refuses the jobs of a task whose size no card has, and lets them wait on a host without cards', () => {
  const hostOf = (sizes) => new Host(sizes, {}, { tasks: { t: { uses: gib(80) } } });
  const small = hostOf([24]);
  expect(small.job(small.use({})).error.type).toBe('no_resource');
  expect(refusal(small, {})).toContain("it uses 80 GiB of one card, but this host's card has 24 GiB");
  const empty = hostOf([]);
  const jobs = [empty.use({}), empty.use({})];
  empty.sizes = [80, 80];
  expect(empty.wait(3)).toEqual(jobs);
});

it('gives a job that waits for a whole card the first one that becomes free', () => {
  const h = new Host();
  const [long, short] = [h.use(gib(4)), h.use(gib(4))];
  const [large, later] = [h.use(whole(), { priority: 100 }), h.use(gib(4))];
  expect(h.where(long, short, large, later)).toBe('0 1 - -');
  expect(h.finish(short)).toEqual([large, later]);
});

describe('a step', () => {
  const stepOf = (h, parent, step, uses) => h.use(uses, { parent, step });

  it("borrows GiB of its script's whole card, as far as they go", () => {
    const h = new Host();
    const [other, script] = [h.use(), h.use()];
    const steps = ['a', 'b', 'c'].map((name) => stepOf(h, script, name, gib(10)));
    expect(h.where(other, script, ...steps)).toBe('0 1 1 1 -');
    expect(h.finish(steps[0])).toEqual([steps[2]]);
  });

  it("borrows one of its script's cards", () => {
    const h = new Host([24, 24, 24]);
    const script = h.use(whole(2));
    expect(h.where(...['a', 'b', 'c'].map((name) => stepOf(h, script, name, whole())))).toBe('0 1 -');
  });

  it.each([
    [gib(10), whole()],
    [gib(10), gib(11)],
    [whole(), whole(2)],
  ])('of a script with %j cannot borrow %j', (held, wanted) => {
    const h = new Host();
    expect(h.job(stepOf(h, h.use(held), 'a', wanted)).error.type).toBe('deadlock');
  });

  it('waits for other programs and for a failed query, and is not taken for a deadlock', () => {
    const h = new Host([24]);
    h.allocate(0, 20);
    const step = stepOf(h, h.use({}), 'a', whole());
    h.wait(3);
    h.fault = 'nvidia-smi exited with code 18';
    h.wait(3);
    [h.fault, h.programs] = [null, {}];
    expect(h.wait(3)).toEqual([step]);
  });
});

describe('a resident executor', () => {
  it('holds its GiB between jobs, and is unloaded for a job that needs the whole card', () => {
    const h = new Host([24], { a: { uses: gib(10) }, b: { uses: gib(10) } });
    h.answer();
    expect(h.workOff()).toEqual(['a', 'b']);
    expect(h.loads).toMatchObject([{ units: { gpu: ['0'] }, cards: 'found' }, { units: { gpu: ['0'] } }]);
    const small = h.use(gib(4));
    expect(h.where(small)).toBe('0');
    h.finish(small);
    const job = h.use();
    expect(h.states).toBe('a unloading,b unloading');
    expect([...h.exit('a'), ...h.exit('b')]).toEqual([job]);
  });

  it('runs its jobs without a query, even while the query fails', () => {
    const h = new Host([24], { a: {} });
    h.answer();
    h.workOff();
    h.fault = 'nvidia-smi exited with code 18';
    h.answers = false;
    h.wait(5);
    expect(h.where(h.use({}, {}, 'a'))).toBe('0');
  });

  it("gives a job that needs more than it holds the rest of its own card, and never another's", () => {
    const h = new Host([24, 24], { a: { uses: gib(10) } });
    h.answer();
    h.workOff();
    const job = h.use(gib(20), {}, 'a');
    expect(h.where(job, h.use(gib(24)), h.use(gib(4)), h.use(gib(1)))).toBe('0 1 0 -');
  });
});

describe('a declared gpu', () => {
  const cardsOf = (h) => {
    const worker = h.executor('u');
    h.submit('u', { uses: ['gpu'] });
    expect(h.has(worker, 'execute')).toBe(false);
    h.answer();
    return h.take(worker, 'execute').cards;
  };

  it.each([
    [['0', '1'], null, 'declared'],
    [['0', '2'], null, undefined],
    [['0', '1'], 'nvidia-smi exited with code 18', undefined],
  ])('with the units %j and the fault %j counts as cards: %s', (gpu, fault, cards) => {
    const h = new Host([24, 24], {}, { units: { gpu } });
    h.fault = fault;
    expect(cardsOf(h)).toBe(cards);
  });

  it('is only counted, and causes no further query', () => {
    const h = new Host([24, 24], {}, { units: { gpu: ['0', '1'] } });
    h.allocate(0, 23);
    expect(h.where(h.use())).toBe('0');
    h.wait(10);
    expect(h.answered).toBe(1);
    expect(refusal(h, gib(1))).toContain('there is no resource gpu_gib');
  });

  it('keeps its cards for the running jobs when a reload leaves them to be found, and the other way round', () => {
    const h = new Host([24, 24], {}, { units: { gpu: ['0', '1'] } });
    const declared = h.use();
    h.reload({ units: {} });
    const found = [h.use(gib(20)), h.use(gib(20))];
    expect(h.where(declared, ...found)).toBe('0 1 -');
    h.reload({ units: { gpu: ['0', '1'] } });
    expect(h.where(h.use())).toBe('-');
  });
});

it('never overfills a card, splits no job, and drains its queue', () => {
  const uses = fc.oneof(fc.integer({ min: 1, max: 2 }).map(whole), fc.integer({ min: 1, max: 24 }).map(gib));
  const job = fc.record({ uses, priority: fc.integer({ min: 0, max: 1 }), ends: fc.nat(3) });
  fc.assert(
    fc.property(fc.array(job, { maxLength: 25 }), (jobs) => {
      const sizes = [24, 16, 24];
      const h = new Host(sizes);
      const wanted = new Map();
      const running = [];
      const check = () => {
        const held = sizes.map(() => 0);
        for (const id of running) {
          const [cards, { gpu, gpu_gib }] = [h.job(id).units.gpu, wanted.get(id)];
          expect(cards).toHaveLength(gpu ?? 1);
          for (const card of cards) held[card] += gpu_gib ?? sizes[card];
        }
        expect(held.every((count, at) => count <= sizes[at])).toBe(true);
      };
      let ended = 0;
      const end = (at) => {
        running.push(...h.finish(running.splice(at % running.length, 1)[0]));
        ended++;
        check();
      };
      for (const { uses, priority, ends } of jobs) {
        wanted.set(h.submit('t', { uses, priority, timeout_ms: 600_000 }), uses);
        running.push(...h.started());
        check();
        if (ends === 0) end(wanted.size);
      }
      while (running.length > 0) end(ended);
      expect(ended).toBe(jobs.length);
    }),
    { numRuns: 40 },
  );
});
