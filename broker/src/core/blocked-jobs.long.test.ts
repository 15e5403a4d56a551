/** Blocked jobs cost other jobs nothing. They have higher priorities, so the dispatcher meets them first. */
import { retainedBytes } from '@reelhost/fixtures/harness';
import { expect, test } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const BLOCKED = 20_000;
const OTHERS = 100;
const MAX_BYTES_PER_JOB = 2_048;
const idOf = (n) => `b${n.toString(16).padStart(31, '0')}`;

test.each([
  ['a resource', () => ({ uses: ['gpu'] })],
  ['a chain of dependencies', (n) => ({ after: [idOf(n - 1)] })],
])(
  'jobs that wait for %s take little memory, and other jobs read only the first of them',
  (_, blocking) => {
    const host = new SharedHost({}, { resources: { gpu: 1 } });
    host.executor('t');
    const holder = host.submit('t', { id: idOf(0), uses: ['gpu'] });
    expect(host.started()).toEqual([holder]);

    const blocked = new Set();
    const commit = host.journal.commit.bind(host.journal);
    host.journal.commit = (records) => {
      for (const job of records.jobs) if (job.id.startsWith('b') && job.id !== holder) blocked.add(job);
      return commit(records);
    };
    const before = retainedBytes();
    for (let n = 1; n <= BLOCKED; n++) {
      const options = { id: idOf(n), priority: n, ...blocking(n) };
      host.send(host.producer, 'enqueue', { task: 't', args: { text: 'x'.repeat(170) }, options });
      if (n % 50 === 0) host.turn();
    }
    host.sent.set(host.producer, []);
    expect(blocked.size).toBe(BLOCKED);
    expect((retainedBytes() - before) / BLOCKED).toBeLessThan(MAX_BYTES_PER_JOB);

    const read = new Set();
    for (const job of blocked) {
      for (const field of ['state', 'definition']) {
        const value = job[field];
        Object.defineProperty(job, field, { get: () => read.add(job) && value });
      }
    }
    for (let n = 0; n < OTHERS; n++) {
      const other = host.submit('t');
      expect(host.started()).toEqual([other]);
      host.finish(other);
    }
    expect(read.size).toBeLessThanOrEqual(1);

    // The control: a look at them is noticed.
    for (let n = 1; n <= 20; n++) host.job(idOf(n));
    expect(read.size).toBeGreaterThan(10);
  },
  120_000,
);
