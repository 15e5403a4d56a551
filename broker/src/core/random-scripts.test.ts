import { expect, it } from 'vitest';
import { RandomScripts } from '../../tests/random-scripts.js';

it('repeats no step that has succeeded, overlaps no runs, gives no unit twice, and ends every script', () => {
  for (let seed = 1; seed < 9; seed++) {
    const host = new RandomScripts(seed * 7_919, seed % 2 === 0);
    expect(() => host.run(400), `seed ${seed}`).not.toThrow();
    expect(host.starts).toBeGreaterThan(10);
  }
}, 180_000);
