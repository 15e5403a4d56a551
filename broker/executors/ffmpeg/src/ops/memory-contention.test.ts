import { beforeEach, expect, it } from 'vitest';
import { MemoryContention, type QueuePosition } from './memory-contention.js';

let now = 0;
let contention: MemoryContention;
beforeEach(() => {
  contention = new MemoryContention(() => now);
});

it.each([
  ['was killed just before it', 10, true],
  ['has ended long before it', 60_000, false],
])('tells whether a program ended among others, if its competitor %s', (_, gapMs, hadOthers) => {
  const [first, second] = [contention.enter(), contention.enter()];
  now += 5_000;
  expect(first.end(5_000)).toBeDefined();
  // The processes of the second take a while to go.
  now += gapMs + 2_000;
  expect(second.end(5_000 + gapMs) !== undefined).toBe(hadOthers);
});

it('does not count the probe before an encode as its competitor', () => {
  contention.enter().end(0);
  const encode = contention.enter();
  now += 10;
  expect(encode.end(10)).toBeUndefined();
});

it('restarts one waiting job at a time, and none in the gap between two programs', () => {
  const program = contention.enter();
  const positions = [contention.lineUp(0), contention.lineUp(0), contention.lineUp(0)];
  const dueAfter = (ms: number): boolean[] => {
    now += ms;
    return positions.map((position) => position.tryRestart());
  };
  expect(dueAfter(60_000)).toEqual([false, false, false]);
  program.end(60_000);
  expect(dueAfter(100)).toEqual([false, false, false]);
  positions[1]?.leave();
  expect(dueAfter(60_000)).toEqual([true, false, false]);
  expect(dueAfter(60_000)).toEqual([false, false, false]);
  positions[0]?.leave();
  expect(dueAfter(0)).toEqual([false, false, true]);
});

it("reports the others' memory from the last poll at which the killed program lived", () => {
  const [killed] = [contention.enter(), contention.enter()];
  killed.onMeasured(900, 500);
  killed.onMeasured(900, 400);
  killed.onMeasured(0, 30);
  expect(killed.end(0)).toBe(400);
});

/** Runs a program that uses the next of these sizes each second. @returns the second in which each job starts over */
function restartSeconds(positions: QueuePosition[], sizes: number[]): (number | undefined)[] {
  const program = contention.enter();
  const seconds: (number | undefined)[] = positions.map(() => undefined);
  for (const [second, bytes] of sizes.entries()) {
    now += 1_000;
    program.onMeasured(bytes, 0);
    for (const [index, position] of positions.entries()) if (position.tryRestart()) seconds[index] = second;
  }
  return seconds;
}

const steady = (bytes: number, seconds = 30): number[] => Array(seconds).fill(bytes);

it.each([
  ['a job starts after ten seconds below half', [100], steady(49), [10]],
  ['a job waits at half', [100], steady(50), [undefined]],
  ['a peak begins the ten seconds anew', [100], [...steady(1, 8), 50, ...steady(1)], [19]],
  ['two jobs do not start into the same free memory', [100, 100], [...steady(1, 15), ...steady(90)], [10, undefined]],
  ['a small job that has started over blocks no other', [100, 100], steady(1), [10, 21]],
  ['a job that still lacks memory blocks no other', [10, 100], steady(10), [undefined, 10]],
])('%s', (_, othersAtKill, sizes, expected) => {
  const positions = othersAtKill.map((bytes) => contention.lineUp(bytes));
  expect(restartSeconds(positions, sizes)).toEqual(expected);
});
