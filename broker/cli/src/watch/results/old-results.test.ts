/** A program that reads a watch's events brings the next file as soon as it gets one. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { Backlog } from '../jobs/backlog.js';
import { WatchMemory } from '../records/memory.js';
import { statFile } from '../scan/folder.js';

const DONE = { state: 'completed', result: null, resultJson: 'null' };
const FAILED = { state: 'discarded', error: { type: 'command_failed', message: 'exit 1', retryable: false } };
const inFolder = (name = '') => join(dir, 'in', name);

function bring(name, text) {
  mkdirSync(dirname(inFolder(name)), { recursive: true });
  writeFileSync(join(dir, 'draft'), text);
  renameSync(join(dir, 'draft'), inFolder(name));
}

function watch(task, report = () => undefined) {
  const out = join(dir, 'out');
  mkdirSync(out, { recursive: true });
  const options = { task, subfolders: true, settle_sec: 0, stateDir: join(dir, 'state') };
  const feed = { key: 't', overwrites: task !== undefined };
  const backlog = new Backlog(
    { folder: inFolder(), out, feed, options, reporter: { isNews: () => false, report } },
    () => undefined,
  );
  return backlog;
}

describe.each([
  ['needs no backup if it is a save of the earlier one', false],
  ['needs a backup if the earlier one has gone', true],
])('a file %s', (_, hasGone) => {
  it.each([
    ['a task', 'done', 't', DONE],
    ['a task', 'failed', 't', FAILED],
    ['an encode', 'done', undefined, DONE],
    ['an encode', 'failed', undefined, FAILED],
  ])('when it arrives as %s is reported as %s', async (_, expected, task, outcome) => {
    const events = [];
    bring('a.wav', 'first');
    const backlog = watch(task, ({ event }) => {
      events.push(event);
      bring('a.wav', 'the next one');
    });
    await backlog.next(new Set(), 0);
    const attempt = backlog.attemptAt(statFile(inFolder(), 'a.wav'));
    if (hasGone) rmSync(inFolder('a.wav'));
    backlog.record(attempt, 'job', outcome);
    await backlog.next(new Set(), 0);
    expect([events, backlog.oldResults.needBackup('a.wav')]).toEqual([[expected], hasGone]);
  });

  it.each([
    ['a.csv', 'a.csv'],
    ['day/a.csv', 'day/a.csv'],
    ['week/a.csv', 'week'],
  ])('when it arrives as %s between the start and the first listing', async (name, removed) => {
    bring(name, 'first');
    const earlier = watch('t');
    earlier.record(earlier.attemptAt(statFile(inFolder(), name)), 'job', DONE);
    if (hasGone) rmSync(inFolder(removed), { recursive: true });
    const backlog = watch('t');
    bring(name, 'the next one');
    await backlog.next(new Set(), 0);
    expect(backlog.oldResults.needBackup(name)).toBe(hasGone);
  });
});

describe('a file that is missing at the start', () => {
  function finishAndRemove() {
    bring('a.csv', 'first');
    const earlier = watch('t');
    earlier.record(earlier.attemptAt(statFile(inFolder(), 'a.csv')), 'job', DONE);
    renameSync(inFolder('a.csv'), join(dir, 'away'));
  }

  it('needs no backup if it is back at the first listing', async () => {
    finishAndRemove();
    const backlog = watch('t');
    renameSync(join(dir, 'away'), inFolder('a.csv'));
    expect((await backlog.next(new Set(), 1)).ready).toEqual([]);
    expect(backlog.oldResults.needBackup('a.csv')).toBe(false);
  });

  it('fails only a listing while the state cannot be written', async () => {
    finishAndRemove();
    vi.spyOn(WatchMemory.prototype, 'move').mockImplementationOnce(() => {
      throw new Error('ENOSPC');
    });
    const backlog = watch('t');
    bring('a.csv', 'the next one');
    await expect(backlog.next(new Set(), 0)).rejects.toThrow('ENOSPC');
    await backlog.next(new Set(), 0);
    expect(watch('t').oldResults.needBackup('a.csv')).toBe(true);
  });
});
