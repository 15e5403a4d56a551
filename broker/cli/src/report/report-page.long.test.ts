/** The page of a day, in a real browser where there is one. Names in it come from strangers. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { browserProgram, requires } from '@reelhost/fixtures/harness';
import { expect, it } from 'vitest';
import type { JobEntry } from '../client/history.js';
import { summarizeDay } from '../core/day-summary.js';
import { reportPage, timeOf } from './report-page.js';

const browser = browserProgram();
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

function pageOf(jobs: readonly JobEntry[]): string {
  const day = jobs.map(({ id, what, state, reason, ...times }) => ({ id, what, state, reason, ...timeOf(times) }));
  return reportPage({ title: 'Wednesday', host: EVIL, day: DAY, jobs, summary: summarizeDay(day, DAY) });
}

const hostile = job(EVIL, 70, { what: EVIL, state: 'failed', reason: EVIL, failedOps: 1 });

it('turns no name into markup, and asks for nothing outside the file', () => {
  const page = pageOf([hostile, job('b', 60)]);
  expect(page).toContain('&lt;script&gt;');
  expect(page).not.toMatch(/<script|<img|<link|https?:|url\(|\u202e/);
  expect(pageOf([])).toContain('No job ran on this day.');
});

it.runIf(requires('browser'))('is drawn by a browser as it was written', () => {
  const dir = mkdtempSync(join(tmpdir(), 'rh-page-'));
  try {
    writeFileSync(join(dir, 'day.html'), pageOf([hostile, job('b', 60)]));
    const flags = ['--headless', '--no-sandbox', '--disable-gpu', `--user-data-dir=${join(dir, 'profile')}`];
    const shown = spawnSync(browser ?? '', [...flags, '--dump-dom', `file://${join(dir, 'day.html')}`], {
      encoding: 'utf8',
      env: { PATH: process.env['PATH'], HOME: dir },
    }).stdout;
    expect(shown).toContain('<title>Wednesday</title>');
    expect(shown).not.toMatch(/<script|<img/);
    // Two jobs in the picture of the day, and their ops in that of the busiest hour.
    expect(shown.match(/<rect class="bar /g)).toHaveLength(4);
    expect(shown).toContain('slot 2');
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
});
