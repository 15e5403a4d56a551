/** Units that have several shares. */
import { describe, expect, it } from 'vitest';
import { ShareHost as Host, TWO_EACH } from '../../tests/share-host.js';

it('gives a job the unit with the most free shares, also after a restart', () => {
  const h = new Host(['0', '1', '1', '1', '0']);
  const ids = h.fill(1, 1, 1);
  h.crash();
  const resume = ids.map((job_id) => ({ ...h.runs.get(job_id).ids, job_id, state: 'running' }));
  h.executor('t', { resume });
  expect(h.where(...ids, ...h.fill(1, 1, 1))).toBe('1 0 1 0 1 -');
});

it.each([
  [TWO_EACH, [2, 2, 1], '0 1 -'],
  [TWO_EACH, [4, 1], '0,1 -'],
  [TWO_EACH, [3, 1, 1], '0,1 1 -'],
  [TWO_EACH, [1, 2, 1], '0 1 0'],
  [['0', '1', '1'], [1, 2, 1], '1 - 0'],
  [{ a: 24, b: 300 }, [25, 275, 20, 5], 'b b a -'],
])('in %j, the counts %j get the units %s', (gpu, counts, units) => {
  const h = new Host(gpu);
  expect(h.where(...h.fill(...counts))).toBe(units);
});

it('names each unit once to the executor, and counts shares in the view of the resource', () => {
  const h = new Host();
  const worker = h.executor('u');
  h.use(3, {}, 'u');
  expect(h.take(worker, 'execute')).toMatchObject({ uses: { gpu: 3 }, units: { gpu: ['0', '1'] } });
  expect(h.ask('inspect', { what: 'resources' }).data.resources).toMatchObject([
    { capacity: 4, used: 3, holders: [{ count: 3, units: ['0', '0', '1'] }] },
  ]);
});

it.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])(
  'a stream of small jobs never starves a large one (seed %i)',
  (seed) => {
    const below = (n) => {
      seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
      return Math.floor((seed / 2 ** 32) * n);
    };
    const gpu = [...'012'].flatMap((unit) => Array(1 + below(3)).fill(unit));
    const h = new Host(gpu);
    const running = h.fill(...gpu.map(() => 1));
    const large = h.use(2 + below(gpu.length - 1));
    // The oldest or the second-oldest job ends next, so the claimed units are soon empty.
    for (let ended = 0; !running.includes(large); ended++) {
      expect(ended).toBeLessThan(3 * gpu.length);
      h.use();
      running.push(...h.started());
      running.push(...h.finish(running.splice(below(3) === 0 && running.length > 1 ? 1 : 0, 1)[0]));
    }
  },
);

describe('after a reload', () => {
  it.each([[['0', '1', '1']], [['0', '1']], [['1']]])('an overfull or removed unit blocks no other in %j', (gpu) => {
    const h = new Host(['0', '0', '0']);
    const old = h.fill(1, 1, 1);
    h.reload({ units: { gpu } });
    const room = gpu.filter((unit) => unit === '1');
    const ids = h.fill(...room.map(() => 1), 1);
    expect(h.where(...ids)).toBe([...room, '-'].join(' '));
    expect([h.finish(old[0]), h.finish(old[1])]).toEqual([[], []]);
    expect(h.finish(old[2])).toEqual(gpu.includes('0') ? [ids.at(-1)] : []);
  });

  it('a unit that has gained shares takes only so many more jobs', () => {
    const h = new Host(['0', '1']);
    const ids = h.fill(1, 1, 1, 1, 1);
    h.reload({ units: { gpu: TWO_EACH } });
    expect(h.where(...ids)).toBe('0 1 0 1 -');
  });

  it('jobs that began without a unit take up the first shares', () => {
    const h = new Host();
    h.reload({ units: {}, resources: { gpu: 2 } });
    h.fill(1, 1);
    h.reload({ units: { gpu: ['0', '1', '0', '1'] }, resources: {} });
    expect(h.where(...h.fill(1, 1, 1))).toBe('1 1 -');
  });
});

it('a step borrows shares of its script, on the fewest units', () => {
  const h = new Host();
  const [parent] = h.fill(4);
  const [a, b, whole] = [1, 1, 2].map((count, at) => h.use(count, { parent, step: `s${at}` }));
  expect([h.started(), h.where(a, b, whole)]).toEqual([[a, b], '0 1 -']);
  expect([h.finish(b), h.where(whole)]).toEqual([[whole], '1']);
});

describe("a client's hold", () => {
  it('takes all shares of its unit, also those that a reload adds', () => {
    const h = new Host();
    expect(h.hold('0')).toBe('held');
    const ids = h.fill(1, 1);
    expect(h.hold('0')).toBe('held');
    ids.push(...h.fill(1));
    h.reload({ units: { gpu: ['0', ...TWO_EACH] } });
    expect([h.where(...ids), h.hold('0')]).toEqual(['1 1 -', 'wanted']);
  });

  it('waits until its unit is empty, and keeps later jobs off it', () => {
    const h = new Host();
    const [first] = h.fill(1);
    expect(h.hold('0', { waits: true })).toBe('refused');
    expect(h.where(...h.fill(1, 1, 1))).toBe('1 1 -');
    expect([h.finish(first), h.hold('0', { waits: true })]).toEqual([[], 'held']);
  });
});

describe('resident executors', () => {
  it('share a unit, and a job that needs it whole evicts only them', () => {
    const h = new Host(TWO_EACH, { a: {}, b: {}, c: {} });
    expect(h.loads.map(({ units }) => units.gpu.join())).toEqual(['0', '1', '0']);
    const [whole] = h.fill(2);
    expect(h.states).toBe('a loaded,b unloading,c loaded');
    expect([h.exit('b'), h.where(whole)]).toEqual([[whole], '1']);
  });

  it('give a job its further shares on their own unit', () => {
    const h = new Host(TWO_EACH, { a: {} });
    expect(h.where(h.use(2, {}, 'a'))).toBe('0');
  });

  it('are evicted for a small job if the free shares are claimed', () => {
    const h = new Host(['1'], { a: {} });
    h.reload({ units: { gpu: ['0', '0', '1'] } });
    const [running, whole, small] = h.fill(1, 2, 1);
    expect([h.where(running, whole, small), h.states]).toEqual(['0 - -', 'a unloading']);
    expect([h.exit('a'), h.where(small)]).toEqual([[small], '1']);
  });

  it('cannot starve a job that waits for their unit', () => {
    const h = new Host(['0', '0', '1'], { a: {} });
    h.submit('a', {});
    const [running] = h.started();
    const [other, whole] = h.fill(1, 2);
    expect(h.where(running, other, whole)).toBe('0 0 -');
    const next = h.submit('a', {});
    expect([h.finish(other), h.finish(running), h.states]).toEqual([[], [], 'a unloading']);
    expect([h.exit('a'), h.where(whole, next)]).toEqual([[whole], '0 -']);
  });
});
