import { expect, it } from 'vitest';
import { summary } from './jobs.js';

it('counts suspended jobs apart from running ones', () => {
  // Without a host, a job that was suspended waits.
  const jobs = [{ state: 'running' }, { state: 'running', suspended: true }, { state: 'waiting', suspended: true }];
  expect(summary(jobs)).toBe('3 jobs: 1 running, 1 suspended, 1 waiting');
});
