/** Makes jobs for tests of the journal, without a broker around it. */
import { statSync } from 'node:fs';
import { submissionJobId } from '@reelhost/protocol';
import { Job, type JobDefinition, noRecords, type Records } from '../src/core/index.js';
import { SystemEntropy } from '../src/entropy.js';
import type { Journal } from '../src/journal/journal.js';

/** A finished job. */
export function finishedJob(
  seq: number,
  completedAt: number,
  { sessionId = null, ...more }: Partial<Job & Pick<JobDefinition, 'sessionId'>> = {},
): Job {
  const when = { delayMs: null, runAt: null, priority: 0, after: [], needs: null, cwd: null };
  const definition = { task: 't', queue: 'default', maxAttempts: 1, timeoutMs: 30_000, sessionId, ...when };
  const id = `f${seq.toString(16).padStart(31, '0')}`;
  const job = new Job(seq, id, definition, { submitter: 'program', name: undefined }, completedAt - 5, '{"n":1.0}', 9);
  const result = JSON.stringify('r'.repeat(198));
  return Object.assign(job, { state: 'completed', attempt: 1, completedAt, result, resultBytes: 200 }, more);
}

export function recordsOf(jobs: Job[]): Records {
  return { ...noRecords(), jobs: new Set(jobs) };
}

/** Pages written for 100 jobs, numbered from `seq`, that are enqueued, started and settled in a turn each. */
export function pagesOfJobs(journal: Journal, path: string, seq: number): number {
  const entropy = new SystemEntropy();
  journal.database.pragma('wal_checkpoint(TRUNCATE)');
  journal.database.pragma('wal_autocheckpoint = 0');
  for (let n = seq; n < seq + 100; n++) {
    const job = finishedJob(n, n, { id: n % 2 === 0 ? entropy.jobId() : submissionJobId(`s${n}`) });
    Object.assign(job, { completedAt: null, state: 'available', result: null, resultBytes: 0 });
    journal.commit(recordsOf([job]));
    Object.assign(job, { state: 'executing', stored: true });
    journal.commit(recordsOf([job]));
    Object.assign(job, { state: 'completed', completedAt: Date.now(), result: '1', resultBytes: 1 });
    journal.commit(recordsOf([job]));
  }
  const pageBytes = (journal.database.pragma('page_size', { simple: true }) as number) + 24;
  return Math.floor(statSync(`${path}-wal`).size / pageBytes);
}
