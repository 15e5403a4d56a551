import { expect, it } from 'vitest';
import { RandomHost, SHARED_CARDS } from '../../tests/random-host.js';

it('never over-commits a resource or gives a unit to two jobs, starts no job before its dependency, and starts every runnable job', () => {
  // In 2038 a retry revives a job that is skipped at once, while a cleanup after its failure is due.
  for (const seed of [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 2038]) {
    const host = new RandomHost(seed);
    expect(() => host.run(250), `seed ${seed}`).not.toThrow();
    expect(host.starts).toBeGreaterThan(20);
  }
}, 180_000);

it('never overfills a unit with shares, also while reloads change their number', () => {
  for (const seed of [1, 2, 3, 4, 5, 6, 7, 8]) {
    const host = new RandomHost(seed, SHARED_CARDS);
    expect(() => host.run(250), `seed ${seed}`).not.toThrow();
    expect(host.starts).toBeGreaterThan(20);
  }
}, 180_000);
