import { expect, it } from 'vitest';
import { standstillText, summary } from './job-totals.js';

it('counts the running jobs that only wait, and marks a count that is incomplete', () => {
  const running = ['fleet', 'waiting'].map((stage) => ({ state: 'running', ops: [{ progress: { stage } }] }));
  expect(summary([...running, { state: 'done' }], ['done'])).toBe('3+ jobs: 2 running (1 of them waiting), 1+ done');
});

it('gives a reason only while no running job advances', () => {
  const job = (stage, detail) => ({ state: 'running', ops: [{ progress: { stage, detail } }] });
  const oldest = job('waiting', 'waiting for a host that offers ocr');
  expect(standstillText([job('waiting', 'waiting for a free host'), oldest])).toContain('offers ocr');
  expect(standstillText([job('fleet', 'on desk'), oldest])).toBeUndefined();
});

it('counts suspended jobs apart from running ones', () => {
  // Without a host, a job that was suspended waits.
  const jobs = [
    { state: 'running', ops: [] },
    { state: 'running', suspended: true },
    { state: 'waiting', suspended: true },
  ];
  expect(summary(jobs)).toBe('3 jobs: 1 running, 1 suspended, 1 waiting');
});
