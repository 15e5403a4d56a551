import { beforeEach, expect, it } from 'vitest';
import { Crowd } from './crowd.js';

let now = 0;
let crowd: Crowd;
beforeEach(() => {
  crowd = new Crowd(() => now);
});

it.each([
  ['was killed just before it', 10, true],
  ['has ended long before it', 60_000, false],
])('tells whether a program ended among others, if its neighbour %s', (_, gapMs, hadOthers) => {
  const [first, second] = [crowd.enter(), crowd.enter()];
  now += 5_000;
  expect(first(5_000)).toBe(true);
  // The processes of the second take a while to go.
  now += gapMs + 2_000;
  expect(second(5_000 + gapMs)).toBe(hadOthers);
});

it('does not take the probe before an encode for its neighbour', () => {
  crowd.enter()(0);
  const encode = crowd.enter();
  now += 10;
  expect(encode(10)).toBe(false);
});

it('calls one waiting job at a time, and none in the gap between two programs', () => {
  const end = crowd.enter();
  const places = [crowd.lineUp(), crowd.lineUp(), crowd.lineUp()];
  const dueAfter = (ms: number): boolean[] => {
    now += ms;
    return places.map((place) => place.isDue());
  };
  expect(dueAfter(60_000)).toEqual([false, false, false]);
  end();
  expect(dueAfter(100)).toEqual([false, false, false]);
  places[1]?.leave();
  expect(dueAfter(60_000)).toEqual([true, false, false]);
  places[0]?.leave();
  expect(dueAfter(0)).toEqual([false, false, true]);
});
