/** The page of a day, in a real browser where there is one. Names in it come from strangers. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrowserPage, requires, Scope } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished } from 'vitest';
import type { JobEntry } from '../client/jobs/history.js';
import { summarizeDay } from '../core/day-summary.js';
import { reportPage, runsOf } from './report-page.js';

const DAY = { from: Date.parse('2026-12-16T00:00:00Z'), to: Date.parse('2026-12-17T00:00:00Z') };
const EVIL = `"'><script>document.title='taken'</script><img src=x onerror="document.title='taken'">\u202e`;

function job(id: string, minute: number, more: Partial<JobEntry> = {}): JobEntry {
  const at = (add: number): string => new Date(DAY.from + (minute + add) * 60_000).toISOString();
  const times = { createdAt: at(0), startedAt: at(0), endedAt: at(20) };
  const op = { id, op: 'ffmpeg', state: 'done' as const, ...times, reason: null, progress: null };
  const entry = {
    id,
    from: 'gateway' as const,
    what: 'video.compile',
    state: 'done' as const,
    reason: null,
    failedOps: 0,
  };
  return { ...entry, ...times, ops: [op], ...more };
}

function summaryOf(jobs: readonly JobEntry[]) {
  return summarizeDay(
    jobs.map((one) => ({ ...one, runs: runsOf(one) })),
    DAY,
  );
}

function pageOf(jobs: readonly JobEntry[]): string {
  return reportPage({ title: 'Wednesday', host: EVIL, day: DAY, jobs, summary: summaryOf(jobs) });
}

const hostile = job(EVIL, 70, { what: EVIL, state: 'failed', reason: EVIL, failedOps: 1 });

it('escapes names in the HTML, and loads nothing from outside the file', () => {
  const page = pageOf([hostile, job('b', 60)]);
  expect(page).toContain('&lt;script&gt;');
  expect(page).not.toMatch(/<script|<img|<link|https?:|url\(|\u202e/);
  expect(pageOf([])).toContain('No job ran on this day.');
});

it('leaves out the time in which an op was suspended', () => {
  const ops = job('a', 0).ops.map((op) => ({ ...op, suspendedMs: 15 * 60_000 }));
  expect(summaryOf([job('a', 0, { ops })]).busyMs).toBe(5 * 60_000);
});

it('counts only the time in which an op ran', () => {
  const [first, second] = [job('a', 0), job('a', 50)].flatMap(({ ops }) => ops);
  const never = job('never-ran', 0, { state: 'cancelled', ops: [{ ...first, startedAt: null, state: 'cancelled' }] });
  const retrying = job('retrying', 0, { state: 'waiting', ops: [{ ...first, endedAt: null, state: 'waiting' }] });
  const jobs = [never, retrying, job('a', 0, { ops: [first, second] })];
  const ms = 40 * 60_000;
  expect(summaryOf(jobs)).toMatchObject({ jobs: 3, busyMs: ms, longest: { id: 'a', ms }, kinds: [{ count: 1 }] });
  expect(pageOf(jobs)).not.toMatch(/never-ra|retrying|slot 2/);
  expect(pageOf([never])).toContain('No job ran on this day.');
});

it.runIf(requires('browser'))('fits every screen, and a colour means the same in both charts', async () => {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const file = join(await scope.tempDir('page'), 'day.html');
  writeFileSync(file, pageOf([hostile, job('b', 60, { from: 'local', what: 'x'.repeat(200) })]));
  const page = await BrowserPage.open(scope, `file://${file}`);
  await page.shows('Running time');
  expect(await page.value('[document.title, document.querySelector("script, img")]')).toEqual(['Wednesday', null]);
  for (const width of [390, 800, 1_240]) {
    await page.picture(width);
    const shown = (await page.value(`[...document.querySelectorAll('rect.bar, td, .legend span')]
      .map((one) => ({ fill: one.matches('rect') && getComputedStyle(one).fill, ...one.getBoundingClientRect().toJSON() }))
      .filter((one) => one.width > 0)`)) as { fill: string | false; right: number }[];
    expect(Math.max(...shown.map(({ right }) => right))).toBeLessThanOrEqual(width);
    const [gateway, local, ...inTheHour] = shown.flatMap(({ fill }) => fill || []);
    expect(gateway).not.toBe(local);
    expect(inTheHour).toEqual([gateway, local]);
  }
});
