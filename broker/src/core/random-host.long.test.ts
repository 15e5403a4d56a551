import { expect, it } from 'vitest';
import { RandomHost } from '../../tests/random-host.js';

it('never over-commits a resource, starts no job before its dependency, and starts every runnable job', () => {
  for (let seed = 1000; seed < 1300; seed++) {
    const host = new RandomHost(seed);
    expect(() => host.run(250), `seed ${seed}`).not.toThrow();
    expect(host.starts).toBeGreaterThan(20);
  }
});
