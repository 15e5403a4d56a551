import { expect, it } from 'vitest';
import { RandomScripts } from '../../tests/random-scripts.js';

it('repeats no step that has succeeded, overlaps no runs, gives no unit twice, and ends every script', () => {
  for (const seed of [1, 2, 3, 4, 5, 6, 104, 130, 150, 1100, 1222]) {
    const host = new RandomScripts(seed * 7_919, seed % 2 === 0);
    expect(() => host.run(400), `seed ${seed}`).not.toThrow();
    expect(host.starts).toBeGreaterThan(10);
  }
}, 180_000);
