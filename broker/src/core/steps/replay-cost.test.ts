/** Counts the step records that the broker reads while it replays a script. */
import { afterEach, expect, it, vi } from 'vitest';
import { SharedHost } from '../../../tests/shared-host.js';

const LONG = { timeout_ms: 80_000_000 };
const FAILURE = { error: { type: 'Error', message: 'no' } };
afterEach(() => vi.restoreAllMocks());

/** Every third step fails, and so runs again in the second attempt, between the replayed ones. */
function readsPerStep(steps: number): number {
  const host = new SharedHost();
  host.executor('script');
  host.executor('work');
  const parent = host.submit('script', LONG);
  const attempt = (): number => {
    expect(host.started()).toEqual([parent]);
    let runs = 0;
    for (let at = 0; at < steps; at++) {
      host.submit('work', { parent, step: `step ${at}`, ...LONG });
      for (const id of host.started()) {
        runs++;
        if (at % 3 === 0) host.finish(id, 'failed', FAILURE);
        else host.finish(id);
      }
    }
    host.finish(parent, 'failed', FAILURE);
    return runs;
  };
  expect(attempt()).toBe(steps);
  let reads = 0;
  const stored = host.journal.stepRecords.bind(host.journal);
  vi.spyOn(host.journal, 'stepRecords').mockImplementation((root) =>
    stored(root).map((record) => ({
      ...record,
      get course() {
        reads++;
        return record.course;
      },
    })),
  );
  host.ask('retry', { job_id: parent });
  expect(attempt()).toBe(steps / 3);
  expect(reads).toBeGreaterThan(0);
  return reads / steps;
}

it('the reads per step grow by less than half when a job has four times as many steps', () => {
  expect(readsPerStep(120)).toBeLessThan(1.5 * readsPerStep(30));
});
