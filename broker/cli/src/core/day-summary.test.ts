import { expect, it } from 'vitest';
import { assignLanes, type DayJob, summarizeDay } from './day-summary.js';

const DAY = { from: 0, to: 24 * 60 };
const MINUTE = 60_000;

const run = (from: number, to: number) => ({ from: from * MINUTE, to: to * MINUTE });
function job(id: string, from: number, to: number, more: Partial<DayJob> = {}): DayJob {
  return { id, what: 'ffmpeg', state: 'done', reason: null, runs: [run(from, to)], ...more };
}
const summary = (...jobs: DayJob[]) => summarizeDay(jobs, { from: 0, to: DAY.to * MINUTE });

it('counts overlapping jobs once as busy time, and only within the day', () => {
  const { busyMs, hours } = summary(job('c', 1_430, 1_500), job('b', 60, 90), job('a', 30, 75));
  expect(busyMs).toBe((60 + 10) * MINUTE);
  expect(hours).toHaveLength(24);
  expect(hours.map((share) => Math.round(share * 100))).toEqual([50, 50, ...Array(21).fill(0), 17]);
});

it('names each reason once, the most frequent first, with the latest job', () => {
  const failed = { state: 'failed', reason: 'disk_full' };
  const found = summary(
    job('d', 9, 9, failed),
    job('c', 8, 9, { ...failed, reason: null }),
    job('b', 5, 6, failed),
    job('a', 1, 2),
  );
  expect(found).toMatchObject({ jobs: 4, done: 1, failed: 3 });
  expect(found.failures).toEqual([
    { reason: 'disk_full', count: 2, latest: 'd' },
    { reason: 'without a reason', count: 1, latest: 'c' },
  ]);
});

it('reports how long each kind of job took', () => {
  const other = { what: 'video.compile' };
  const found = summary(job('e', 0, 1), job('d', 0, 9), job('c', 0, 2), job('b', 0, 30, other), job('a', 0, 4, other));
  expect(found.kinds).toEqual([
    { what: 'video.compile', count: 2, medianMs: 17 * MINUTE, longestMs: 30 * MINUTE, totalMs: 34 * MINUTE },
    { what: 'ffmpeg', count: 3, medianMs: 2 * MINUTE, longestMs: 9 * MINUTE, totalMs: 12 * MINUTE },
  ]);
  expect(found.longest).toEqual({ id: 'b', what: 'video.compile', ms: 30 * MINUTE });
  expect(summary()).toMatchObject({ jobs: 0, busyMs: 0, longest: null, failures: [], kinds: [] });
});

it('puts jobs that overlap into lanes of their own, up to a bound', () => {
  const jobs = [run(5, 9), run(2, 6), run(1, 8), run(0, 2)];
  expect(assignLanes(jobs, 9)).toEqual([2, 0, 1, 0]);
  expect(assignLanes(jobs, 2)).toEqual([1, 0, 1, 0]);
});
