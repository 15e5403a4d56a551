import { HIGHEST_INPUT_LIMITS } from '@reelhost/daemon/tasks/offered-args';
import { expect, test } from 'vitest';
import { MAX_PACKS } from './input-list.js';
import { bytesOf, planPacks } from './pack-plan.js';

const GIB = 1024 ** 3;

function packsOf(sizesGib: number[]): number[] {
  const under = { argument: 'assets', place: '/assets' };
  const files = sizesGib.map((size, at) => ({ version: String(at), bytes: size * GIB, under }));
  return planPacks(files, []).fresh.map((pack) => bytesOf(pack) / GIB);
}

test('a file that would take a pack beyond one PUT starts a new pack', () => {
  expect(packsOf([0.75, 4.5])).toEqual([0.75, 4.5]);
  expect(packsOf([4.5, 0.75])).toEqual([4.5, 0.75]);
  expect(packsOf([0.25, 0.25, 6, 0.25])).toEqual([0.5, 6, 0.25]);
});

test('the largest inputs fit into the packs that a runner accepts', () => {
  const sizes = Array.from({ length: HIGHEST_INPUT_LIMITS.maxBytes / GIB }, () => [0.001, 1]).flat();
  expect(packsOf(sizes).length).toBeLessThanOrEqual(MAX_PACKS);
});
