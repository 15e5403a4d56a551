/** What other programs' memory does to jobs, and when the broker asks for it. */
import { describe, expect, it } from 'vitest';
import { GIB, CardHost as Host } from '../../../tests/card-host.js';

const gib = (gpu_gib) => ({ gpu_gib });
const MISMATCH = 'nvidia-smi exited with code 18: Failed to initialize NVML: Driver/library version mismatch';

describe('beside other programs', () => {
  it.each([
    [11, { gpu: 1 }, '0'],
    [13, { gpu: 1 }, '-'],
    [11, gib(24), '0'],
    [13, gib(11), '0'],
    [13, gib(12), '-'],
  ])('with %i GiB taken, %j gets the card %s', (taken, uses, card) => {
    const h = new Host([24]);
    h.allocate(0, taken);
    expect(h.where(h.use(uses))).toBe(card);
  });

  it('a whole job prefers the emptiest card', () => {
    const h = new Host([24, 24, 24]);
    h.unlistedMib = { 0: 400 };
    h.allocate(1, 2);
    expect(h.where(h.use(), h.use(), h.use())).toBe('2 0 1');
  });

  it('a job says who has filled the card, and starts when that program has gone', () => {
    const h = new Host([24]);
    h.allocate(0, 1, { name: 'sunshine' });
    h.allocate(0, 19, { pid: 4242 });
    const job = h.use();
    expect(h.why(job)).toBe(
      'GPU 0, where python3 (pid 4242) and other programs use 20.0 of 24 GiB; to run beside it, use gpu_gib in place of gpu (4 GiB are left)',
    );
    expect(h.stats.gpu_fault).toBeUndefined();
    h.programs = {};
    expect(h.wait(2)).toEqual([job]);
  });

  it.each([
    [20, gib(24), '20.0 of 24 GiB; to run beside it, use a smaller gpu_gib (4 GiB are left)'],
    [23.6, { gpu: 1 }, '23.6 of 24 GiB'],
  ])('with %d GiB taken, %j gets only advice that it can follow', (taken, uses, text) => {
    const h = new Host([24]);
    h.allocate(0, taken, { pid: 4242 });
    expect(h.why(h.use(uses))).toBe(`GPU 0, where python3 (pid 4242) uses ${text}`);
  });

  it('the declared size of a job that has not allocated yet counts too, and hides no older program', () => {
    const h = new Host([24]);
    h.allocate(0, 10);
    const [first, second] = [h.use(gib(10)), h.use(gib(10))];
    h.wait(5);
    expect(h.where(first, second)).toBe('0 -');
    expect(h.finish(first)).toEqual([second]);
  });

  it.each([
    ['a process of the job', (id) => ({ jobId: id })],
    ['a process in a container', () => ({})],
    ['a process that the broker cannot see', () => ({ lineage: [] })],
  ])('%s is not foreign', (_, program) => {
    const h = new Host([24]);
    const first = h.use(gib(14));
    h.allocate(0, 14, program(first));
    h.wait(3);
    expect(h.where(h.use(gib(10)))).toBe('0');
  });

  it.each([
    ['an unidentified job takes beyond its size', () => ({}), '-'],
    ['an identified job takes beyond its size', (id) => ({ jobId: id }), '0'],
  ])('memory that %s decides whether the next job fits', (_, program, card) => {
    const h = new Host([24]);
    h.allocate(0, 20, program(h.use(gib(4))));
    h.wait(3);
    expect(h.where(h.use(gib(10)))).toBe(card);
  });

  it('a program that arrives while one job starts up holds back the next job', () => {
    const h = new Host([24]);
    const [first, second] = [h.use(), h.use()];
    h.allocate(0, 20);
    h.wait(2);
    expect([...h.finish(first), ...h.wait(10)]).toEqual([]);
    h.programs = {};
    expect(h.wait(2)).toEqual([second]);
  });

  it("an older program's exit frees its memory while a container runs", () => {
    const h = new Host([24]);
    h.allocate(0, 10);
    h.use(gib(10));
    h.allocate(0, 10);
    const second = h.use(gib(10));
    expect(h.wait(3)).toEqual([]);
    h.programs[0].shift();
    expect(h.wait(3)).toEqual([second]);
  });

  it('a job that cannot fit holds back no smaller one, except for five seconds after a holder has left', () => {
    const h = new Host([24]);
    h.allocate(0, 16);
    const [large, small] = [h.use(), h.use(gib(4))];
    expect(h.where(large, small)).toBe('- 0');
    h.finish(small);
    const next = h.use(gib(4));
    expect(h.wait(4)).toEqual([]);
    expect(h.wait(3)).toEqual([next]);
  });

  it('a job for two cards leaves the free one to later jobs until the other is free too', () => {
    const h = new Host();
    h.allocate(1, 20);
    const [both, first, second] = [h.use({ gpu: 2 }), h.use(), h.use()];
    expect(h.where(both, first, second)).toBe('- 0 -');
    h.programs = {};
    expect(h.wait(3)).toEqual([]);
    expect([...h.finish(first), ...h.wait(3)]).toEqual([both]);
  });

  it('a job that would fit after our work keeps its claim', () => {
    const h = new Host([24]);
    h.allocate(0, 8);
    const [first, large, small] = [h.use(gib(8)), h.use(gib(16)), h.use(gib(2))];
    h.wait(10);
    expect(h.where(first, large, small)).toBe('0 - -');
    expect(h.finish(first)).toEqual([large]);
  });

  it('memory that shows late does not let a later job pass', () => {
    const h = new Host([24]);
    const first = h.use(gib(20));
    const [large, small] = [h.use(), h.use(gib(2))];
    h.unlistedMib = { 0: 20 * GIB };
    h.allocate(0, 1, { jobId: first });
    h.wait(2);
    h.programs = {};
    expect([...h.finish(first), ...h.wait(3)]).toEqual([]);
    h.unlistedMib = {};
    expect(h.wait(2)).toEqual([large]);
    expect(h.where(small)).toBe('-');
  });
});

describe("an executor's own memory", () => {
  it.each([
    ['is listed', { pid: 900 }, { pid: 900, lineage: [900, 1] }, '0'],
    ['is in a container whose processes the broker cannot see', { pid_namespace: 'other' }, {}, '0'],
    ['is listed with a pid of the outer system', {}, { lineage: [] }, '0'],
    ['is not there, and a notebook holds the card', {}, {}, '-'],
  ])('that %s decides whether its job waits', (_, hello, program, card) => {
    const h = new Host([24]);
    h.executor('model', hello);
    h.allocate(0, 20, program);
    expect(h.where(h.use({ gpu: 1 }, {}, 'model'))).toBe(card);
  });

  it('is never assumed for a built-in executor', () => {
    const h = new Host([24]);
    h.allocate(0, 20, { lineage: [] });
    expect(h.where(h.use())).toBe('-');
  });

  it('is freed before the card is judged, also if a resident executor has taken more than it declared', () => {
    const h = new Host([24], { a: { uses: gib(4) } });
    h.answer();
    h.workOff();
    h.allocate(0, 20);
    h.wait(3);
    const job = h.use();
    expect(h.states).toBe('a unloading');
    expect(h.exit('a')).toEqual([]);
    h.programs = {};
    expect(h.wait(2)).toEqual([job]);
  });
});

it("the relay's hold waits for no memory, and a job asks it for the card that is judged afterwards", () => {
  const h = new Host([24]);
  h.allocate(0, 20, { name: 'llama-server' });
  h.answer();
  expect(h.hold()).toBe('held');
  const job = h.use();
  h.wait(10);
  expect(h.hold()).toBe('wanted');
  h.ask('release', { hold_id: 'h' });
  expect(h.wait(2)).toEqual([]);
  h.programs = {};
  expect(h.wait(2)).toEqual([job]);
});

it("stores the peak of a job's memory, with that of its steps", () => {
  const h = new Host([24]);
  const script = h.use();
  const step = h.use(gib(10), { parent: script, step: 'a' });
  h.allocate(0, 3, { jobId: script });
  h.allocate(0, 5, { jobId: step });
  h.allocate(0, 7);
  h.wait(2);
  h.programs = {};
  h.wait(4);
  expect([script, step].map((id) => h.gpuPeaks.get(id) / GIB ** 3)).toEqual([8, 5]);
});

describe('the broker asks', () => {
  it('once at its start, and then only while a GPU job runs or waits', () => {
    const h = new Host();
    h.answers = false;
    expect(h.job(h.use({})).state).toBe('executing');
    h.answers = true;
    h.wait(30);
    h.ask('inspect', { what: 'resources' });
    expect([h.answered, h.stats.gpu_fault, h.gpuQueries]).toEqual([1, undefined, []]);
    const job = h.use();
    h.wait(10);
    expect(h.answered).toBe(7);
    h.finish(job);
    h.wait(30);
    expect(h.answered).toBe(7);
  });

  it("no more often for a resident executor's quick jobs than for one long job", () => {
    const h = new Host([24], { a: {} });
    h.answer();
    h.workOff();
    const before = h.answered;
    for (let n = 0; n < 20; n++) {
      const job = h.use({}, {}, 'a');
      h.pass(100);
      h.finish(job);
      h.pass(100);
    }
    expect(h.answered - before).toBe(2);
  });

  it('anew before a job starts on a card that it has not watched', () => {
    const h = new Host([24]);
    h.answer();
    h.allocate(0, 20);
    expect(h.where(h.use())).toBe('-');
  });

  it('for a client that inspects the cards, but not twice at once or in quick succession', () => {
    const h = new Host();
    h.wait(3);
    const inspect = () => h.ask('inspect', { what: 'gpus' }).data.asking;
    expect([inspect(), inspect(), h.gpuQueries.length]).toEqual([true, true, 1]);
    h.answer();
    expect(inspect()).toBe(false);
  });
});

describe('before the first answer', () => {
  it('jobs are accepted and wait, and those that no card can hold then fail', () => {
    const h = new Host([24]);
    h.answers = false;
    const [job, huge] = [h.use(), h.use(gib(80))];
    expect(h.why(job)).toBe('nvidia-smi to report on the GPUs');
    h.answers = true;
    expect(h.started()).toEqual([job]);
    expect(h.job(huge).error).toMatchObject({ type: 'no_resource', message: expect.stringContaining('24 GiB') });
  });

  it('stored holds keep their cards, and a stored job that no card can hold keeps waiting', () => {
    const h = new Host([24, 24, 80]);
    h.answer();
    expect(h.hold({ units: { gpu: ['0'] } })).toBe('held');
    const [large, part] = [h.use(gib(80)), h.use(gib(20))];
    const [next, huge] = [h.use(gib(20)), h.use(gib(80))];
    h.answers = false;
    h.sizes = [24, 24];
    h.crash();
    const resume = [large, part].map((job_id) => ({ ...h.runs.get(job_id).ids, job_id, state: 'running' }));
    h.runs.set(part, { ...h.runs.get(part), connection: h.executor('t', { resume }) });
    expect(h.hold({ units: { gpu: ['0'] } })).toBe('held');
    h.answers = true;
    h.wait(3);
    expect(h.where(part, next)).toBe('1 -');
    expect(h.why(huge)).toMatch(/^a change of the configuration: it uses 80 GiB/);
    expect(h.finish(part)).toEqual([next]);
  });
});

it.each([true, false])(
  'a failing query holds back only GPU jobs, until it works again (known cards: %s)',
  (isKnown) => {
    const h = new Host();
    if (isKnown) h.answer();
    h.fault = MISMATCH;
    h.wait(3);
    expect(h.stats.gpu_fault).toBeUndefined();
    const [job, plain] = [h.use(), h.use({})];
    h.wait(3);
    expect([h.job(plain).state, h.why(job), h.stats.gpu_fault]).toEqual([
      'executing',
      `the GPUs to answer again: ${MISMATCH}`,
      MISMATCH,
    ]);
    h.fault = null;
    expect(h.wait(2)).toEqual([job]);
    expect(h.stats.gpu_fault).toBeUndefined();
  },
);

describe('work that is shut out of the cards', () => {
  const causes = {
    'a notebook': (h) => h.allocate(0, 20),
    'a failing query': (h) => {
      h.fault = MISMATCH;
    },
  };

  it.each(Object.keys(causes))('by %s claims neither the host nor another resource', (cause) => {
    const h = new Host([24], {}, { resources: { disk: 1 } });
    h.answer();
    causes[cause](h);
    const job = h.use({ gpu: 1, disk: 1 }, { exclusive: true });
    h.wait(3);
    const other = h.use({ disk: 1 });
    expect([h.job(other).state, h.stats.host_taken]).toEqual(['executing', false]);
    [h.fault, h.programs] = [null, {}];
    h.wait(3);
    h.use({});
    expect(h.finish(other)).toEqual([job]);
  });

  it.each(Object.keys(causes))("by %s lets a whole-host job pass a resident executor's first start", (cause) => {
    const h = new Host([24], { a: {} });
    causes[cause](h);
    const job = h.use({}, { exclusive: true });
    expect(h.job(job).state).toBe('executing');
    h.finish(job);
    [h.fault, h.programs] = [null, {}];
    h.wait(3);
    expect(h.states).toBe('a loading');
  });

  it('by a failing query does not keep the card from the relay', () => {
    const h = new Host([24]);
    h.answer();
    h.fault = MISMATCH;
    const job = h.use();
    h.wait(3);
    expect(h.hold()).toBe('held');
    h.fault = null;
    h.wait(3);
    expect(h.hold()).toBe('wanted');
    h.ask('release', { hold_id: 'h' });
    expect(h.started()).toEqual([job]);
  });

  it('as a resident executor that wants more cards than there are holds back no job, step or relay', () => {
    const h = new Host([24], { a: { uses: { gpu: 2 } } });
    for (const submit of [() => h.use(), () => h.use({ gpu: 1 }, { parent: h.use({}), step: 'a' })]) {
      const job = submit();
      expect(h.where(job)).toBe('0');
      h.finish(job);
    }
    expect(h.hold()).toBe('held');
  });

  it('because its card has vanished starts when the card is back', () => {
    const h = new Host([24]);
    const [first, second] = [h.use(), h.use()];
    h.sizes = [];
    expect([...h.wait(3), ...h.finish(first), ...h.wait(5)]).toEqual([]);
    h.sizes = [24];
    expect(h.wait(3)).toEqual([second]);
  });
});
