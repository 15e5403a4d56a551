/** Files that change during their jobs, by the task's hand or by a person's. */
import { appendFileSync, mkdirSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import * as writers from '../scan/writers.js';
import { Backlog } from './backlog.js';

const DONE = { state: 'completed', result: null, resultJson: 'null' };
const FAILED = { state: 'discarded', error: { type: 'command_failed', message: 'no', retryable: false } };
let savedAtSec = Date.now() / 1_000 + 86_400;
/**
 * A watch takes files in the order of their last change, and the kernel gives the same time to saves within one tick. So
 * each save gets a later mtime, which lies in the future so that it outweighs the ctime.
 */
function save(name: string): void {
  appendFileSync(join(dir, 'in', name), 'x');
  savedAtSec += 1;
  utimesSync(join(dir, 'in', name), savedAtSec, savedAtSec);
}
const read = (): void => undefined;
const saveTimes = (times: number) => (name: string) => times-- > 0 && save(name);

beforeEach(() => {
  // No file stays open here, and to ask every process is slow.
  vi.spyOn(writers, 'writtenNow').mockResolvedValue(new Set());
  vi.useFakeTimers({ toFake: ['Date', 'performance'] });
  mkdirSync(join(dir, 'in'));
  save('a');
});
afterEach(() => vi.useRealTimers());

/** A new `watch --once` with the stored state. It lists the files of its jobs and of its warnings. */
async function watch(
  during: (name: string) => unknown,
  outcome: object = DONE,
  { retry = false, mayEdit = true, overwrites = false } = {},
) {
  const seen = { jobs: '', warned: '' };
  const report = ({ event, file }): void => {
    if (event === 'warning') seen.warned = [...seen.warned, file].sort().join('');
  };
  const options = { task: 't', settle_sec: 0, retry, stateDir: join(dir, 'state') };
  const reporter = { isNews: () => false, report };
  const backlog = new Backlog(
    { folder: join(dir, 'in'), out: '', feed: { key: 't', overwrites }, options, reporter },
    read,
  );
  while (seen.jobs.length < 20) {
    vi.advanceTimersByTime(2_000);
    const { ready, waiting, growing } = await backlog.next(new Set(), 1);
    if (ready.length + waiting + growing === 0) break;
    for (const film of ready) {
      const attempt = backlog.attemptAt(film);
      seen.jobs += film.name;
      during(film.name);
      backlog.record(attempt, 'job', outcome, mayEdit);
    }
  }
  return seen;
}

describe('a file that a person saves gets a new job', () => {
  it('each time that it is saved during a job or later', async () => {
    expect(await watch(saveTimes(1))).toEqual({ jobs: 'aa', warned: '' });
    save('a');
    expect(await watch(saveTimes(1))).toEqual({ jobs: 'aa', warned: '' });
  });

  it('after saves during nine jobs in a row, repeatedly, if the task gets {out}', async () => {
    for (const name of 'aab') {
      save(name);
      expect(await watch(saveTimes(9), DONE, { overwrites: true })).toEqual({ jobs: name.repeat(10), warned: '' });
    }
  });

  it('after saves during the jobs of two files in a row', async () => {
    save('b');
    expect(await watch(saveTimes(2))).toEqual({ jobs: 'abab', warned: '' });
  });

  it.each([DONE, FAILED])('after every save, if a $state job cannot have edited the file', async (outcome) => {
    expect(await watch(saveTimes(3), outcome, { mayEdit: false })).toEqual({ jobs: 'aaaa', warned: '' });
  });

  it('beside a file that keeps growing, if any job has left its file alone', async () => {
    await watch(read);
    save('a');
    await watch(saveTimes(2));
    // This start drops all but the last line of the file.
    await watch(read);
    save('b');
    expect(await watch(saveTimes(1))).toEqual({ jobs: 'bb', warned: '' });
  });

  it('after saves during two jobs in a row, once a job has left its file alone', async () => {
    await watch(saveTimes(2));
    save('a');
    expect(await watch(read)).toEqual({ jobs: 'a', warned: '' });
    save('a');
    expect(await watch(saveTimes(1))).toEqual({ jobs: 'aa', warned: '' });
  });
});

describe('a task that edits its files', () => {
  it('runs twice on the first file, and once on every other file and every later save', async () => {
    save('b');
    save('c');
    expect(await watch(save)).toEqual({ jobs: 'abca', warned: 'abc' });
    expect(await watch(save)).toEqual({ jobs: '', warned: '' });
    save('a');
    save('d');
    expect(await watch(save)).toEqual({ jobs: 'ad', warned: 'ad' });
  });

  it('runs ten times on the first file if it gets {out}, and once on a later file', async () => {
    expect(await watch(save, DONE, { overwrites: true })).toEqual({ jobs: 'a'.repeat(10), warned: 'a' });
    save('b');
    expect(await watch(save, DONE, { overwrites: true })).toEqual({ jobs: 'b', warned: 'b' });
  });

  it('is not repeated for ever if it fails either, and runs once more with --retry', async () => {
    expect(await watch(save, FAILED)).toEqual({ jobs: 'aa', warned: 'a' });
    expect(await watch(save, DONE, { retry: true })).toEqual({ jobs: 'a', warned: 'a' });
  });
});
