/** Which resident executor makes way, and for whom. */
import { describe, expect, it } from 'vitest';
import { ResidentHost } from '../../tests/resident-host.js';

/** Each has started once, in this order, and those that fit are still loaded. */
function models(vram: number, sizes: Record<string, number>): ResidentHost {
  const h = new ResidentHost({}, { resources: { vram } });
  h.executor('other');
  for (const [name, size] of Object.entries(sizes)) {
    h.setRules(name, { uses: { vram: size }, resident_id: h.newId(), start_id: h.newId() });
    h.workOff();
  }
  return h;
}

/** Runs one job after the other. Returns the executors that had to load. */
function loadsFor(h: ResidentHost, tasks: string): string {
  let loads = '';
  for (const task of tasks) {
    h.submit(task);
    loads += h.workOff().join('');
  }
  return loads;
}

describe('the executor that is evicted', () => {
  it('is not a small one that fits beside each of two large ones', () => {
    const h = models(24, { s: 2, a: 20, b: 20 });
    expect(loadsFor(h, 'sasbababsabs')).toBe('abababab');
  });

  it('is the one that has been idle longest', () => {
    const h = models(2, { b: 1, a: 1, c: 1 });
    expect(loadsFor(h, 'abacabacab')).toBe('bcbcb');
  });

  it('is one whose exit suffices, and not two that have been idle longer', () => {
    const h = models(24, { a: 6, b: 6, c: 12 });
    h.submit('other', { uses: { vram: 12 } });
    expect(h.states).toBe('a loaded,b loaded,c unloading');
  });

  it('is joined by others if its exit does not suffice, but by none that can stay', () => {
    const h = models(24, { s: 2, a: 7, b: 7, c: 7 });
    loadsFor(h, 'a');
    h.submit('other', { uses: { vram: 15 } });
    expect(h.states).toBe('s loaded,a loaded,b unloading,c unloading');
  });

  it('is not a small one while the large one still has its turn', () => {
    const h = models(24, { s: 2, a: 20, b: 20 });
    const [first, , second] = ['b', 'a', 'b'].map((task) => h.submit(task));
    expect([h.started(), h.finish(first), h.states]).toEqual([[first], [second], 's loaded,b loaded']);
    expect([h.finish(second), h.states]).toEqual([[], 's loaded,b unloading']);
  });

  it('is not a small one while the large one may still register tasks', () => {
    const h = models(24, { s: 2 });
    h.setRules('a', { uses: { vram: 20 }, resident_id: h.newId(), start_id: h.newId() });
    const encode = h.submit('other', { uses: { vram: 20 } });
    expect([h.load('a'), h.states, h.exit('a')]).toEqual([[], 's loaded,a unloading', [encode]]);
  });

  it('is every resident executor for a job that needs the whole host', () => {
    const h = models(24, { s: 2, a: 20 });
    const alone = h.submit('other', { exclusive: true });
    expect([h.states, h.exit('s'), h.exit('a')]).toEqual(['s unloading,a unloading', [], [alone]]);
  });
});
