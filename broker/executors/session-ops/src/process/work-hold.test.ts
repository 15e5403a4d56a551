import { expect, it } from 'vitest';
import { holdAware, onlyHolds } from './work-hold.js';

const PAUSED = { stage: 'paused', detail: 'gaming', held: true };

function passed(filter, reports) {
  const seen = [];
  const progress = filter((report) => seen.push(report));
  for (const report of reports) progress(report);
  return seen;
}

it('late progress of a suspended job does not restart its timeout, and the percentage stays', () => {
  const at = (percent: number) => ({ stage: 'ffmpeg', percent });
  expect(passed(holdAware, [at(40), PAUSED, at(41), { stage: 'resumed' }, at(42)])).toEqual([
    at(40),
    { ...PAUSED, percent: 40 },
    { ...PAUSED, percent: 41 },
    { stage: 'resumed', percent: 41 },
    at(42),
  ]);
});

it('a coordinator that only repeats the state of its chunks goes on without a report of `resumed`', () => {
  const reports = [PAUSED, { stage: 'ffmpeg' }].map((report) => ({ ...report, coordinating: true }));
  expect(passed(holdAware, reports)).toEqual(reports);
});

it('a program whose progress is hidden still reports its suspension', () => {
  expect(passed(onlyHolds, [{ stage: 'ffmpeg' }, PAUSED, { stage: 'resumed' }])).toEqual([
    PAUSED,
    { stage: 'resumed' },
  ]);
});

it('drops the pace of a late report while the job is suspended, so that the reason stays visible', () => {
  const late = { stage: 'ffmpeg', pace: { speed: 2 } };
  expect(passed(holdAware, [late, PAUSED, late]).map(({ pace }) => pace)).toEqual([late.pace, undefined, undefined]);
});
