/** Jobs of mixed sizes on units of mixed sizes, with priorities, a limited queue, and scripts that wait for a job. */
import { expect, it } from 'vitest';
import { ShareHost } from '../../tests/share-host.js';

type Model = { id: string; size: number; priority: number; queue: string; awaits?: Model; isAwaited?: boolean };

const sum = (counts: number[]): number => counts.reduce((total, count) => total + count, 0);

/** Searches all sets of units for the smallest ones that could hold `size` shares. */
function smallestSets(sizes: number[], size: number): string[][] {
  const sets = Array.from({ length: 2 ** sizes.length }, (_, bits) =>
    [...sizes.keys()].filter((at) => bits & (1 << at)),
  );
  const enough = sets.filter((set) => sum(set.map((at) => sizes[at])) >= size);
  const fewest = Math.min(...enough.map((set) => set.length));
  return enough.filter((set) => set.length === fewest).map((set) => set.map(String));
}

/** Returns how often a job started while an earlier one lacked only shares. */
function play(seed: number): number {
  const below = (n: number): number => {
    seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((seed / 2 ** 32) * n);
  };
  const sizes = Array.from({ length: 2 + below(3) }, () => [2, 3, 4, 8, 8, 140][below(6)]);
  const h = new ShareHost({ ...sizes }, {}, 64);
  h.reload({ queues: { limited: 1 } });
  let waiting: Model[] = [];
  const running = new Set<Model>();
  const clients = new Map<string, number>();
  let overtakes = 0;

  const submit = (size: number): Model => {
    const options = { priority: Number(below(6) === 0), queue: below(4) === 0 ? 'limited' : `q${below(2)}` };
    const job = { id: h.use(size, options), size, ...options };
    waiting = [...waiting, job].sort((a, b) => b.priority - a.priority);
    return job;
  };
  const observe = (ids: string[]): void => {
    const started = waiting.filter(({ id }) => ids.includes(id));
    const line = waiting;
    waiting = waiting.filter((job) => !started.includes(job));
    if (started.length === 0) return;
    const { holders } = h.ask('inspect', { what: 'resources' }).data.resources[0];
    const [first] = waiting;
    for (const job of started) {
      running.add(job);
      const { units } = holders.find(({ job_id }) => job_id === job.id);
      expect(units).toHaveLength(job.size);
      expect(smallestSets(sizes, job.size)).toContainEqual([...new Set(units)].sort());
      if (!first || first.queue === 'limited' || job.isAwaited || line.indexOf(job) < line.indexOf(first)) continue;
      overtakes++;
      expect(
        smallestSets(sizes, first.size)
          .flat()
          .filter((unit) => units.includes(unit)),
      ).toEqual([]);
    }
    expect(holders).toHaveLength(running.size);
    const held = holders.flatMap(({ units }) => units);
    for (const [at, size] of sizes.entries())
      expect(held.filter((unit) => unit === String(at)).length).toBeLessThanOrEqual(size);
  };
  /** Ends a job that can end. A script can if its job has ended, or if the broker says that it never will. */
  const finishOne = (): void => {
    const isFree = ({ awaits }: Model): boolean => !awaits || (!running.has(awaits) && !waiting.includes(awaits));
    const isTold = ({ awaits, id }: Model): boolean =>
      h.request(clients.get(id), 'inspect', { what: 'job', id: awaits?.id }).data.waiting?.endless !== undefined;
    const free = [...running].filter(isFree);
    const job = free.length > 0 ? free[below(free.length)] : [...running].find(isTold);
    if (job === undefined) throw new Error('the queue does not drain');
    running.delete(job);
    observe(h.finish(job.id));
  };

  for (let step = 0; step < 120; step++) {
    const dice = below(10);
    const script = [...running].find(({ awaits }) => !awaits);
    if (dice < 4 && running.size > 0) finishOne();
    else if (dice === 4 && script !== undefined) {
      script.awaits = submit(1);
      observe(h.started());
      script.awaits.isAwaited = true;
      clients.set(script.id, h.waitIn(script.id, script.awaits.id));
    } else submit(1 + below([2, 2, 4, Math.max(...sizes), sum(sizes)][below(5)]));
    observe(h.started());
  }
  while (running.size + waiting.length > 0) finishOne();
  return overtakes;
}

it('overfills no unit, starts no later job on a unit that could hold the first waiting one, and drains the queue', () => {
  let overtakes = 0;
  for (let seed = 1; seed <= 30; seed++) {
    expect(() => {
      overtakes += play(seed);
    }, `seed ${seed}`).not.toThrow();
  }
  expect(overtakes).toBeGreaterThan(100);
}, 120_000);
