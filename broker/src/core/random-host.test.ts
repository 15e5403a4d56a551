import { expect, it } from 'vitest';
import { RandomHost } from '../../tests/random-host.js';

it('never over-commits a resource or gives a unit to two jobs, starts no job before its dependency, and starts every runnable job', () => {
  for (let seed = 1; seed < 13; seed++) {
    const host = new RandomHost(seed);
    expect(() => host.run(250), `seed ${seed}`).not.toThrow();
    expect(host.starts).toBeGreaterThan(20);
  }
}, 180_000);
