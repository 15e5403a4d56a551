/** What a watch remembers of a file whose disk or memory fails it. Each `start` reads the stored state anew. */
import { appendFileSync, mkdirSync, renameSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { Backlog } from '../jobs/backlog.js';
import * as listing from '../scan/folder.js';
import * as writers from '../scan/writers.js';

const DONE = { state: 'completed', result: {} };
const failure = (type, retryable = true) => ({ state: 'discarded', error: { type, message: type, retryable } });
const UNREADABLE = failure('disk_unavailable');
const file = () => join(dir, 'in/a.mov');
const setShare = (isShare) => vi.spyOn(listing, 'isRemote').mockReturnValue(isShare);

/** The same size and time with another inode, as after a new mount of a share. */
function putFile() {
  writeFileSync(join(dir, 'new'), 'x');
  utimesSync(join(dir, 'new'), 1_000, 1_000);
  renameSync(join(dir, 'new'), file());
}

beforeEach(() => {
  vi.spyOn(writers, 'writtenNow').mockResolvedValue(new Set());
  setShare(false);
  vi.useFakeTimers({ toFake: ['Date', 'performance'] });
  mkdirSync(join(dir, 'in'));
  putFile();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function start(flags = {}) {
  const options = { settle_sec: 0, stateDir: join(dir, 'state'), ...flags };
  const reporter = { isNews: () => false, report: () => undefined };
  const setup = { folder: join(dir, 'in'), out: join(dir, 'out'), feed: { key: 'audio' }, options, reporter };
  const backlog = new Backlog(setup, () => undefined);
  /** By default it waits for longer than any rest. */
  const take = async (afterMs = 7_200_000) => {
    vi.advanceTimersByTime(afterMs);
    const [film] = (await backlog.next(new Set(), 1)).ready;
    return film && backlog.attemptAt(film);
  };
  /** How many jobs the file gets if all end like this. */
  const jobs = async (outcome, most = 10) => {
    for (let count = 0; count < most; count += 1) {
      const attempt = await take();
      if (attempt === undefined) return count;
      backlog.record(attempt, 'job', outcome);
    }
    return most;
  };
  return { backlog, take, jobs };
}

describe.each([{ once: false }, { once: true }])('a disk error with %o', (flags) => {
  it('gets three attempts, and three more after --retry or a change', async () => {
    await start(flags).jobs(UNREADABLE, 1);
    expect(await start(flags).jobs(UNREADABLE)).toBe(2);
    expect(await start(flags).jobs(UNREADABLE)).toBe(0);
    expect(await start({ ...flags, retry: true }).jobs(UNREADABLE)).toBe(3);
    appendFileSync(file(), 'x');
    expect(await start(flags).jobs(UNREADABLE)).toBe(3);
  });

  it('gets its three attempts after failures of another kind too', async () => {
    await start(flags).jobs(failure('disk_full'), 2);
    expect(await start(flags).jobs(UNREADABLE)).toBe(3);
  });

  it.each([UNREADABLE, failure('output_folder', false)])(
    'does not count $error.type of a job during which a folder was missing',
    async (outcome) => {
      for (let pulls = 0; pulls < 4; pulls += 1) {
        const { backlog, take } = start(flags);
        backlog.noteMissingFolder([await take()]);
        expect(await start(flags).jobs(outcome, 1)).toBe(1);
      }
      expect(await start(flags).jobs(UNREADABLE)).toBe(3);
    },
  );

  it('does not count while the watched folder is an empty mount point', async () => {
    const { backlog, take, jobs } = start(flags);
    const attempt = await take();
    renameSync(file(), join(dir, 'away'));
    backlog.record(attempt, 'job', UNREADABLE);
    renameSync(join(dir, 'away'), file());
    expect(await jobs(UNREADABLE)).toBe(3);
  });
});

describe('an encode that runs out of memory', () => {
  const outOfMemory = (reason, retryable = false) => ({
    state: 'discarded',
    error: { type: 'memory_limit', message: '', retryable, details: reason && { reason } },
  });
  const KILLED = outOfMemory('killed');

  it.each([
    ['fails at once above its own bound', {}, outOfMemory('own_bound'), 1],
    ['fails at once if its executor gives no reason', {}, outOfMemory(undefined), 1],
    ['is not repeated if it is a task', { task: 't' }, KILLED, 1],
    ['is never given up if it is chunked', {}, outOfMemory('killed', true), 10],
    ['is given up once a chunk has crashed the host too often', {}, failure('interrupted_too_often', false), 1],
    ['gets three attempts after a kill', {}, KILLED, 3],
    ['gets three with --once too', { once: true }, KILLED, 3],
    ['gets three at the bound for all programs', {}, outOfMemory('shared_bound'), 3],
  ])('%s', async (_, flags, outcome, attempts) => {
    expect(await start(flags).jobs(outcome)).toBe(attempts);
  });

  it('has its kills counted across restarts, apart from disk errors, and anew after --retry', async () => {
    await start().jobs(UNREADABLE, 2);
    await start().jobs(KILLED, 1);
    expect(await start().jobs(KILLED)).toBe(2);
    expect(await start({ retry: true }).jobs(KILLED)).toBe(3);
  });
});

it('never gives up after other retryable failures', async () => {
  expect(await start().jobs(failure('executor_lost'))).toBe(10);
});

describe('a share that is mounted after the start', () => {
  it('has its files recorded without their inodes', async () => {
    const { jobs } = start();
    setShare(true);
    expect(await jobs(DONE)).toBe(1);
    putFile();
    expect(await jobs(DONE)).toBe(0);
  });

  it('keeps an earlier record that includes the inode valid, also after the next mount', async () => {
    expect(await start().jobs(DONE)).toBe(1);
    setShare(true);
    expect(await start().jobs(DONE)).toBe(0);
    putFile();
    expect(await start().jobs(DONE)).toBe(0);
  });

  it('keeps an earlier record of a failure valid too', async () => {
    expect(await start().jobs(failure('ffmpeg_failed', false))).toBe(1);
    setShare(true);
    expect(await start().jobs(DONE)).toBe(0);
  });

  it('gives its files a minute to settle', async () => {
    const { take } = start({ settle_sec: undefined });
    setShare(true);
    expect([await take(), await take(59_000), await take(1_000)].map(Boolean)).toEqual([false, false, true]);
  });
});

it('takes a local file with another inode for a new one', async () => {
  await start().jobs(DONE);
  putFile();
  expect(await start().jobs(DONE)).toBe(1);
});
